import TransportSecurity

/// What the flags of TLS must have in common. The words are etcd's where people search for them.
extension ServerConfiguration {
    /// Whether anybody at the clients' side speaks TLS.
    package var hasSecureClients: Bool {
        (listenClientURLs + listenClientHTTPURLs + listenMetricsURLs + advertiseClientURLs + join)
            .contains(where: \.isSecure)
    }

    package var hasSecurePeers: Bool {
        (listenPeerURLs + initialAdvertisePeerURLs + initialCluster.members.flatMap(\.peerURLs))
            .contains(where: \.isSecure)
    }

    mutating func checkSecurity() throws(ConfigurationError) {
        try clientSecurity.check("--")
        try peerSecurity.check("--peer-")
        for url in listenClientURLs where url.port != 0 && listenClientHTTPURLs.contains(url) {
            throw ConfigurationError(
                "cannot bind both --listen-client-urls and --listen-client-http-urls on the same url \(url); leave it "
                    + "away from one")
        }
        try checkPairs()
        try checkAutoTLS()
        try checkVoidFlags()
        warnOfOpenDoors()
    }

    private func checkVoidFlags() throws(ConfigurationError) {
        guard !audit.path.isEmpty || audit == AuditOptions() else {
            throw ConfigurationError("the --audit-... flags have no effect without --audit-log; name its file")
        }
        guard peerSecretFile == nil || peerAutoTLS && listenPeerURLs.allSatisfy(\.isSecure) else {
            throw ConfigurationError(
                "--peer-auto-tls-secret-file has no effect without --peer-auto-tls and https in --listen-peer-urls")
        }
        guard clientSecurity.demandsCertificate || certificateUsers == [.commonName] else {
            throw ConfigurationError("--client-cert-user has no effect without --client-cert-auth; give both")
        }
    }

    /// One line about the ports that other machines can reach without TLS or without saying who they are.
    package func exposure(hasUsers: Bool) -> String? {
        var risks: [String] = []
        for url in listenClientURLs + listenClientHTTPURLs where !url.isLocal {
            if !hasUsers, !(url.isSecure && clientSecurity.isMutual) {
                risks.append("anybody who reaches \(url) can read and write all keys")
            } else if !url.isSecure {
                risks.append("passwords and values reach \(url) in clear text")
            }
        }
        let knowsPeers = peerSecurity.isMutual || peerSecretFile != nil
        for url in listenPeerURLs where !url.isLocal && !(url.isSecure && knowsPeers) {
            risks.append("anybody who reaches \(url) can act as a member")
        }
        guard !risks.isEmpty else { return nil }
        return risks.joined(separator: "; ") + ": set up TLS (martlet certs)"
            + (hasUsers ? "" : " and users (martlet auth enable)")
    }

    private func checkPairs() throws(ConfigurationError) {
        if clientSecurity.certificateFile.isEmpty, !autoTLS {
            if let url = (listenClientURLs + listenClientHTTPURLs).first(where: \.isSecure) {
                throw ConfigurationError(
                    "TLS key/cert (--cert-file, --key-file) must be provided for client url \(url) with HTTPS scheme")
            }
            if listenMetricsURLs.contains(where: \.isSecure) {
                throw ConfigurationError(
                    "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")
            }
        }
        if peerSecurity.certificateFile.isEmpty, !peerAutoTLS, let url = listenPeerURLs.first(where: \.isSecure) {
            throw ConfigurationError(
                "cannot listen on TLS for \(url.hostAndPort): KeyFile and CertFile are not presented; give "
                    + "--peer-cert-file and --peer-key-file")
        }
    }

