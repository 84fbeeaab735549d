import RaftCore
import Testing

@testable import MartletConfiguration

/// Reads arguments with no environment and no files unless the test gives them.
private func parse(
    _ arguments: [String], environment: [String: String] = [:], files: [String: String] = [:]
) throws(ConfigurationError) -> ServerConfiguration {
    let parser = ConfigurationParser(environment: environment) { (path) throws(ConfigurationError) in
        guard let text = files[path] else { throw ConfigurationError("--config-file: \(path) cannot be read") }
        return text
    }
    guard case .run(let configuration) = try parser.parse(arguments) else {
        throw ConfigurationError("something was printed instead")
    }
    return configuration
}

private func message(
    _ arguments: [String], environment: [String: String] = [:], files: [String: String] = [:]
) -> String {
    do throws(ConfigurationError) {
        let configuration = try parse(arguments, environment: environment, files: files)
        if let problem = configuration.firstStartProblem { throw problem }
        return "no error"
    } catch {
        return error.message
    }
}

struct ConfigurationSourcesTests {
    @Test func `without anything, etcd's defaults hold`() throws {
        let configuration = try parse([])
        #expect(configuration.name == "default")
        #expect(configuration.dataDirectory == "default.martlet")
        #expect(configuration.walDirectory == nil)
        #expect(configuration.listenClientURLs == [ServerURL(host: "localhost", port: 2379)])
        #expect(configuration.listenPeerURLs == [ServerURL(host: "localhost", port: 2380)])
        #expect(configuration.heartbeatIntervalMilliseconds == 100)
        #expect(configuration.electionTimeoutMilliseconds == 1_000)
        #expect(configuration.strictReconfigCheck)
        #expect(configuration.maxLearners == 1)
        #expect(configuration.snapshotCount == 10_000)
        #expect(configuration.maxRequestBytes == 1_572_864)
        #expect(configuration.maxTxnOps == 128)
        #expect(configuration.maxConcurrentStreams == .max)
        #expect(configuration.grpcKeepaliveInterval == .seconds(7_200))
        #expect(configuration.watchProgressNotifyInterval == .seconds(600))
        #expect(configuration.preVote)
        #expect(configuration.initialClusterState == .new)
        #expect(configuration.logOutputs == [.standardError])
        #expect(configuration.ownMember.peerURLs == [ServerURL(host: "localhost", port: 2380)])
        #expect(configuration.warnings == [])
    }

