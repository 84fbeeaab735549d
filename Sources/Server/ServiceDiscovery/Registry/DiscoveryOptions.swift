import Encodings
package import MartletConfiguration

package struct DiscoveryOptions: Sendable {
    var checksAreOn = false
    var dnsListen: [HostAndPort] = []
    var dnsDomain = ServerConfiguration.dnsDomainDefault
    var dnsTTL = ServerConfiguration.dnsTTLDefault
    var dnsUser: String?

    package init() {}

    package init(_ configuration: ServerConfiguration) {
        checksAreOn = configuration.enableServiceChecks
        dnsListen = configuration.dnsListen
        dnsDomain = configuration.dnsDomain
        dnsTTL = configuration.dnsTTL
        dnsUser = configuration.dnsUser
    }
}