    private mutating func checkAutoTLS() throws(ConfigurationError) {
        if autoTLS, !clientSecurity.certificateFile.isEmpty {
            warnings.append("ignoring client auto TLS since certs given: --cert-file counts, and not --auto-tls")
            autoTLS = false
        }
        if peerAutoTLS, !peerSecurity.certificateFile.isEmpty {
            warnings.append(
                "ignoring peer auto TLS since certs given: --peer-cert-file counts, and not --peer-auto-tls")
            peerAutoTLS = false
        }
        // etcd drops what does not go together, and the door that was to be locked is open.
        guard !autoTLS || !clientSecurity.demandsCertificate || !clientSecurity.authoritiesFile.isEmpty else {
            throw ConfigurationError(
                "--client-cert-auth with --auto-tls needs --trusted-ca-file: nobody else vouches for clients")
        }
        guard !peerAutoTLS || !peerSecurity.isMutual else {
            throw ConfigurationError(
                "--peer-auto-tls trusts any member, which --peer-client-cert-auth and --peer-trusted-ca-file forbid; "
                    + "give --peer-cert-file and --peer-key-file in its place")
        }
    }

    /// What an operator may take for locked, and is not.
    private mutating func warnOfOpenDoors() {
        for (urls, settings, flag) in [
            (listenClientURLs + listenClientHTTPURLs, clientSecurity, "--client-cert-auth"),
            (listenPeerURLs, peerSecurity, "--peer-client-cert-auth"),
        ] {
            for url in urls where !url.isSecure {
                if !settings.certificateFile.isEmpty {
                    warnings.append(
                        "\(url): scheme is http or unix while key and cert files are present; ignoring key and cert "
                            + "files")
                }
                if settings.isMutual {
                    warnings.append(
                        "\(url): scheme is http or unix while \(flag) is enabled; ignoring client cert auth for this "
                            + "URL")
                }
            }
        }
        if listenPeerURLs.contains(where: \.isSecure), !peerSecurity.isMutual, !peerAutoTLS {
            warnings.append(
                "--peer-trusted-ca-file is not given: anybody who reaches the port for members can speak as one")
        }
        if !listenClientURLs.isEmpty, listenClientURLs.allSatisfy(\.isSecure),
            let url = advertiseClientURLs.first(where: { !$0.isSecure })
        {
            warnings.append("--advertise-client-urls has \(url), and this member listens to clients over TLS only")
        }
    }
}

extension TLSSettings {
    /// - Parameter flag: how the flags of this side begin.
    fileprivate func check(_ flag: String) throws(ConfigurationError) {
        guard certificateFile.isEmpty == keyFile.isEmpty else {
            throw ConfigurationError(
                "KeyFile and CertFile must both be present[key: \(keyFile), cert: \(certificateFile)]: give "
                    + "\(flag)cert-file and \(flag)key-file")
        }
        guard dialledCertificateFile.isEmpty == dialledKeyFile.isEmpty else {
            throw ConfigurationError(
                "ClientKeyFile and ClientCertFile must both be present or both absent: [key: \(dialledKeyFile), cert: "
                    + "\(dialledCertificateFile)]: give \(flag)client-cert-file and \(flag)client-key-file")
        }
        guard allowedCommonNames.isEmpty || allowedHostNames.isEmpty else {
            throw ConfigurationError(
                "AllowedCNs and AllowedHostnames are mutually exclusive (cns=\(allowedCommonNames), "
                    + "hostnames=\(allowedHostNames))")
        }
        guard lowestVersion <= highestVersion else {
            throw ConfigurationError(
                "min version (\(lowestVersion.rawValue)) is greater than max version (\(highestVersion.rawValue))")
        }
        guard !cipherSuites.isEmpty else { return }
        guard lowestVersion == .tls12 else {
            throw ConfigurationError("cipher suites cannot be configured when only TLS1.3 is enabled")
        }
        let needed = TLSCipherSuite.neededForHTTP2
        guard cipherSuites.contains(where: needed.contains) else {
            throw ConfigurationError(
                "--cipher-suites is missing an HTTP/2-required AES_128_GCM_SHA256 cipher (need at least one of "
                    + needed.map(\.rawValue).joined(separator: " or ") + ")")
        }
    }
}