    @Test(arguments: [
        ("5s", Duration.seconds(5)), ("1ms", .milliseconds(100)), ("0s", .seconds(600)),
    ])
    func `the interval of watch progress is at least etcd's, and none is the default`(
        text: String, expected: Duration
    ) throws {
        #expect(
            try parse(["--watch-progress-notify-interval", text]).watchProgressNotifyInterval == expected)
    }

    @Test(arguments: [
        ["--name", "a"], ["--name=a"], ["-name", "a"], ["-name=a"], ["--name", "b", "--name", "a"],
    ])
    func `a flag has one dash or two, and its value behind a blank or an equals sign; the last one counts`(
        arguments: [String]
    ) throws {
        #expect(try parse(arguments).name == "a")
    }

    @Test(arguments: [
        (["--pre-vote"], true), (["--pre-vote=true"], true), (["--pre-vote=false"], false), (["-pre-vote=F"], false),
        (["--pre-vote=0"], false), ([], true),
    ])
    func `a boolean stands alone for true, or has Go's spellings behind an equals sign`(
        arguments: [String], expected: Bool
    ) throws {
        #expect(try parse(arguments).preVote == expected)
    }

    @Test func `every flag that is available is taken`() throws {
        let configuration = try parse([
            "--name", "a", "--data-dir", "/d", "--wal-dir", "/w", "--listen-client-urls",
            "http://127.0.0.1:2379,http://[::1]:2379", "--advertise-client-urls", "http://node-a:2379",
            "--listen-peer-urls", "http://10.0.0.1:2380", "--initial-advertise-peer-urls", "http://10.0.0.1:2380",
            "--initial-cluster", "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380", "--initial-cluster-state", "existing",
            "--initial-cluster-token", "t", "--heartbeat-interval", "50", "--election-timeout", "500",
            "--snapshot-count", "7", "--quota-backend-bytes", "-1", "--max-request-bytes", "4096", "--max-txn-ops", "5",
            "--max-concurrent-streams", "9", "--grpc-keepalive-min-time", "1s", "--grpc-keepalive-interval", "1h30m",
            "--grpc-keepalive-timeout", "1500ms", "--pre-vote=false", "--logger", "zap", "--log-level", "warn",
            "--log-format", "console", "--log-outputs", "stdout,/var/log/martlet.log,stderr",
            "--strict-reconfig-check=false", "--max-learners", "3",
        ])
        #expect(configuration.name == "a")
        #expect(configuration.dataDirectory == "/d")
        #expect(configuration.walDirectory == "/w")
        #expect(
            configuration.listenClientURLs == [
                ServerURL(host: "127.0.0.1", port: 2379), ServerURL(host: "::1", port: 2379),
            ])
        #expect(configuration.advertiseClientURLs == [ServerURL(host: "node-a", port: 2379)])
        #expect(configuration.initialCluster.members.map(\.name).sorted() == ["a", "b"])
        #expect(configuration.initialCluster.token == "t")
        #expect(configuration.initialClusterState == .existing)
        #expect(configuration.heartbeatIntervalMilliseconds == 50)
        #expect(configuration.electionTimeoutMilliseconds == 500)
        #expect(configuration.snapshotCount == 7)
        #expect(configuration.quotaBackendBytes == -1)
        #expect(configuration.maxRequestBytes == 4_096)
        #expect(configuration.maxTxnOps == 5)
        #expect(configuration.maxConcurrentStreams == 9)
        #expect(configuration.grpcKeepaliveMinTime == .seconds(1))
        #expect(configuration.grpcKeepaliveInterval == .seconds(5_400))
        #expect(configuration.grpcKeepaliveTimeout == .milliseconds(1_500))
        #expect(!configuration.preVote)
        #expect(!configuration.strictReconfigCheck)
        #expect(configuration.maxLearners == 3)
        #expect(configuration.logLevel == .warn)
        #expect(configuration.logFormat == .console)
        #expect(configuration.logOutputs == [.standardOutput, .file(path: "/var/log/martlet.log"), .standardError])
    }

    @Test func `a flag beats MARTLET_, which beats ETCD_`() throws {
        let environment = ["ETCD_NAME": "e", "MARTLET_NAME": "m", "ETCD_DATA_DIR": "/e"]
        #expect(try parse([], environment: environment).name == "m")
        #expect(try parse(["--name", "f"], environment: environment).name == "f")
        #expect(try parse([], environment: environment).dataDirectory == "/e")
    }

    @Test func `a wrong value that is beaten does not matter`() throws {
        let environment = ["ETCD_ELECTION_TIMEOUT": "soon", "MARTLET_ELECTION_TIMEOUT": "2000"]
        #expect(try parse([], environment: environment).electionTimeoutMilliseconds == 2_000)
    }

    @Test func `variables that belong to no flag are a warning, one that is empty is nothing`() throws {
        // What Kubernetes sets for a service called etcd, and what images set for themselves.
        let environment = [
            "ETCD_PORT": "tcp://10.0.0.1:2379", "ETCD_SERVICE_HOST": "10.0.0.1", "ETCD_NAME": "", "ETCD_DATA_DIR": " ",
            "ETCDCTL_API": "3", "HOME": "/root",
        ]
        let configuration = try parse([], environment: environment)
        #expect(configuration.name == "default" && configuration.dataDirectory == "default.martlet")
        #expect(
            configuration.warnings == [
                "the environment has what belongs to no flag and is ignored: ETCD_PORT, ETCD_SERVICE_HOST"
            ])
    }

    @Test func `variables may have the quotes that files of variables keep, and etcd's older names`() throws {
        let environment = [
            "ETCD_NAME": #""m 1""#, "ETCD_LISTEN_PEER_URLS": " 'http://127.0.0.1:7' ",
            "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME": "3s", "ETCD_EXPERIMENTAL_COMPACT_HASH_CHECK_TIME": "4s",
            "ETCD_COMPACT_HASH_CHECK_TIME": "5s", "ETCD_EXPERIMENTAL_SNAPSHOT_CATCH_UP_ENTRIES": "6",
        ]
        let configuration = try parse([], environment: environment)
        #expect(configuration.name == "m 1" && configuration.listenPeerURLs.map(\.port) == [7])
        #expect(configuration.corruptCheckTime == .seconds(3) && configuration.compactHashCheckTime == .seconds(5))
        #expect(configuration.snapshotCatchUpEntries == 6 && configuration.warnings.isEmpty)
    }

    @Test(arguments: [
        ("8589934592", 8_589_934_592), ("8.589934592e+09", 8_589_934_592), ("0x200000000", 8_589_934_592),
        ("8_589_934_592", 8_589_934_592), ("-1", -1), ("\"7\"", 7), ("0", 0),
    ])
    func `numbers are read in all the ways in which templates write them`(text: String, number: Int64) throws {
        let file = try parse(["--config-file=c"], files: ["c": "quota-backend-bytes: \(text)"])
        #expect(file.quotaBackendBytes == number)
        if !text.hasPrefix("\"") { #expect(try parse(["--quota-backend-bytes=\(text)"]).quotaBackendBytes == number) }
        #expect(try parse([], environment: ["ETCD_QUOTA_BACKEND_BYTES": text]).quotaBackendBytes == number)
    }

    @Test func `a file is read as leniently as etcd reads it`() throws {
        let yaml = """
            Name: 7
            data-dir: ''
            wal-dir: null
            heartbeat-interval:
            pre-vote: no
            strict-reconfig-check: "false"
            grpc-keepalive-timeout: 1e+10
            log-outputs: []
            cors: ~
            auto-compaction-retention: 1
            initial-cluster: ""
            nam: x
            client-transport-security: {}
            peer-transport-security:
              allowed-cn:
              skip-client-san-verification: false
            discovery-config:
              token: t
              client:
                endpoints: [a:1, b:2]
                dial-timeout: 3000000000
            """
        let configuration = try parse(["--config-file=c"], files: ["c": yaml])
        #expect(configuration.name == "7" && configuration.dataDirectory == "7.martlet")
        #expect(configuration.heartbeatIntervalMilliseconds == 100 && !configuration.preVote)
        #expect(!configuration.strictReconfigCheck && configuration.grpcKeepaliveTimeout == .seconds(10))
        #expect(configuration.autoCompaction != nil && configuration.logOutputs == [.standardError])
        #expect(
            configuration.firstMembers
                == .meeting(MeetingPlace(token: "t", endpoints: "a:1,b:2", dialTimeout: .seconds(3))))
        #expect(
            configuration.warnings == ["nam in c is not a key that is known, and is ignored; did you mean name?"])
    }

    @Test func `a file makes all flags and the environment ignored, as in etcd`() throws {
        let yaml = """
            name: 'f'
            election-timeout: 2000
            pre-vote: false
            listen-client-urls: http://127.0.0.1:1,http://127.0.0.1:2
            advertise-client-urls: http://127.0.0.1:1
            grpc-keepalive-timeout: 1000000000
            log-outputs: [stdout, stderr]
            wal-dir:
            client-transport-security:
              cert-file:
              auto-tls: false
            peer-transport-security:
            proxy: 'off'
            """
        let configuration = try parse(
            ["--name", "a", "--config-file", "c.yml"], environment: ["ETCD_DATA_DIR": "/e"], files: ["c.yml": yaml])
        #expect(configuration.name == "f")
        #expect(configuration.dataDirectory == "f.martlet")
        #expect(configuration.electionTimeoutMilliseconds == 2_000)
        #expect(!configuration.preVote)
        #expect(configuration.listenClientURLs.map(\.port) == [1, 2])
        #expect(configuration.grpcKeepaliveTimeout == .seconds(1))
        #expect(configuration.logOutputs == [.standardOutput, .standardError])
        #expect(configuration.warnings == ["--config-file is given, so these flags are ignored: --name"])
    }

    @Test func `a file may be JSON, and be named by the environment`() throws {
        let json = #"{"name": "j", "max-txn-ops": 7, "pre-vote": true}"#
        let configuration = try parse([], environment: ["ETCD_CONFIG_FILE": "c.json"], files: ["c.json": json])
        #expect(configuration.name == "j")
        #expect(configuration.maxTxnOps == 7)
    }

    @Test func `wrong files are refused with what is wrong in them`() {
        func read(_ text: String) -> String { message(["--config-file=c"], files: ["c": text]) }
        #expect(
            read("- a")
                == "c is not a list of keys and values; write a line as name: value (TOML, with name = value, is read "
                + "where the file's name ends in .toml)")
        #expect(read("name: {a: b}") == "name in c holds a block; it takes one value")
        let noYAML = "c is neither YAML nor JSON: "
        #expect(
            read("name: a\nb: [c")
                == noYAML + "line 3, column 1: did not find expected ',' or ']' while parsing a flow sequence")
        #expect(
            read("name: a\n\tb: c")
                == noYAML + "line 2, column 1: found a tab character that violates indentation while scanning a plain "
                + "scalar")
        #expect(read("é: a\r\nü: \u{1}") == noYAML + "line 2, column 4: control characters are not allowed")
        #expect(read("name: a\nname: b") == noYAML + "line 1, column 1: more than one value for \"name\"")
        #expect(read("election-timeout: soon") == "election-timeout in c: \"soon\" is not a whole number of at least 1")
        #expect(message(["--config-file", "none"]) == "--config-file: none cannot be read")
        #expect(read("") == "no error")
    }

    @Test func `the real reader says that a file is not there, and reads one that is`() throws {
        #expect(throws: ConfigurationError.self) { try ConfigurationParser.readFromDisk("/nonexistent/martlet.yml") }
        #expect(throws: ConfigurationError.self) { try ConfigurationParser.readFromDisk("/") }
        #expect(try ConfigurationParser.readFromDisk("/proc/self/status").isEmpty == false)
    }
}

