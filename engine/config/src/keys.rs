//! The definitions of all configuration keys: name, aliases, allowed values, default and
//! description.
//!
//! Parsing, error messages and `docs/configuration.md` are all derived from this table, so they
//! cannot disagree. This module performs no I/O.

use quorate_raft::FETCH_PIPELINE_DEPTH_MAX;
use std::fmt;

/// The definition of a configuration key.
#[derive(Debug)]
pub struct Key {
    /// The key's canonical name, which matches Kafka's where Kafka has the same setting.
    pub name: &'static str,
    /// Older names for the key from KIP-595, which are also accepted.
    pub aliases: &'static [&'static str],
    /// The type and allowed range of the key's value.
    pub kind: Kind,
    /// The behavior when the key is not set.
    pub default: Absent,
    /// The key's description in the configuration reference.
    pub doc: &'static str,
}

/// The behavior when a configuration key is not set.
#[derive(Clone, Copy, Debug)]
pub enum Absent {
    /// The key has no default and must be set.
    Required,
    /// A fixed default value, in configuration file syntax.
    Value(&'static str),
    /// The key has no fixed default. The text describes the fallback for the documentation.
    Derived(&'static str),
}

/// The type and allowed range of a configuration value.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    /// An integer in `min..=max`.
    Int {
        /// The smallest allowed value.
        min: i64,
        /// The largest allowed value.
        max: i64,
        /// The unit of the value: `ms`, `bytes`, or empty for a plain count.
        unit: &'static str,
    },
    /// A boolean, written as `true` or `false`.
    Bool,
    /// One of a fixed set of keywords.
    OneOf(&'static [&'static str]),
    /// A text value. The string describes the expected format.
    Text(&'static str),
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int { min, max, unit } => {
                let space = if unit.is_empty() { "" } else { " " };
                write!(f, "a whole number from {min} to {max}{space}{unit}")
            }
            Self::Bool => f.write_str("true or false"),
            Self::OneOf([only]) => f.write_str(only),
            Self::OneOf(words) => write!(f, "one of {}", words.join(", ")),
            Self::Text(form) => f.write_str(form),
        }
    }
}

const MIB: i64 = 1024 * 1024;
/// The maximum size of a record batch (Kafka's `internal.metadata.max.batch.size.in.bytes`).
const BATCH_BYTES_MAX: i64 = 8 * MIB;

const fn millisecond_range(min: i64) -> Kind {
    let max = i32::MAX as i64;
    Kind::Int {
        min,
        max,
        unit: "ms",
    }
}

const fn byte_range(min: i64, max: i64) -> Kind {
    Kind::Int {
        min,
        max,
        unit: "bytes",
    }
}

const fn count_range(min: i64, max: i64) -> Kind {
    Kind::Int { min, max, unit: "" }
}

macro_rules! keys {
    ($(
        $id:ident = $name:literal $(also $alias:literal)*,
        $kind:expr,
        $default:expr,
        $doc:literal;
    )*) => {
        $(
            #[doc = concat!("`", $name, "`")]
            pub static $id: Key = Key {
                name: $name,
                aliases: &[$($alias),*],
                kind: $kind,
                default: $default,
                doc: $doc,
            };
        )*
        /// All configuration keys.
        pub static ALL: &[&Key] = &[$(&$id),*];
    };
}

use Absent::{Derived, Required, Value};

