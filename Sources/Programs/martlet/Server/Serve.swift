import MartletConfiguration
import MartletServer

/// The only place where the program calls the server. Returns when the server has ended.
func serve(_ configuration: ServerConfiguration) async throws {
    do {
        try Server.run(configuration)
    } catch let error as ConfigurationError {
        throw CommandFailure.failed(error.message)
    }
}