struct ConfigurationErrorTests {
    @Test func `a flag that is not known brings the one that may be meant`() {
        #expect(message(["--nmae", "a"]) == "--nmae is not a flag that is known; did you mean --name?")
        #expect(message(["--listen-client-url", "x"]).hasSuffix("did you mean --listen-client-urls?"))
        #expect(message(["--advertise-urls", "x"]).hasSuffix("did you mean --advertise-client-urls?"))
        #expect(message(["--frobnicate"]).hasSuffix("is not a flag that is known; martlet serve --help lists all"))
    }

    @Test func `what is no flag, or has no value, is refused`() {
        #expect(message(["a"]).hasPrefix("\"a\" is not a flag; "))
        #expect(message(["--pre-vote", "false"]).hasPrefix("\"false\" is not a flag; "))
        #expect(message(["--name"]) == "--name needs a value; write it as --name value or --name=value")
        #expect(message(["---name", "a"]).hasPrefix("\"---name\" is not a flag"))
        #expect(message(["--", "a"]).hasPrefix("\"--\" is not a flag"))
        #expect(message(["--name=a", "--"]) == "no error")
        #expect(message(["--=a"]).hasPrefix("\"--=a\" is not a flag"))
    }

    @Test(arguments: [
        (["--discovery=http://x"], "--discovery asks for a way to discover members that etcd has given up; ")
    ])
    func `a flag of etcd that is not there is refused with the reason`(arguments: [String], expected: String) {
        #expect(message(arguments).hasPrefix(expected))
    }