keys! {
    NODE_ID = "node.id", count_range(0, i32::MAX as i64), Required,
        "The id of this node, which must be unique in the cluster. The id is stored in the data \
         directory when that is formatted, and cannot change afterwards.";
    PROCESS_ROLES = "process.roles", Kind::OneOf(&["controller"]), Required,
        "The role of this process, for compatibility with Kafka. Quorate has no brokers, so \
         controller is the only role. `quorate start` sets this key itself.";
    LISTENERS = "listeners", Kind::Text("NAME://host:port, separated by commas"), Required,
        "The addresses on which this node listens. An empty host means all interfaces. A host \
         name, such as `localhost`, means all of its addresses that this machine has. IPv6 \
         addresses need brackets. The listeners named in `controller.listener.names` serve other \
         nodes, and all other listeners serve clients. A node that has only controller listeners \
         serves no clients.";
    ADVERTISED_LISTENERS = "advertised.listeners",
        Kind::Text("NAME://host:port, separated by commas"),
        Derived("as `listeners`"),
        "The addresses that other nodes and clients use to reach this node, by listener name. Set \
         this key if they differ from the bound addresses, for example behind NAT. Without an \
         entry, a listener on all interfaces is advertised with the machine's host name, or as \
         `localhost` if there is none. The first controller listener of a voter takes its host \
         from `controller.quorum.voters` instead.";
    CONTROLLER_LISTENER_NAMES = "controller.listener.names",
        Kind::Text("names from listeners, separated by commas"),
        Required,
        "The names of the listeners that serve other nodes and commands with \
         `--bootstrap-controller`. Raft traffic uses the first listener in the list. With `quorate \
         start`, the default is CONTROLLER.";
    LISTENER_SECURITY_PROTOCOL_MAP = "listener.security.protocol.map",
        Kind::Text(
            "NAME:PROTOCOL, separated by commas. The protocols are PLAINTEXT, SSL, SASL_PLAINTEXT \
             and SASL_SSL",
        ),
        Derived("PLAINTEXT for every name that is not itself a protocol"),
        "The security protocol of each listener: SSL encrypts it, and SASL requires authentication \
         ([security.md](security.md)). To catch typos, the node refuses a map that both omits a \
         listener and contains an unknown name. Protocol names such as SSL do not count as \
         unknown.";
    SSL_KEYSTORE_TYPE = "ssl.keystore.type", Kind::OneOf(&["PEM"]), Value("PEM"),
        "The format of the key store. Only PEM is supported. For a JKS or PKCS12 store, the node \
         prints a command that converts the store.";
    SSL_KEYSTORE_LOCATION = "ssl.keystore.location", Kind::Text("the path of a PEM file"),
        Derived("none"),
        "The certificate chain of this node and its private key, in one file. The node reloads the \
         file when it changes.";
    SSL_KEYSTORE_PASSWORD = "ssl.keystore.password", Kind::Text("nothing"), Derived("none"),
        "The node refuses this key, as Kafka does, because a PEM store has no password. For an \
         encrypted private key, use `ssl.key.password`.";
    SSL_KEYSTORE_CHAIN = "ssl.keystore.certificate.chain", Kind::Text("PEM text"), Derived("none"),
        "The certificate chain of this node as inline text, instead of `ssl.keystore.location`.";
    SSL_KEYSTORE_KEY = "ssl.keystore.key", Kind::Text("PEM text"), Derived("none"),
        "The private key of this node as inline text, instead of `ssl.keystore.location`.";
    SSL_KEY_PASSWORD = "ssl.key.password", Kind::Text("any"), Derived("none"),
        "The password of an encrypted private key.";
    SSL_TRUSTSTORE_TYPE = "ssl.truststore.type", Kind::OneOf(&["PEM"]), Value("PEM"),
        "The format of the trust store. Only PEM is supported.";
    SSL_TRUSTSTORE_LOCATION = "ssl.truststore.location", Kind::Text("the path of a PEM file"),
        Derived("none"),
        "The CA certificates that verify clients and other nodes. The node reloads the file when \
         it changes.";
    SSL_TRUSTSTORE_PASSWORD = "ssl.truststore.password", Kind::Text("nothing"), Derived("none"),
        "The node refuses this key, as Kafka does, because a PEM store has no password.";
    SSL_TRUSTSTORE_CERTIFICATES = "ssl.truststore.certificates", Kind::Text("PEM text"),
        Derived("none"),
        "The CA certificates as inline text, instead of `ssl.truststore.location`.";
    SSL_CLIENT_AUTH = "ssl.client.auth", Kind::OneOf(&["required", "requested", "none"]),
        Value("none"),
        "Whether clients must present a certificate (mutual TLS). With `requested`, the \
         certificate is optional.";
    SSL_IDENTIFICATION = "ssl.endpoint.identification.algorithm", Kind::Text("https, or nothing"),
        Value("https"),
        "Whether the certificate of another node must name the host that this node connects to. An \
         empty value turns the check off.";
    SSL_PROTOCOLS = "ssl.enabled.protocols",
        Kind::Text("TLSv1.2 and TLSv1.3, separated by commas"), Value("TLSv1.2,TLSv1.3"),
        "The TLS versions that the node allows.";
    SSL_CIPHER_SUITES = "quorate.ssl.cipher.suites",
        Kind::Text("names of TLS 1.2 suites, separated by commas"), Derived("all"),
        "The cipher suites for TLS 1.2, such as `TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384`. This key \
         does not affect TLS 1.3.";
    SSL_CRL = "quorate.ssl.crl.location", Kind::Text("the path of a PEM or DER file"),
        Derived("none"),
        "A file of certificate revocation lists (CRLs). The node refuses every certificate whose \
         serial number is listed, on both incoming and outgoing connections. When the file \
         changes, the node reloads it and closes the connections that use newly revoked \
         certificates.";
    SSL_COMMON_NAMES = "quorate.ssl.allowed.common.names", Kind::Text("names, separated by commas"),
        Derived("all"),
        "If set, the node accepts only certificates that have one of these common names (CN).";
    SSL_HOST_NAMES = "quorate.ssl.allowed.host.names", Kind::Text("hosts, separated by commas"),
        Derived("all"),
        "If set, the node accepts only certificates that are valid for one of these hosts.";
    SSL_CLIENT_KEYSTORE = "quorate.ssl.client.keystore.location",
        Kind::Text("the path of a PEM file"), Derived("the listener's key store"),
        "The certificate chain and private key that this node presents when it connects to another \
         node.";
    SSL_SERVER_VERIFIED = "quorate.ssl.server.verified", Kind::Bool, Value("true"),
        "Whether this node verifies the certificates of the nodes that it connects to. With \
         `false`, traffic is still encrypted, but anyone can impersonate a node.";
    SSL_PRINCIPAL_RULES = "ssl.principal.mapping.rules",
        Kind::Text("RULE:PATTERN/NAME/ with an optional L or U, or DEFAULT, separated by commas"),
        Value("DEFAULT"),
        "The rules that map a certificate's subject to a user name. DEFAULT takes the whole \
         distinguished name, such as `CN=node-1,O=Example`.";
    SASL_MECHANISMS = "sasl.enabled.mechanisms",
        Kind::Text("SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN, separated by commas"),
        Value("SCRAM-SHA-256,SCRAM-SHA-512"),
        "The SASL mechanisms that a listener accepts. With PLAIN, a client sends its password, so \
         encrypt the listener.";
    SASL_CONTROLLER_MECHANISM = "sasl.mechanism.controller.protocol",
        Kind::OneOf(&["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]),
        Derived("required if the first controller listener uses SASL"),
        "The SASL mechanism with which this node authenticates to other nodes.";
    SASL_JAAS = "sasl.jaas.config",
        Kind::Text("a login module with username and password, as in Kafka"),
        Derived("required if the first controller listener uses SASL"),
        "The user name and password with which this node authenticates to other nodes.";
    MAX_REAUTH = "connections.max.reauth.ms", millisecond_range(0), Value("0"),
        "The time after which a SASL client must authenticate again. 0 disables reauthentication.";
    SECRET_FILE = "quorate.secret.file", Kind::Text("the path of a file"), Derived("none"),
        "The file from `quorate secret new`, which is the same on all nodes (`--secret`). It turns \
         on TLS, the authentication of nodes, logins and ACLs. A client listener keeps its own \
         protocol only if its name or `listener.security.protocol.map` gives it one.";
    INSECURE = "quorate.insecure", Kind::Bool, Value("false"),
        "Whether the node starts although other machines can use a listener without a login or a \
         certificate, or log in without ACLs (`--insecure`). Every kind of node also takes this \
         from the variable `QUORATE_INSECURE`.";
    HOST_NAMES = "quorate.host.names", Kind::Text("hosts without ports, separated by commas"),
        Derived("none"),
        "Further names and addresses under which this node is reached, such as that of a load \
         balancer. A certificate from the secret includes them, and a browser may use them for the \
         admin listener.";
    PLAINTEXT_PEERS = "quorate.plaintext.peers", Kind::Bool, Value("false"),
        "Whether controller listeners with TLS also accept plaintext connections, and the node \
         connects to peers that have no TLS yet. Set this key only during the rolling restart that \
         enables TLS between nodes.";
    SECURITY_DOWNGRADE = "quorate.security.downgrade", Kind::Bool, Value("false"),
        "A node normally refuses to start without authentication or an authorizer if its log \
         requires them or its data directory was used with them. This key skips that check. Set it \
         only to disable access control on purpose.";
    USERS_FILE = "quorate.users.file", Kind::Text("the path of a file"),
        Derived("`users.txt` in the data directory"),
        "The file that holds users and their credentials. Once users are stored in the log, the \
         file applies only to nodes and super users.";
    AUTHORIZER = "authorizer.class.name",
        Kind::OneOf(&["org.apache.kafka.metadata.authorizer.StandardAuthorizer"]),
        Derived("none, so all users have all permissions"),
        "Turns on access control lists (ACLs). Each request then needs a permission.";
    ACLS_FILE = "quorate.acls.file", Kind::Text("the path of a file"),
        Derived("`acls.txt` in the data directory"),
        "The file that holds ACLs. Once ACLs are stored in the log, only the file's entries for \
         CLUSTER_ACTION apply.";
    SUPER_USERS = "super.users", Kind::Text("User:NAME, separated by semicolons"), Derived("none"),
        "The users that have all permissions, regardless of ACLs.";
    ALLOW_EVERYONE = "allow.everyone.if.no.acl.found", Kind::Bool, Value("false"),
        "Whether a resource that has no ACL is open to all users. If ACLs are stored in the log, \
         removing an allow ACL never opens a resource.";
    LOG_DIRS = "log.dirs",
        Kind::Text("the path of one directory"),
        Derived("required unless `metadata.log.dir` is set"),
        "The data directory, if `metadata.log.dir` is not set. Unlike a Kafka broker, a node has \
         one log and accepts only one directory.";
    METADATA_LOG_DIR = "metadata.log.dir",
        Kind::Text("the path of one directory"),
        Derived("as `log.dirs`"),
        "The data directory, which holds the log and the node's identity. This key overrides \
         `log.dirs`.";
    ANY_FILE_SYSTEM = "log.dirs.any.file.system", Kind::Bool, Value("false"),
        "Whether the node also starts on a file system that may lose acknowledged records, such as \
         tmpfs or a directory that a virtual machine shares with its host. The node then logs a \
         warning. [operations.md](operations.md#file-systems) lists the file systems and their \
         risks.";
    VOTERS = "controller.quorum.voters" also "quorum.voters",
        Kind::Text("id@host:port or id, separated by commas"),
        Derived("required unless `controller.quorum.bootstrap.servers` is set"),
        "The voters and their peer addresses, with the same ids on every node. `quorate start` \
         bootstraps a new quorum from this list, and then keeps the voter set in the log. With \
         `quorate server`, the key defines static voters: their addresses can change after the \
         first election, but their ids cannot, until `quorate quorum upgrade` moves the voter set \
         into the log. A voter without an address is found through \
         `controller.quorum.bootstrap.servers`. A node that is not a voter is an observer, which \
         replicates the log but does not vote.";
    BOOTSTRAP_SERVERS = "controller.quorum.bootstrap.servers" also "bootstrap.servers",
        Kind::Text("host:port, separated by commas"),
        Derived("the voters"),
        "The peer addresses at which a node discovers the leader and the voters. A node that has \
         this key does not need `controller.quorum.voters`. The addresses may also belong to \
         observers or to a load balancer. If none of these servers knows the leader, the node also \
         asks the voters that it already knows.";
    FOUNDING = "quorum.founding", Kind::OneOf(&["majority", "all"]),
        Derived("`all`, but `majority` for `quorate server`"),
        "How many of the initial voters must be running, with empty directories, to bootstrap a \
         new quorum. With `all`, the first leader writes their directory ids into the log, and a \
         node that later starts with an empty directory is only an observer. With `majority`, \
         voters that format their own directories bootstrap a second quorum if most of them lose \
         their disks. Set the same value on all initial voters. `quorate start` always uses `all`.";
    NEW_ADDRESSES = "internal.quorum.new.addresses", Kind::Bool, Value("false"),
        "Only for tests. It states that no quorum has ever used the addresses of these voters, so \
         the empty voter with the lowest id starts an election without listening for one first.";
    SCRATCH = "internal.quorum.scratch", Kind::Bool, Value("false"),
        "Only for `quorate archive open`. The node refuses the records of all producers, because \
         its data is deleted when it stops.";
    QUORUM_NAME = "quorum.name", Kind::Text("any text"), Derived("none"),
        "A name that prevents a node from joining the wrong quorum when two voter lists share an \
         address. With `quorate start` or in an embedded node, a node with an empty directory \
         joins only a quorum of the same name. The quorum stores the name at bootstrap, or as soon \
         as all voters are configured with it. Later changes have no effect. A new quorum refuses \
         a name with quotes, a comment or an unexpanded variable.";
    RACK = "broker.rack", Kind::Text("a name of at most 255 bytes"), Derived("none"),
        "The rack or availability zone of this node. Consumers that name the same rack \
         [read from this node](clients.md#read-from-the-nearest-node) instead of a leader in \
         another rack. The rack has no effect on elections or commits.";
    ELECTION_TIMEOUT = "controller.quorum.election.timeout.ms" also "quorum.election.timeout.ms",
        millisecond_range(1),
        Value("1000"),
        "The time that a candidate waits for a majority of votes before it tries again, plus a \
         random time of up to the same length. This is also the timeout of each of the two steps \
         of a leadership transfer. Lower values retry a failed election sooner; values below a few \
         network round trips make elections fail. A candidate waits up to 60 times as long for a \
         voter that it needs, so slow disks need no higher value.";
    FETCH_TIMEOUT = "controller.quorum.fetch.timeout.ms" also "quorum.fetch.timeout.ms",
        millisecond_range(1),
        Value("2000"),
        "The time without a response from the leader after which a voter starts an election. If \
         the key is not set, the timeout is adaptive: it starts at 350 ms and grows after late \
         responses, up to the default. If the key is set, voters wait exactly this long. Lower \
         values detect a failure sooner, but also replace a leader that only stalled briefly. The \
         timeout does not expire while a large response arrives at 1 Mbit/s or faster.";
    PROGRESS_TIMEOUT = "controller.quorum.progress.timeout.ms" also "quorum.progress.timeout.ms",
        millisecond_range(1),
        Derived("1.5 x `controller.quorum.fetch.timeout.ms`"),
        "A leader resigns if a majority of the voters has not fetched from it for this long. Lower \
         values let clients leave a partitioned leader sooner. With a value below the fetch \
         timeout, a leader may resign although the other voters would still follow it.";
    OBSERVER_LAG_MAX = "observer.max.lag.ms", millisecond_range(0), Value("0"),
        "An observer that has lagged behind the committed log for longer than this refuses all \
         reads, so that its clients move to another node. With 0, only the reader's own limit \
         applies, which is 5 s for Kafka's consumers. Under a Kafka controller, readers have no \
         limit of their own.";
    ELECTION_BACKOFF_MAX = "controller.quorum.election.backoff.max.ms"
        also "quorum.election.jitter.max.ms",
        millisecond_range(0),
        Value("1000"),
        "The longest wait before a voter starts an election after the leader resigned, an \
         election was lost or a candidate withdrew. The first successor that a resigning leader \
         names does not wait. Higher values make split votes rarer and elections slower.";
    ELECTION_EARLY_JITTER = "election.early.jitter.ms", millisecond_range(0), Value("10"),
        "The longest random wait before a follower asks for an election when the leader's process \
         has died. The follower detects this when its connection breaks and the leader's port \
         refuses a new one. Voters that still reach the leader refuse the election. If a firewall \
         refuses the connections instead, a running leader may be replaced. The old leader may \
         then answer Fetch requests with stale data for up to one fetch timeout. Reads by key and \
         the latest offset stay current, because a majority confirms them.";
    LEADER_PRIORITIES = "quorum.leader.priorities",
        Kind::Text("ID:PRIORITY, separated by commas; priorities from -1 to 1000"),
        Derived("0 for every voter"),
        "The preferred leaders. A leader transfers leadership to a voter with a higher priority \
         once that voter is caught up. Voters without an entry have priority 0. Votes do not \
         depend on priorities, so another voter leads while the preferred one is down. A voter \
         with priority -1 \
         [leads only while no other can](maintenance.md#keep-a-voter-from-leading). \
         Set the same value on all nodes.";
    LEADER_PREFER_FASTEST = "quorum.leader.prefer.fastest", Kind::Bool, Value("true"),
        "Whether a leader with a bad link, too little CPU time or a distant site transfers \
         leadership to a voter that would commit much faster, and whether a leader that stops \
         prefers such a voter. With `false`, the voters still measure each other and report slow \
         parts. Set the same value on all nodes. \
         [maintenance.md](maintenance.md#the-fastest-voter-leads) has the conditions.";
    LEADER_TERM_MIN = "quorum.leader.term.min.ms", millisecond_range(0), Value("60000"),
        "The shortest time between an election and a leadership transfer that is caused by \
         `quorum.leader.priorities`, a slow disk or a faster voter. Lower values move leadership \
         sooner and more often. Shutdowns, failures, full or stalled disks, a leader with \
         priority -1 and `quorate quorum transfer` do not wait for this time.";
    SLOW_DISK_MS = "quorum.leader.slow.disk.ms", millisecond_range(0), Value("20"),
        "The threshold for detecting a slow disk on the leader. A group of appends counts as late \
         if a majority of the voters fsynced it at least this long before the leader did. After \
         `quorum.leader.slow.disk.groups` late groups, the node transfers leadership, and is not a \
         preferred leader for ten minutes. Lower values detect a slow disk sooner, but also react \
         to shorter stalls. 0 disables the detection.";
    SLOW_DISK_GROUPS = "quorum.leader.slow.disk.groups", count_range(1, 64), Value("16"),
        "The number of late groups of appends, among the last `quorum.leader.slow.disk.window`, \
         that triggers a leadership transfer. The value must not exceed that window.";
    SLOW_DISK_WINDOW = "quorum.leader.slow.disk.window", count_range(1, 64), Value("20"),
        "The number of most recent groups of appends among which the leader counts late ones. \
         Higher values need a longer slowdown before a leadership transfer.";
    REQUEST_TIMEOUT = "controller.quorum.request.timeout.ms" also "quorum.request.timeout.ms",
        millisecond_range(1),
        Value("2000"),
        "The time without a response after which a node closes the connection to a peer and \
         counts the request as failed.";
    RETRY_BACKOFF = "controller.quorum.retry.backoff.ms" also "quorum.retry.backoff.ms",
        millisecond_range(0),
        Value("20"),
        "The initial backoff before a node retries a request to a peer. The backoff doubles with \
         each consecutive failure, and has a random jitter of 20 %. Lower values reconnect sooner \
         and send more requests to peers that are down.";
    RETRY_BACKOFF_MAX = "controller.quorum.retry.backoff.max.ms" also "quorum.retry.backoff.max.ms",
        millisecond_range(0),
        Value("1000"),
        "The maximum backoff before a node retries a request to a peer. It must not be below \
         `controller.quorum.retry.backoff.ms`.";
    APPEND_LINGER = "controller.quorum.append.linger.ms", millisecond_range(0), Value("0"),
        "This key has no effect, and is accepted for compatibility with Kafka. A leader batches \
         the appends that arrive while it writes the previous group, and decides by itself whether \
         to wait for more.";
    FETCH_MAX_BYTES = "controller.quorum.fetch.max.bytes",
        byte_range(1, BATCH_BYTES_MAX),
        Value("1048576"),
        "The maximum size of the records in one Fetch response from the leader. The first batch is \
         always sent whole, even if it is larger. Higher values let a lagging follower catch up in \
         fewer round trips. On a slow link, a follower asks for less by itself.";
    TOPIC_NAME = "quorum.topic.name",
        Kind::Text("1 to 249 of a-z, A-Z, 0-9, '.', '_', '-'"),
        Value("__cluster_metadata"),
        "The topic name under which Kafka clients see the log. It must be the same on every node. \
         The log is stored in the directory `<log.dirs>/<name>-0`.";
    TOPIC_ID = "quorum.topic.id",
        Kind::Text("22 characters of base64url, not all zero"),
        Value("AAAAAAAAAAAAAAAAAAAAAQ"),
        "The Kafka topic id of the log. It must be the same on every node.";
    CLUSTER_ID_STRICT = "cluster.id.strict", Kind::Bool, Value("false"),
        "If true, the node refuses Vote, BeginQuorumEpoch, EndQuorumEpoch and Fetch requests of \
         peers without a cluster id. It always refuses a wrong cluster id.";
    SEGMENT_BYTES = "metadata.log.segment.bytes",
        byte_range(BATCH_BYTES_MAX, i32::MAX as i64),
        Value("67108864"),
        "The size of a segment file. The node preallocates each segment. It also zero-fills the \
         segment, unless its measurements show that this slows down commits. Larger segments need \
         more free disk space in advance, and smaller ones roll over more often. The node rounds \
         the size down to a multiple of 4,096. Above 1 GiB, which is Kafka's default, it uses 1 \
         GiB and logs a warning. Without this key, a segment takes at most a sixteenth of its file \
         system.";
    INTERNAL_SEGMENT_BYTES = "internal.metadata.log.segment.bytes",
        byte_range(65536, i32::MAX as i64),
        Derived("as `metadata.log.segment.bytes`"),
        "Only for tests. This key overrides `metadata.log.segment.bytes`, and allows smaller \
         segments.";
    FETCH_PIPELINE_DEPTH = "fetch.pipeline.depth",
        Kind::Int { min: 1, max: FETCH_PIPELINE_DEPTH_MAX as i64, unit: "" },
        Derived("adapts to the round-trip time"),
        "The number of Fetch requests that a follower keeps in flight to its leader. With 1, the \
         follower sends the next one after it has fsynced the previous records, as in Kafka. With \
         higher values, new records arrive during that fsync. By default, the depth depends on the \
         measured round-trip time: 1 below 0.8 ms, 4 at 1 ms, and 16 at 5.6 ms or more. The depth \
         is at least 4 while the follower overlaps its writes or many responses reach 128 KiB. It \
         is at least 8 for five minutes after three Fetches within 30 s have waited for TCP to \
         retransmit a lost packet. Only Quorate leaders support pipelining, so the depth is 1 with \
         a Kafka leader.";
    FETCH_HW_LINGER = "fetch.hw.linger.ms", millisecond_range(0), Value("5"),
        "The time for which a leader may delay a response that carries only a newer high \
         watermark. If new records arrive during the delay, one response carries both. Higher \
         values save messages, but followers learn later that records are committed. For a node \
         that serves readers, the delay is 1 ms at most. 0 sends the response at once.";
    SNAPSHOT_INTERVAL = "metadata.log.max.record.bytes.between.snapshots",
        byte_range(65_536, i64::MAX), Value("20971520"),
        "The amount of new records after which a node takes a snapshot, if the log is compacted or \
         has a state machine. For a large state, the interval grows to half the size of the state \
         in a compacted log, and to its full size with a state machine. Lower values keep the log \
         smaller and cause more disk I/O.";
    GROUP_BYTES_MAX = "log.group.max.bytes", byte_range(4096, BATCH_BYTES_MAX), Value("1048576"),
        "The maximum size of a group commit, which is a group of appends that is written and \
         fsynced together. A single larger batch forms a group of its own. Higher values need \
         fewer fsyncs under full load, but each commit then waits for a larger write.";
    FLUSH_METHOD = "log.flush.method",
        Kind::OneOf(&["auto", "parallel", "linked", "dsync", "thread"]), Value("auto"),
        "How the node makes a group of appends durable. `parallel` issues concurrent writes and \
         then an fdatasync, and `linked` is an alias for it. `dsync` uses synchronous writes. \
         `thread` uses blocking system calls on a thread. `auto` uses the method that `quorate \
         format --flush-method` stored for this disk in the file `flush-method`. Without that \
         file, the node starts with `parallel` and compares the methods on its own writes.";
    UNFLUSHED_BYTES_MAX = "log.unflushed.max.bytes", byte_range(MIB, 1024 * MIB), Value("16777216"),
        "The backpressure limit: a leader stops reading client requests while more than this \
         amount of appended data awaits an fsync. Higher values use more memory and make commits \
         wait longer under overload. Connections that append in bulk usually wait much earlier, \
         without stopping the others. It must not be below `log.group.max.bytes`.";
    LOG_BYTES_MAX = "log.max.bytes", byte_range(-1, i64::MAX), Value("-1"),
        "The size quota of the log, which counts the batches and the newest snapshot. At 90 % of \
         the quota, the node raises an alarm. When the quota is reached, the leader refuses client \
         appends with POLICY_VIOLATION, but still replicates and writes its own records. A segment \
         holds at most an eighth of the quota. -1 means no limit.";
    CATCH_UP_BYTES = "fetch.catch.up.bytes.per.s", byte_range(MIB, 1024 * 1024 * MIB),
        Value("33554432"),
        "The rate limit, per second, for the records and snapshots that the leader sends to all \
         lagging replicas. It applies only while clients append, and the leader adds twice the \
         append rate to it. Higher values let replicas catch up sooner, but slow down commits. If \
         the catch-up delays writes or commits, the leader lowers the rate, but not below twice \
         the append rate. In `quorate-etcd`, and in an embedded node from `Config::new` or \
         `Config::join`, the default is higher on a fast disk.";
    TAIL_BYTES = "log.tail.bytes", byte_range(MIB, 16 * 1024 * MIB), Value("33554432"),
        "The size of the in-memory cache of the newest records, which serves followers and \
         consumers. Higher values let them lag further before the leader reads from disk. It must \
         not be below `log.unflushed.max.bytes`.";
    DECOMPRESSED_BYTES_MAX = "produce.decompressed.max.bytes", byte_range(MIB, 1024 * MIB),
        Value("67108864"),
        "The largest decompressed size of a batch. The node validates every record before it \
         appends a batch, and refuses a larger batch with MESSAGE_TOO_LARGE. Higher values let a \
         single batch occupy the validation thread for longer.";
    RECORDS = "records", Kind::OneOf(&["any", "kraft"]), Value("any"),
        "The records that clients may append. `any` allows everything that Kafka's clients can \
         read. `kraft` allows only what Kafka's KRaft nodes can read too, for a quorum that has \
         such nodes now or later. With `kraft`, the node refuses records that have a key or \
         headers or lack a value (INVALID_RECORD). It stores batches uncompressed and gives all \
         records of a batch the timestamp of its first record. Set the same value on all nodes.";
    PRODUCER_IDS_MAX = "producer.ids.max", count_range(16, 16_777_216), Value("65536"),
        "The number of idempotent producers that the node tracks, at about 200 bytes each. Above \
         this limit, the node evicts the producer that wrote least recently. A batch that this \
         producer retries is then appended twice, unless it comes from the Rust client. A snapshot \
         holds only the 65,536 producers that wrote last, so a node that starts from a snapshot \
         forgets the others. Commits wait while the node copies the producers for a recovery \
         point, so millions of them cause pauses. Set the same value on all nodes.";
    PRODUCER_ID_EXPIRATION = "producer.id.expiration.ms", millisecond_range(1), Value("86400000"),
        "The idle time after which the leader forgets an idempotent producer, by its own clock. \
         The producer may then continue at any sequence number.";
    IO_ENGINE = "io.engine", Kind::OneOf(&["auto", "uring", "threads"]), Value("auto"),
        "The I/O backend for reads, writes and fsyncs. `uring` uses io_uring, and the node does \
         not start if that is unavailable. `threads` uses epoll and blocking system calls on \
         threads, which is slower but equally durable. `auto` prefers io_uring, and falls back to \
         threads with a warning. Containers often forbid io_uring or limit locked memory.";
    IO_URING_WITHOUT = "io.uring.without",
        Kind::OneOf(&["nothing", "defer-taskrun", "registered-file", "registered-buffers"]),
        Value("nothing"),
        "An io_uring feature that the node must not use, as a workaround for a kernel bug. Each \
         feature only affects speed.";
    CORES = "quorate.cores", Kind::OneOf(&["auto", "fused", "split"]), Value("auto"),
        "Whether the raft loop and the log writer share one thread (`fused`) or have one each \
         (`split`). `auto` selects `split` on machines with at least four CPUs, because with fewer \
         CPUs the wake-ups between the two threads slow down each commit. It also selects `split` \
         if `quorate.pin.cpus` gives both loops an isolated CPU.";
    WAIT = "quorate.wait", Kind::OneOf(&["auto", "block", "adaptive"]), Value("auto"),
        "How an event loop waits for work. With `block`, the loop sleeps in the kernel at once. \
         With `adaptive`, it polls for 200 ms after each commit, which saves wake-ups but keeps a \
         CPU busy. It does not poll while other threads want that CPU, or under a CPU quota. \
         `auto` selects `adaptive` for pinned loops (`quorate.pin.cpus`), and `block` for others.";
    PIN_CPUS = "quorate.pin.cpus",
        Kind::Text("CPU numbers, separated by commas, none twice, or auto"),
        Derived("no pinning"),
        "The CPUs for the raft loop, the log writer and the client loops, in this order. The \
         second CPU is unused if the log writer shares the raft loop's thread (`quorate.cores`). \
         Further loops are not pinned. All other threads avoid the CPUs of pinned loops, if the \
         process has another CPU. With `auto`, each loop gets a physical core of its own, on one \
         NUMA node among the CPUs that the process may use, and one core stays free. Isolated \
         cores that share a cache are preferred.";
    CLIENT_LOOPS = "quorate.client.loops", count_range(0, 64), Value("0"),
        "The number of threads that serve client connections. With 0, the raft loop serves them. \
         With more threads, the raft loop no longer decodes requests and encodes responses of \
         clients.";
    FRAME_BYTES_MAX = "quorate.frame.max.bytes", byte_range(65536, 128 * MIB), Value("9437184"),
        "The maximum size of a request. The default fits the largest batch, which is 8 MiB. A \
         Produce request above the limit fails with MESSAGE_TOO_LARGE. If that request also \
         exceeds 100 MiB, the node closes the connection.";
    CONNECTIONS_MAX = "quorate.connections.max", count_range(1, 1_000_000),
        Derived("from 4000 to 65536, depending on the limit of open files"),
        "The maximum number of concurrent client connections. The node closes further connections, \
         except for up to 32 from the `quorate` command. If the limit of open files is too low for \
         this number, the node logs a warning and serves fewer.";
    CONTROLLER_CONNECTIONS_MAX = "quorate.controller.connections.max", count_range(1, 1_000_000),
        Derived("up to 8192, depending on the limit of open files"),
        "The maximum number of concurrent connections to the controller listeners, which limits \
         the number of observers. Voters and commands can still connect when it is reached. If \
         open files are scarce, an explicit value takes precedence over `quorate.connections.max`.";
    IN_FLIGHT_BYTES_MAX = "quorate.in.flight.max.bytes",
        byte_range(65536, 64 * 1024 * MIB),
        Value("67108864"),
        "The memory budget for client requests that are being received or await a response, shared \
         by all client loops. The first 64 KiB of each connection are not counted. When the budget \
         is exhausted, the node stops reading from connections that need more. While connections \
         wait for memory, the node disconnects clients whose large request makes no progress for 5 \
         s or takes more than 30 s to arrive. The pending calls of an embedded node have a \
         separate budget of the same size. The value must not be below `quorate.frame.max.bytes`.";
    ANSWERS_BYTES_MAX = "quorate.answers.max.bytes",
        byte_range(MIB, 64 * 1024 * MIB),
        Value("134217728"),
        "The memory budget for responses that clients have not read yet, shared by all \
         connections. When the budget is exhausted, clients with unread responses wait, and other \
         clients get at most 64 KiB of records at a time. At 1.5 times the budget, all clients \
         wait, and the node disconnects those that have not read for 5 s. Controller listeners \
         have a separate budget of the same size, which never makes a voter wait for others.";
    CONNECTION_IDLE = "quorate.connection.idle.ms", millisecond_range(1000), Value("600000"),
        "The idle time after which the node closes a connection. The same limit applies to a \
         client that does not read a response. A client that receives at least 8 KiB in that time \
         counts as reading. A request must arrive within 30 s, or within this \
         time if that is shorter. That deadline is extended by one second for every 16 KiB \
         received.";
    ADMIN_LISTENER = "admin.listener",
        Kind::Text("host:port, or none"),
        Value("127.0.0.1:9644"),
        "The address of the HTTP listener for monitoring: `/livez`, `/readyz`, `/metrics` and a \
         status page at `/`. The listener is read-only and has no authentication. With port 0, the \
         node picks a free port and logs it. An empty host means all interfaces. `none` turns the \
         listener off.";
    HTTP_LISTENER = "http.listener",
        Kind::Text("host:port, or none"),
        Value("none"),
        "The address of the [HTTP API](http.md) for keys, locks and the log. It has the \
         encryption, the users and the ACLs of the first client listener. With port 0, the node \
         picks a free port and logs it. An empty host means all interfaces.";
    COMMIT_SLOW = "commit.slow.ms", millisecond_range(0), Value("250"),
        "The threshold above which the node logs a commit as slow, along with its slowest stage. \
         The latency is measured from the receipt of the request to the response. At most one \
         commit is logged per second. 0 disables these messages.";
}

/// Looks up a key by its canonical name or an alias.
#[must_use]
pub fn find(name: &str) -> Option<&'static Key> {
    let is_it = |key: &Key| key.name == name || key.aliases.contains(&name);
    ALL.iter().copied().find(|key| is_it(key))
}

/// Returns the key name or alias with the smallest edit distance to `name`.
#[must_use]
pub fn nearest(name: &str) -> &'static str {
    // Truncate, because computing an edit distance costs the product of both lengths.
    let name: String = name.chars().take(100).collect();
    ALL.iter()
        .flat_map(|key| std::iter::once(key.name).chain(key.aliases.iter().copied()))
        .min_by_key(|known| strsim::levenshtein(&name.to_lowercase(), known))
        .expect("the table is not empty")
}

