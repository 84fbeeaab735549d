import Foundation
import HTTPClient
import MartletClient

extension GlobalOptions {
    private struct Refusal: Decodable {
        var message: String
    }

    /// Gets JSON from a route that only Martlet has, at the first endpoint that answers.
    /// - Parameter atEtcd: what to do instead if the endpoint is an etcd.
    func get<Answer: Decodable>(
        _ type: Answer.Type, from target: String, by client: EtcdClient, atEtcd: String
    ) async throws(CommandFailure) -> (answer: Answer, json: [UInt8]) {
        let timeout = try timeout()
        let authorization: String?
        do throws(ClientError) {
            authorization = try await client.authorization()
        } catch {
            throw CommandFailure(error, timeout: timeout)
        }
        for endpoint in client.endpoints {
            let page = await endpoint.ask(
                target, authorization: authorization, timeout: timeout, by: client.options.security)
            guard let page else { continue }
            if page.status == 200, let answer = try? JSONDecoder().decode(type, from: Data(page.body)) {
                return (answer, page.body)
            }
            if page.status == 401 { throw .failed("this cluster has users; say who you are with --user") }
            if page.status == 431 { throw .failed("the key is too long for a URL") }
            if page.status != 404, let refusal = try? JSONDecoder().decode(Refusal.self, from: Data(page.body)) {
                throw .failed(refusal.message)
            }
            throw .failed("\(endpoint) is no member of Martlet (HTTP status \(page.status)); at etcd: \(atEtcd)")
        }
        throw .failed(
            "none of \(client.endpoints.map(\.text).joined(separator: ", ")) answers; name others with --endpoints")
    }
}