    @Test(arguments: [
        ["--discovery-user="], ["--auto-compaction-mode", "periodic"],
        ["--enable-pprof=false"], ["--experimental-corrupt-check-time=0s"], ["--memory-mlock=f"],
    ])
    func `a flag that is not there yet may be given its default`(arguments: [String]) {
        #expect(message(arguments) == "no error")
    }

    @Test func `checks for corruption are off unless they are asked for, by either version's flags`() throws {
        let usual = try parse([])
        #expect(!usual.initialCorruptCheck && !usual.compactHashCheck && usual.corruptCheckTime == .zero)
        #expect(usual.compactHashCheckTime == .seconds(60))
        let old = try parse([
            "--experimental-initial-corrupt-check", "--experimental-corrupt-check-time=2s",
            "--experimental-compact-hash-check-enabled=true", "--experimental-compact-hash-check-time", "3s",
        ])
        #expect(old.initialCorruptCheck && old.compactHashCheck)
        #expect(old.corruptCheckTime == .seconds(2) && old.compactHashCheckTime == .seconds(3))
        let new = try parse([
            "--feature-gates", "InitialCorruptCheck=true, CompactHashCheck=true,LeaseCheckpoint=false",
            "--corrupt-check-time=2s",
        ])
        #expect(new.initialCorruptCheck && new.compactHashCheck && new.corruptCheckTime == .seconds(2))
        #expect(try parse(["--quota-backend-bytes=0"]).quotaBytes == 2 << 30)
        #expect(try parse(["--quota-backend-bytes=-5"]).quotaBytes == nil)
        #expect(try parse(["--quota-backend-bytes=5"]).quotaBytes == 5)
    }