/// Returns the most similar key name if `name` is a likely typo of it: at most three edits away, or
/// missing only a prefix.
pub(crate) fn suggest_key_for_typo(name: &str) -> Option<&'static str> {
    let near = nearest(name);
    let name = name.to_lowercase();
    let is_typo = strsim::levenshtein(&name.replace(['_', '-'], "."), near) <= 3;
    (is_typo || near.ends_with(&format!(".{name}"))).then_some(near)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_misspelt_key_suggests_the_closest_known_key() {
        for (wrong, right) in [
            ("node.ids", "node.id"),
            ("contoller.quorum.voter", "controller.quorum.voters"),
            ("Log.Dirs", "log.dirs"),
            ("quorum.fetch.timeout", "quorum.fetch.timeout.ms"),
        ] {
            assert_eq!(nearest(wrong), right);
        }
    }

    #[test]
    fn key_names_and_aliases_are_unique() {
        let mut names = BTreeSet::new();
        for key in ALL {
            for name in std::iter::once(&key.name).chain(key.aliases) {
                assert!(names.insert(name), "{name} twice");
            }
        }
    }

    #[test]
    fn every_default_value_passes_validation() {
        for key in ALL {
            let Value(default) = key.default else {
                continue;
            };
            let allowed = match key.kind {
                Kind::Int { min, max, .. } => (min..=max).contains(&default.parse().unwrap()),
                Kind::Bool => matches!(default, "true" | "false"),
                Kind::OneOf(words) => words.contains(&default),
                Kind::Text(_) => !default.is_empty(),
            };
            assert!(allowed, "{}", key.name);
        }
    }
}