    @Test(arguments: [
        ("--feature-gates=Nonsense=true", "there is no feature gate Nonsense"),
        (
            "--feature-gates=CompactHashChecks=true",
            "there is no feature gate CompactHashChecks; did you mean CompactHashCheck?"
        ),
        ("--feature-gates=InitialCorruptCheck", "\"InitialCorruptCheck\" is not a feature gate; write it as name=true"),
        ("--feature-gates=CompactHashCheck=maybe", "\"maybe\" is neither true nor false"),
        ("--corrupt-check-time=soon", "\"soon\" is not a duration"),
        ("--compact-hash-check-time=0s", "\"0s\" is no time at all"),
    ])
    func `what the checks for corruption cannot be is refused`(argument: String, expected: String) {
        #expect(message([argument]).contains(expected))
    }

    @Test func `the engine is one of three`() throws {
        #expect(try parse([]).engine == .lmdb)
        for engine in EngineChoice.allCases { #expect(try parse(["--engine", engine.rawValue]).engine == engine) }
        for name in ["bbolt", "LMDB", ""] {
            #expect(
                message(["--engine=\(name)"])
                    == "--engine: there is no engine \"\(name)\"; choose lmdb, rocksdb or memory")
        }
    }

    @Test func `a member that joins with certificates chooses no URL in clear text`() throws {
        let files = ["--cert-file=c", "--key-file=k", "--peer-cert-file=c", "--peer-key-file=k"]
        let joining = try parse(["--name=n", "--join=10.0.0.1:2379"] + files)
        #expect((joining.join + joining.listenClientURLs + joining.listenPeerURLs).allSatisfy { $0.isSecure })
        #expect(try !parse(["--name=n", "--join=http://10.0.0.1:2379"] + files).join[0].isSecure)
    }

    @Test func `the environment is checked like flags, and named in the error`() {
        #expect(message([], environment: ["ETCD_USER_LIMITS": "x=1"]).hasPrefix("ETCD_USER_LIMITS: "))
        #expect(
            message([], environment: ["MARTLET_MAX_TXN_OPS": "-1"])
                == "MARTLET_MAX_TXN_OPS: \"-1\" is not a whole number of at least 0")
    }

    @Test(arguments: [
        (["--election-timeout", "x"], "--election-timeout: \"x\" is not a whole number of at least 1"),
        (["--pre-vote=maybe"], "--pre-vote: \"maybe\" is neither true nor false"),
        (
            ["--grpc-keepalive-timeout", "20"],
            "--grpc-keepalive-timeout: \"20\" is not a duration; write it as 500ms, 20s or 2h"
        ),
        (["--initial-cluster-state", "old"], "--initial-cluster-state: \"old\" is not one of new and existing"),
        (["--logger", "klog"], "--logger: \"klog\" is not known; leave it out or use zap"),
        (
            ["--log-level", "loud"],
            "--log-level: \"loud\" is not one of debug, info, warn, error, dpanic, panic and fatal"
        ),
        (["--name", ""], "--name: a member needs a name that is not empty"),
    ])
    func `a wrong value is refused with what would be right`(arguments: [String], expected: String) {
        #expect(message(arguments) == expected)
    }

    @Test func `the election timeout is five heartbeats at least and 50 s at most`() {
        #expect(
            message(["--election-timeout", "499"])
                == "--election-timeout is 499 ms and --heartbeat-interval 100 ms; "
                + "use an election timeout of at least five heartbeats, 500 ms")
        #expect(message(["--election-timeout", "500"]) == "no error")
        #expect(message(["--election-timeout", "50000"]) == "no error")
        #expect(
            message(["--election-timeout", "50001"])
                == "--election-timeout is 50001 ms, which is too long; use at most 50000")
    }

    @Test func `who says where to listen must say where clients find it`() throws {
        #expect(
            message(["--listen-client-urls", "http://127.0.0.1:1"])
                == "--listen-client-urls is given, so --advertise-client-urls is required: say where clients find this "
                + "member, for example --advertise-client-urls http://127.0.0.1:1")
        // etcd takes a file without it.
        for arguments in [
            ["--config-file=c"], ["--listen-client-urls=http://127.0.0.1:1", "--advertise-client-urls="],
        ] {
            let configuration = try parse(arguments, files: ["c": "listen-client-urls: http://127.0.0.1:1"])
            #expect(configuration.advertiseClientURLs == configuration.listenClientURLs)
        }
    }

    @Test func `the initial cluster has this member's name and URLs`() {
        let peers = "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380"
        #expect(
            message(["--initial-cluster", peers])
                == "--initial-cluster has no member named \"default\", only a, b; --name must be one of these")
        #expect(
            message(["--initial-cluster", "http://x:1"])
                == "--initial-cluster: \"http://x:1\" has no name; write it as "
                + "name=http://host:port,name=http://host:port"
        )
        #expect(
            message(["--initial-cluster", "a=http://x:1,b=http://x:1"])
                == "--initial-cluster lists http://x:1 for both a and b; each member has peer URLs of its own")
    }

    @Test func `with data there, the flags of the first start may say anything`() throws {
        for flags in [
            ["--initial-cluster=nonsense"], ["--initial-cluster=b=http://10.0.0.2:2380"], ["--discovery-token=t"],
            ["--discovery=http://x", "--discovery-srv=x"],
        ] {
            let configuration = try parse(flags + ["--name=a"])
            #expect(configuration.firstStartProblem != nil && configuration.ownMember.name == "a")
        }
        #expect(
            message(["--discovery-srv=x", "--initial-cluster=default=http://localhost:2380"])
                == "--initial-cluster and --discovery-srv each say who the cluster's first members are; leave all but "
                + "one away")
    }

    @Test func `addresses that cannot be listened on are refused, and odd ones to be found at are warned of`() throws {
        #expect(
            message(["--listen-peer-urls", "http://node-a:2380"])
                == "--listen-peer-urls: expected IP in URL for binding (http://node-a:2380): a name may mean another "
                + "machine; use http://0.0.0.0:2380 for every address")
        let odd = try parse(["--advertise-client-urls", "http://0.0.0.0:2379,https://lb.example:443"])
        #expect(odd.advertiseClientURLs.map(\.description) == ["http://0.0.0.0:2379", "https://lb.example:443"])
        #expect(odd.warnings.count == 1 && odd.warnings[0].contains("where only this machine finds the member"))
        #expect(
            message([
                "--listen-client-urls", "http://127.0.0.1:2380", "--advertise-client-urls", "http://127.0.0.1:2380",
                "--listen-peer-urls", "http://127.0.0.1:2380",
            ])
            .hasSuffix("clients and members need different ports"))
    }

    @Test(arguments: [
        ("http://a:1", "http://a:1"), ("http://[::1]:65535", "http://[::1]:65535"), ("HTTP://a:1/", "http://a:1"),
        ("https://a:1", "https://a:1"), ("unix:///tmp/x", "unix:///tmp/x"),
        ("unix://localhost:m1", "unix://localhost:m1"),
        ("unix:/tmp/x", "unix:///tmp/x"), ("unix://", "no unix socket"), ("unixs:///tmp/x", "unixs:///tmp/x"),
        ("http://[fe80::1%25eth0]:1", "http://[fe80::1%eth0]:1"), ("ftp://a:1", "scheme"), ("a:1", "not a URL"),
        ("http://a", "no port"), ("http://a:", "port is a number"), ("http://a:65536", "port is a number"),
        ("http://a:-1", "port is a number"), ("http://:1", "no host"), ("http://a:1/x", "more than a host"),
        ("http://u@a:1", "more than a host"), ("http://::1:1", "without brackets"), ("http://[::1", "bracket"),
        ("http://[a]:1", "no IPv6"), ("http://[::1]", "no port"), ("", "not a URL"), ("http://", "no port"),
        ("http://a b:1", "no host has"),
    ])
    func `a URL is http or https, host and port, or a unix socket's path`(text: String, expected: String) {
        do throws(ConfigurationError) {
            #expect(try ServerURL(parsing: text).description == expected)
        } catch {
            #expect(error.message.contains(expected), "\(error.message)")
        }
    }

    @Test func `a list may have blanks, doubles and commas too many`() throws {
        #expect(try ServerURL.list(parsing: "http://a:1, HTTP://a:1/,,http://b:1,").map(\.host) == ["a", "b"])
        #expect(throws: ConfigurationError.self) { try ServerURL.list(parsing: " ,") }
        let cluster = try InitialCluster(parsing: "a=http://x:1, a=http://x:1/,,b=http://y:1,", token: "t")
        #expect(cluster.members.count == 2)
    }

    @Test func `every address of a port is listened on once`() throws {
        let listened = try parse([
            "--listen-client-urls=http://127.0.0.1:1,http://0.0.0.0:1,http://[::]:1,http://[::1]:2,unix://s",
            "--advertise-client-urls=http://a:1", "--listen-metrics-urls=",
        ])
        #expect(listened.listenClientURLs.map(\.description) == ["http://0.0.0.0:1", "http://[::1]:2", "unix://s"])
        #expect(listened.listenMetricsURLs.isEmpty)
    }
}

struct ConfigurationValueTests {
    private static let hour: UInt64 = 3_600_000_000_000

    @Test(arguments: [
        ("periodic", "0", nil), ("periodic", "1", AutoCompactionRule.periodic(hour)),
        ("periodic", "30m", .periodic(hour / 2)), ("periodic", "72h", .periodic(72 * hour)),
        ("periodic", "0s", nil), ("revision", "0", nil), ("revision", "1000", .revision(1_000)),
    ])
    func `retention is read by its mode`(mode: String, retention: String, expected: AutoCompactionRule?) throws {
        let parser = ConfigurationParser(environment: [:])
        let invocation = try parser.parse([
            "--auto-compaction-retention", retention, "--auto-compaction-mode", mode,
        ])
        guard case .run(let configuration) = invocation else {
            Issue.record("nothing to run")
            return
        }
        #expect(configuration.autoCompaction == expected)
    }

    @Test(arguments: [
        ("periodic", "-1", "below zero"), ("periodic", "soon", "neither a number of hours nor a duration"),
        ("periodic", "1ms", "too short"), ("periodic", "9999999999", "century"), ("revision", "1h", "not a number"),
        ("revision", "-5", "below zero"), ("sometimes", "1", "not one of periodic and revision"),
    ])
    func `a retention that says nothing is refused`(mode: String, retention: String, part: String) {
        let parser = ConfigurationParser(environment: [
            "ETCD_AUTO_COMPACTION_RETENTION": retention, "ETCD_AUTO_COMPACTION_MODE": mode,
        ])
        do {
            _ = try parser.parse([])
            Issue.record("it was taken")
        } catch {
            #expect(error.message.contains(part), "\(error.message)")
        }
    }

    @Test func `--cors and --host-whitelist are read`() throws {
        #expect(try FlagText.origins("*") == .everything)
        #expect(try FlagText.origins("http://a.b:80, https://c.d") == .only(["http://a.b:80", "https://c.d"]))
        for text in ["a.b", "http://", "http://a.b/c", "ftp://a", "http://a\u{e4}"] {
            #expect(throws: ConfigurationError.self) { try FlagText.origins(text) }
        }
        #expect(FlagText.names("a,b") == .only(["a", "b"]))
        #expect(FlagText.names("a,*") == .everything)
    }
}

struct ConfigurationPiecesTests {
    @Test(arguments: [
        ("5s", Duration.seconds(5)), ("100ms", .milliseconds(100)), ("1h30m", .seconds(5_400)),
        ("1.5h", .seconds(5_400)),
        ("0", .zero), ("0s", .zero), ("20us", .microseconds(20)), ("7ns", .nanoseconds(7)),
    ])
    func `durations are Go's`(text: String, expected: Duration) {
        #expect(GoDuration.parse(text) == expected)
    }

    @Test(arguments: ["", "5", "s", "-5s", "5 s", "5x", "1e3s", "9999999h", "."])
    func `what is no duration is refused`(text: String) {
        #expect(GoDuration.parse(text) == nil)
    }

    @Test func `ids are those that etcd derives from the same flags`() throws {
        // What etcd 3.5.1 says of itself when it is started without flags, and of three members on loopback.
        let single = try InitialCluster(parsing: "default=http://localhost:2380", token: "etcd-cluster")
        #expect(single.members[0].id == NodeID(0x8e9e_05c5_2164_694d))
        #expect(single.clusterID == 0xcdf8_1819_4e3a_8c32)
        let three = try InitialCluster(
            parsing: "infra1=http://127.0.0.1:12380,infra2=http://127.0.0.1:22380,infra3=http://127.0.0.1:32380",
            token: "etcd-cluster-1")
        #expect(three.member(named: "infra1")?.id == NodeID(0x8211_f1d0_f64f_3269))
        #expect(three.member(named: "infra2")?.id == NodeID(0x91bc_3c39_8fb3_c146))
        #expect(three.member(named: "infra3")?.id == NodeID(0xfd42_2379_fda5_0e48))
        #expect(three.clusterID == 0xef37_ad9d_c622_a7c4)
    }

    @Test func `the order of the flag does not matter, the token does`() throws {
        let one = try InitialCluster(parsing: "a=http://x:1,b=http://y:1,a=http://z:1", token: "t")
        let other = try InitialCluster(parsing: "b=http://y:1,a=http://z:1,a=http://x:1", token: "t")
        #expect(one == other)
        #expect(one.member(named: "a")?.peerURLs.count == 2)
        #expect(one.members.map(\.id) == one.members.map(\.id).sorted())
        let elsewhere = try InitialCluster(parsing: "a=http://x:1,b=http://y:1,a=http://z:1", token: "u")
        #expect(Set(one.members.map(\.id)).isDisjoint(with: elsewhere.members.map(\.id)))
        #expect(one.clusterID != elsewhere.clusterID)
        #expect(
            InitialCluster.memberID(peerURLs: [ServerURL(host: "x", port: 1)], token: "t", addedAtUnixSeconds: 5)
                != InitialCluster.memberID(peerURLs: [ServerURL(host: "x", port: 1)], token: "t", addedAtUnixSeconds: 6)
        )
    }

    @Test func `help names every flag that is available, and the page of flags names all`() throws {
        let parser = ConfigurationParser(environment: [:])
        for argument in ["--help", "-h", "-help"] {
            #expect(try parser.parse(["--name", "a", argument]) == .help)
        }
        #expect(try parser.parse(["--version"]) == .version)
        // As "--v2-deprecation <phase>" or "--debug[=true|false]".
        let listed = Set(
            ServerHelp.text.split(separator: "\n").filter { $0.hasPrefix("  --") }.map {
                String($0.dropFirst(4).prefix { $0 != " " && $0 != "[" })
            })
        for flag in ServerFlags.all {
            #expect(listed.contains(flag.name) == flag.isAvailable, "\(flag.name)")
            #expect(ServerHelp.markdown.contains("`--\(flag.name)`"), "\(flag.name)")
            #expect(!flag.isAvailable || flag.help.hasSuffix("."), "\(flag.name)'s help is no sentence")
        }
        #expect(ServerHelp.text.split(separator: "\n").allSatisfy { $0.count <= 120 })
    }

    @Test func `the defaults that the help tells are the defaults`() throws {
        let defaults = try parse([])
        for flag in ServerFlags.all where !flag.defaultText.isEmpty && !flag.defaultText.contains("$") {
            var arguments = ["--\(flag.name)=\(flag.defaultText)"]
            if flag.name == "listen-client-urls" { arguments.append("--advertise-client-urls=http://localhost:2379") }
            #expect(try parse(arguments) == defaults, "\(flag.name)")
        }
    }
}
