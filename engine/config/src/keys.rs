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

const fn ms(min: i64) -> Kind {
    let max = i32::MAX as i64;
    Kind::Int {
        min,
        max,
        unit: "ms",
    }
}

const fn bytes(min: i64, max: i64) -> Kind {
    Kind::Int {
        min,
        max,
        unit: "bytes",
    }
}

const fn count(min: i64, max: i64) -> Kind {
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
        /// All configuration keys, in documentation order.
        pub static ALL: &[&Key] = &[$(&$id),*];
    };
}

use Absent::{Derived, Required, Value};

keys! {
    NODE_ID = "node.id", count(0, i32::MAX as i64), Required,
        "The id of this node, unique in the cluster. `quorate format` stores it in the data \
         directory, so it cannot change afterwards.";
    PROCESS_ROLES = "process.roles", Kind::OneOf(&["controller"]), Required,
        "The role of this process. Quorate runs metadata quorums only and has no brokers.";
    LISTENERS = "listeners", Kind::Text("NAME://host:port, separated by commas"), Required,
        "The addresses on which this node listens. An empty host means all interfaces. A host \
         name, such as `localhost`, means all of its addresses that this machine has. IPv6 \
         addresses need brackets. The listeners in `controller.listener.names` serve other nodes. \
         All others serve clients (Produce, Fetch as a consumer); without one, this node serves \
         no clients.";
    ADVERTISED_LISTENERS = "advertised.listeners",
        Kind::Text("NAME://host:port, separated by commas"),
        Derived("as `listeners`"),
        "The addresses that other nodes and clients use for this node, by listener name. Without \
         an entry, a listener on all interfaces is advertised with the machine's host name, or as \
         `localhost` if there is none. The first controller listener of a voter takes its host \
         from `controller.quorum.voters` instead.";
    CONTROLLER_LISTENER_NAMES = "controller.listener.names",
        Kind::Text("names from listeners, separated by commas"),
        Required,
        "The listeners for other nodes and for commands with `--bootstrap-controller`. Voters use \
         the first one among themselves.";
    LISTENER_SECURITY_PROTOCOL_MAP = "listener.security.protocol.map",
        Kind::Text(
            "NAME:PROTOCOL, separated by commas. The protocols are PLAINTEXT, SSL, SASL_PLAINTEXT \
             and SASL_SSL",
        ),
        Derived("PLAINTEXT for every name that is not itself a protocol"),
        "The security protocol of each listener: SSL encrypts it, and SASL requires authentication \
         ([security.md](security.md)). A map that leaves out a listener must not contain unknown \
         listener names, except protocol names such as SSL.";
    SSL_KEYSTORE_TYPE = "ssl.keystore.type", Kind::OneOf(&["PEM"]), Value("PEM"),
        "The type of the key store. For a JKS or PKCS12 store, the node prints the command that \
         converts it. To set an `ssl.` or `sasl.` key for one listener only, prefix it with \
         `listener.name.NAME.`, with the name in lower case.";
    SSL_KEYSTORE_LOCATION = "ssl.keystore.location", Kind::Text("the path of a PEM file"),
        Derived("none"),
        "The certificate chain of this node and its private key, in one file. The node reloads the \
         file when it changes.";
    SSL_KEYSTORE_PASSWORD = "ssl.keystore.password", Kind::Text("nothing"), Derived("none"),
        "Refused, as in Kafka: a PEM store has no password. See `ssl.key.password`.";
    SSL_KEYSTORE_CHAIN = "ssl.keystore.certificate.chain", Kind::Text("PEM text"), Derived("none"),
        "The certificates themselves, instead of a file.";
    SSL_KEYSTORE_KEY = "ssl.keystore.key", Kind::Text("PEM text"), Derived("none"),
        "The private key itself, instead of a file.";
    SSL_KEY_PASSWORD = "ssl.key.password", Kind::Text("any"), Derived("none"),
        "The password of an encrypted private key.";
    SSL_TRUSTSTORE_TYPE = "ssl.truststore.type", Kind::OneOf(&["PEM"]), Value("PEM"),
        "The type of the trust store.";
    SSL_TRUSTSTORE_LOCATION = "ssl.truststore.location", Kind::Text("the path of a PEM file"),
        Derived("none"),
        "The CA certificates that verify clients and other nodes. The node reloads the file when \
         it changes.";
    SSL_TRUSTSTORE_PASSWORD = "ssl.truststore.password", Kind::Text("nothing"), Derived("none"),
        "Refused, as in Kafka: a PEM store has no password.";
    SSL_TRUSTSTORE_CERTIFICATES = "ssl.truststore.certificates", Kind::Text("PEM text"),
        Derived("none"),
        "The trusted certificates themselves, instead of a file.";
    SSL_CLIENT_AUTH = "ssl.client.auth", Kind::OneOf(&["required", "requested", "none"]),
        Value("none"),
        "Whether clients need a certificate. With requested, a client may connect without one.";
    SSL_IDENTIFICATION = "ssl.endpoint.identification.algorithm", Kind::Text("https, or nothing"),
        Value("https"),
        "Whether the certificate of another node must name the host that this node connects to. An \
         empty value turns the check off.";
    SSL_PROTOCOLS = "ssl.enabled.protocols",
        Kind::Text("TLSv1.2 and TLSv1.3, separated by commas"), Value("TLSv1.2,TLSv1.3"),
        "The versions of TLS.";
    SSL_CIPHER_SUITES = "quorate.ssl.cipher.suites",
        Kind::Text("names of TLS 1.2 suites, separated by commas"), Derived("all"),
        "The cipher suites for TLS 1.2, such as `TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384`. It does \
         not limit TLS 1.3.";
    SSL_CRL = "quorate.ssl.crl.location", Kind::Text("the path of a PEM or DER file"),
        Derived("none"),
        "Revocation lists. The node refuses each certificate whose serial number they name, in \
         both directions. It reloads the file when it changes, and closes the connections of \
         newly revoked certificates.";
    SSL_COMMON_NAMES = "quorate.ssl.allowed.common.names", Kind::Text("names, separated by commas"),
        Derived("all"),
        "A listener admits only certificates with one of these common names.";
    SSL_HOST_NAMES = "quorate.ssl.allowed.host.names", Kind::Text("hosts, separated by commas"),
        Derived("all"),
        "A listener admits only certificates that are valid for one of these hosts.";
    SSL_CLIENT_KEYSTORE = "quorate.ssl.client.keystore.location",
        Kind::Text("the path of a PEM file"), Derived("that of the listener"),
        "The certificate chain and private key that this node shows when it connects to another.";
    SSL_SERVER_VERIFIED = "quorate.ssl.server.verified", Kind::Bool, Value("true"),
        "With false, this node takes any certificate from the nodes that it connects to. The \
         traffic is then encrypted, but anyone can pose as a node.";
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
        Derived("must be given if the voters' listener asks for a login"),
        "The mechanism by which this node logs in at other nodes.";
    SASL_JAAS = "sasl.jaas.config",
        Kind::Text("a login module with username and password, as in Kafka"),
        Derived("must be given if the voters' listener asks for a login"),
        "The user and the password with which this node logs in at other nodes.";
    MAX_REAUTH = "connections.max.reauth.ms", ms(0), Value("0"),
        "The time after which a client must log in again. 0 turns this off.";
    PLAINTEXT_PEERS = "quorate.plaintext.peers", Kind::Bool, Value("false"),
        "Set it only during the rolling restart that turns on TLS for the controller listeners. \
         The node then also accepts plaintext connections there, and connects to nodes that have \
         no TLS yet.";
    SECURITY_DOWNGRADE = "quorate.security.downgrade", Kind::Bool, Value("false"),
        "Lets a node start without the logins or the authorizer that its log needs, or that its \
         data directory has had. Set it only to turn access control off on purpose.";
    USERS_FILE = "quorate.users.file", Kind::Text("the path of a file"),
        Derived("`users.txt` in the data directory"),
        "The users that can log in. Once the log has them, only nodes and super users count.";
    AUTHORIZER = "authorizer.class.name",
        Kind::OneOf(&["org.apache.kafka.metadata.authorizer.StandardAuthorizer"]),
        Derived("each user may do everything"),
        "Turns on access control lists (ACLs). Each request then needs a permission.";
    ACLS_FILE = "quorate.acls.file", Kind::Text("the path of a file"),
        Derived("`acls.txt` in the data directory"),
        "The access rules (ACLs). Once the log has them, only those for CLUSTER_ACTION count.";
    SUPER_USERS = "super.users", Kind::Text("User:NAME, separated by semicolons"), Derived("none"),
        "The users that may do everything.";
    ALLOW_EVERYONE = "allow.everyone.if.no.acl.found", Kind::Bool, Value("false"),
        "Whether a resource without any rule is open to all users. With rules in the log, the \
         removal of an allow rule opens nothing.";
    LOG_DIRS = "log.dirs",
        Kind::Text("the path of one directory"),
        Derived("must be given unless metadata.log.dir is"),
        "The data directory. A node has one log, so it takes one directory.";
    METADATA_LOG_DIR = "metadata.log.dir",
        Kind::Text("the path of one directory"),
        Derived("as `log.dirs`"),
        "The data directory. This key overrides `log.dirs`.";
    ANY_FILE_SYSTEM = "log.dirs.any.file.system", Kind::Bool, Value("false"),
        "Whether the node also starts on a file system that may lose acknowledged records, such as \
         tmpfs or a shared folder of a virtual machine. It then logs a warning. \
         [operations.md](operations.md#file-systems) lists the file systems and their risks.";
    VOTERS = "controller.quorum.voters" also "quorum.voters",
        Kind::Text("id@host:port or id, separated by commas"),
        Derived("must be given unless controller.quorum.bootstrap.servers is"),
        "Fixed voters, with the same ids on every node. The ids cannot change after the first \
         election; addresses can. Nodes find a voter without an address through \
         `controller.quorum.bootstrap.servers`. A node whose id is not in the list is an observer \
         (a learner): it replicates the log and does not vote. After `quorate quorum upgrade` the \
         log names the voters, and this key has no effect.";
    BOOTSTRAP_SERVERS = "controller.quorum.bootstrap.servers" also "bootstrap.servers",
        Kind::Text("host:port, separated by commas"),
        Derived("the voters"),
        "The controller listeners that a node asks for the leader and for the addresses of the \
         voters. Without `controller.quorum.voters` they are all that a node needs. They may \
         belong to observers or to a load balancer. If none of them knows the leader, the node \
         also asks the voters that it knows.";
    FOUNDING = "quorum.founding", Kind::OneOf(&["majority", "all"]), Value("majority"),
        "The voters that must run, with empty directories, for a new quorum to begin. With all, \
         the first leader writes their directory ids into the log, and a node that later starts \
         with an empty directory is only an observer. Set the same value on all initial voters. \
         `quorate start` always uses all.";
    NEW_ADDRESSES = "internal.quorum.new.addresses", Kind::Bool, Value("false"),
        "Only for tests. It states that no quorum has ever used the addresses of these voters, so \
         the empty voter with the lowest id starts an election without listening for one first.";
    QUORUM_NAME = "quorum.name", Kind::Text("any text"), Derived("none"),
        "Keeps two quorums apart whose lists of voters share an address. With `quorate start` or \
         in an embedded node, a node with an empty directory joins only a quorum of the same name. \
         The quorum stores the name when it begins, or when all its voters have it. Later changes \
         have no effect.";
    ELECTION_TIMEOUT = "controller.quorum.election.timeout.ms" also "quorum.election.timeout.ms",
        ms(1),
        Value("1000"),
        "The time that a candidate waits for a majority of votes before it tries again, plus a \
         random time of up to the same length. It also limits a handover of leadership. Lower \
         values repeat a failed election sooner; values below a few network round trips make \
         elections fail. If fsyncs are slow, the node waits at least four times as long as saving \
         a vote takes.";
    FETCH_TIMEOUT = "controller.quorum.fetch.timeout.ms" also "quorum.fetch.timeout.ms",
        ms(1),
        Value("2000"),
        "The time without a response from the leader after which a voter starts an election. \
         Without this key it is only the upper bound: voters wait 350 ms, and longer after late \
         responses. With it they wait exactly this long. Lower values also replace a leader that \
         only had a short stall. The timeout does not expire while a large response arrives at 1 \
         Mbit/s or faster.";
    PROGRESS_TIMEOUT = "controller.quorum.progress.timeout.ms" also "quorum.progress.timeout.ms",
        ms(1),
        Derived("1.5 x `controller.quorum.fetch.timeout.ms`"),
        "The time without a Fetch from a majority after which a leader resigns. Lower values free \
         clients of a leader that is cut off sooner; values below the fetch timeout also end \
         leaderships that the other voters would keep.";
    OBSERVER_LAG_MAX = "observer.max.lag.ms", ms(0), Value("0"),
        "An observer that has lacked committed records for longer than this refuses reads, so that \
         clients look for another node. 0 turns this off. Observers serve reads only while the \
         leader has no client listener, such as a controller of Kafka.";
    ELECTION_BACKOFF_MAX = "controller.quorum.election.backoff.max.ms"
        also "quorum.election.jitter.max.ms",
        ms(0),
        Value("1000"),
        "The longest wait before a voter starts an election after the leader resigned, an \
         election was lost or a candidate withdrew. The first successor that a resigning leader \
         names does not wait. Higher values make split votes rarer and elections slower.";
    ELECTION_EARLY_JITTER = "election.early.jitter.ms", ms(0), Value("10"),
        "The longest random wait before a follower asks for an election when the leader's process \
         has died. The follower knows this when its connection breaks and the leader's port \
         refuses a new one. Voters that still reach the leader refuse the election. If a firewall \
         refuses the connections instead, a running leader may be replaced. It may then answer \
         Fetch requests with stale data for up to one fetch timeout. Reads by key and the latest \
         offset stay current, because a majority confirms them.";
    LEADER_PRIORITIES = "quorum.leader.priorities",
        Kind::Text("ID:PRIORITY, separated by commas; priorities from 0 to 1000"),
        Derived("all have 0"),
        "The preferred leaders. A leader hands over to a voter with a higher priority that keeps \
         up. Voters without an entry have priority 0. Votes do not depend on priorities, so \
         another voter leads while the preferred one is down. Set the same value on all nodes.";
    LEADER_TERM_MIN = "quorum.leader.term.min.ms", ms(0), Value("60000"),
        "The shortest time between an election and a handover because of \
         `quorum.leader.priorities` or a slow disk. Lower values move leadership sooner and more \
         often. Shutdowns, failures, full or stalled disks and `quorate quorum transfer` do not \
         wait for it.";
    SLOW_DISK_MS = "quorum.leader.slow.disk.ms", ms(0), Value("20"),
        "The leader counts a group of appends as late if a majority of voters had fsynced it at \
         least this long before the leader. After too many late groups (see the next two keys), \
         the leader hands over. That node is not preferred as leader for ten minutes. Lower \
         values detect a slow disk sooner and hand over for shorter stalls. 0 turns this off.";
    SLOW_DISK_GROUPS = "quorum.leader.slow.disk.groups", count(1, 64), Value("16"),
        "The leader hands over when at least this many groups in the window were late. It must \
         not exceed `quorum.leader.slow.disk.window`.";
    SLOW_DISK_WINDOW = "quorum.leader.slow.disk.window", count(1, 64), Value("20"),
        "The number of most recent groups among which the leader counts late ones. Higher values \
         need a longer slowdown before a handover.";
    REQUEST_TIMEOUT = "controller.quorum.request.timeout.ms" also "quorum.request.timeout.ms",
        ms(1),
        Value("2000"),
        "The time without a response after which a node closes the connection to a peer and \
         counts the request as failed.";
    RETRY_BACKOFF = "controller.quorum.retry.backoff.ms" also "quorum.retry.backoff.ms",
        ms(0),
        Value("20"),
        "The wait before a node retries a request to a peer. It doubles with each failure in a \
         row and varies by a fifth at random. Lower values reconnect sooner and send more \
         requests to peers that are down.";
    RETRY_BACKOFF_MAX = "controller.quorum.retry.backoff.max.ms" also "quorum.retry.backoff.max.ms",
        ms(0),
        Value("1000"),
        "The upper limit of that wait. It must not be below `controller.quorum.retry.backoff.ms`.";
    APPEND_LINGER = "controller.quorum.append.linger.ms", ms(0), Value("0"),
        "Accepted for compatibility with the files of Kafka's controllers, without effect. \
         A leader collects appends while it writes the previous group, and decides by itself \
         whether to wait for more.";
    FETCH_MAX_BYTES = "controller.quorum.fetch.max.bytes",
        bytes(1, BATCH_BYTES_MAX),
        Value("1048576"),
        "The largest amount of records in one response from the leader. The first batch is always \
         sent whole, even if it is larger. Higher values let a lagging follower catch up in fewer \
         round trips.";
    TOPIC_NAME = "quorum.topic.name",
        Kind::Text("1 to 249 of a-z, A-Z, 0-9, '.', '_', '-'"),
        Value("__cluster_metadata"),
        "The name of the log's topic, the same on every node. The log is stored in the directory \
         `<log.dirs>/<name>-0`.";
    TOPIC_ID = "quorum.topic.id",
        Kind::Text("22 characters of base64url, not all zero"),
        Value("AAAAAAAAAAAAAAAAAAAAAQ"),
        "The id of the log's topic, the same on every node.";
    CLUSTER_ID_STRICT = "cluster.id.strict", Kind::Bool, Value("false"),
        "If true, the node refuses Vote, BeginQuorumEpoch, EndQuorumEpoch and Fetch requests of \
         peers without a cluster id. It always refuses a wrong cluster id.";
    SEGMENT_BYTES = "metadata.log.segment.bytes",
        bytes(BATCH_BYTES_MAX, i32::MAX as i64),
        Value("67108864"),
        "The size of a segment file. The node preallocates each segment. It also fills the segment \
         with zeros, unless it measures that they slow commits down. Larger segments need more \
         free disk space in advance, and smaller ones cause more rolls. The node rounds the size \
         down to a multiple of 4,096. Above 1 GiB, which is Kafka's default, it uses 1 GiB and \
         logs a warning. Without this key, a segment takes at most a sixteenth of its file system.";
    INTERNAL_SEGMENT_BYTES = "internal.metadata.log.segment.bytes",
        bytes(65536, i32::MAX as i64),
        Derived("as `metadata.log.segment.bytes`"),
        "The same, without the lower limit, for tests. This key overrides \
         `metadata.log.segment.bytes`.";
    FETCH_PIPELINE_DEPTH = "fetch.pipeline.depth",
        Kind::Int { min: 1, max: FETCH_PIPELINE_DEPTH_MAX as i64, unit: "" },
        Derived("follows the round trip to the leader"),
        "The number of Fetch requests that a follower keeps in flight to its leader. With 1, the \
         follower sends the next one after it has fsynced the previous records, as in Kafka. With \
         higher values, new records arrive during that fsync. Without this key, the follower \
         measures the round trip. It uses 1 below 0.8 ms, 4 at 1 ms and 16 from 5.6 ms on. It \
         uses at least 4 while many responses have 128 KiB. Only Quorate leaders support a \
         pipeline; towards a Kafka leader the node uses 1.";
    FETCH_HW_LINGER = "fetch.hw.linger.ms", ms(0), Value("5"),
        "The time for which a leader may delay a response that carries only a newer high \
         watermark. New records sent in that time carry it too. Higher values save messages, but \
         followers and their readers learn later that records are committed. 0 sends the response \
         at once.";
    SNAPSHOT_INTERVAL = "metadata.log.max.record.bytes.between.snapshots",
        bytes(65_536, i64::MAX), Value("20971520"),
        "The amount of new records after which a node makes a snapshot, if the log is compacted or \
         has a state machine. A large state waits longer: for half its size in a compacted log, \
         and for its whole size if a state machine saves it. \
         Lower values keep the log smaller and cause more disk I/O.";
    GROUP_BYTES_MAX = "log.group.max.bytes", bytes(4096, BATCH_BYTES_MAX), Value("1048576"),
        "The largest group of appends that is written and fsynced together. A single larger batch \
         forms a group alone. Higher values need fewer fsyncs under full load, but each commit \
         then waits for a larger write.";
    FLUSH_METHOD = "log.flush.method",
        Kind::OneOf(&["auto", "parallel", "linked", "dsync", "thread"]), Value("auto"),
        "The method that makes a group of appends durable. parallel: concurrent writes, then an \
         fdatasync. linked: another name of parallel. dsync: synchronous writes. thread: plain \
         system calls on a thread. auto: the method that `quorate format` measured as best on this \
         disk and stored in the file `flush-method`. Without that file, the node begins with \
         parallel and compares the methods on its own writes.";
    UNFLUSHED_BYTES_MAX = "log.unflushed.max.bytes", bytes(MIB, 1024 * MIB), Value("16777216"),
        "The amount of appended data without an fsync above which a leader reads no further \
         client requests. Higher values use more memory and make commits wait longer under \
         overload. It must not be below `log.group.max.bytes`.";
    LOG_BYTES_MAX = "log.max.bytes", bytes(-1, i64::MAX), Value("-1"),
        "The log size at which a leader starts to refuse appends of clients, with \
         POLICY_VIOLATION. At 90 % of it, the node raises an alarm. Replication and the leader's \
         own records continue. The size includes the batches and the newest snapshot. A segment \
         holds at most an eighth of this size. -1 means no limit.";
    CATCH_UP_BYTES = "fetch.catch.up.bytes.per.s", bytes(MIB, 1024 * 1024 * MIB),
        Value("33554432"),
        "The amount of data per second that a leader reads from disk for lagging replicas while \
         clients append, for all replicas together. The leader adds twice the amount that clients \
         append. Higher values let replicas catch up sooner and slow down commits. The limit does \
         not apply while no client appends. If the reads delay its own writes, the leader reads \
         less, but at least twice the amount that clients append. In `quorate-etcd`, and in an \
         embedded node from `Config::new` or `Config::join`, a fast disk raises the default.";
    TAIL_BYTES = "log.tail.bytes", bytes(MIB, 16 * 1024 * MIB), Value("33554432"),
        "The newest part of the log, kept in memory for followers and consumers. Higher values \
         let them lag further before the leader reads from disk. It must not be below \
         `log.unflushed.max.bytes`.";
    DECOMPRESSED_BYTES_MAX = "produce.decompressed.max.bytes", bytes(MIB, 1024 * MIB),
        Value("67108864"),
        "The largest decompressed size of a batch. The node checks every record before it appends \
         a batch, and refuses a larger one with MESSAGE_TOO_LARGE. Higher values let a single \
         batch occupy the checking thread for longer.";
    RECORDS = "records", Kind::OneOf(&["any", "kraft"]), Value("any"),
        "The records that clients may append. any: everything that Kafka's clients can read. \
         kraft: only what Kafka's raft nodes can read too, for a quorum that has such nodes now \
         or later. With kraft, the node refuses records that have a key or headers or lack a \
         value (INVALID_RECORD). It stores batches uncompressed and gives all their records the \
         first one's timestamp. Set the same value on all nodes.";
    PRODUCER_IDS_MAX = "producer.ids.max", count(16, 16_777_216), Value("65536"),
        "The number of idempotent producers that the node remembers, at about 200 bytes each. \
         Above it, the node forgets the producer that wrote least recently. A batch that this \
         producer retries is then appended twice, unless it comes from the Rust client. \
         A snapshot holds only the 65,536 producers that \
         wrote last, so a node that starts from one forgets the others. Commits wait while the \
         node copies the producers for a recovery point, so millions of them cause pauses. Set \
         the same value on all nodes.";
    PRODUCER_ID_EXPIRATION = "producer.id.expiration.ms", ms(1), Value("86400000"),
        "The idle time after which the leader forgets an idempotent producer, by its own clock. \
         The producer may then continue at any sequence number.";
    IO_ENGINE = "io.engine", Kind::OneOf(&["auto", "uring", "threads"]), Value("auto"),
        "The mechanism for reads, writes and fsyncs. uring: io_uring; the node does not start \
         without it. threads: epoll and plain system calls on threads, which are slower and \
         equally durable. auto: io_uring if possible, else threads with a warning. Containers \
         often forbid io_uring or limit locked memory.";
    IO_URING_WITHOUT = "io.uring.without",
        Kind::OneOf(&["nothing", "defer-taskrun", "registered-file", "registered-buffers"]),
        Value("nothing"),
        "An io_uring feature that the node must not use, as a workaround for a kernel bug. Each \
         feature only affects speed.";
    CORES = "quorate.cores", Kind::OneOf(&["auto", "fused", "split"]), Value("auto"),
        "Whether the raft loop and the log writer share one thread (fused) or have one each \
         (split). auto means split on machines with at least four CPUs. On few CPUs, the wake-ups \
         between the two threads slow down each commit.";
    WAIT = "quorate.wait", Kind::OneOf(&["auto", "block", "adaptive"]), Value("auto"),
        "The way in which a loop waits for work. block: it sleeps in the kernel at once. \
         adaptive: it polls for up to 30 us first, which saves wake-ups and takes more CPU time. \
         auto: adaptive if the loops are split and there are at least four CPUs, else block.";
    PIN_CPUS = "quorate.pin.cpus",
        Kind::Text("CPU numbers, separated by commas, none twice, or auto"),
        Derived("no pinning"),
        "The CPUs for the raft loop, the log writer and the client loops, in this order. The \
         second CPU is unused if the log writer shares the raft loop's thread (`quorate.cores`). \
         Further loops are not pinned. All other threads keep off the CPUs of pinned loops, if \
         the process has another one. auto: each loop gets a physical core of its own, on one NUMA \
         node among the CPUs that the process may use, and one core stays free.";
    CLIENT_LOOPS = "quorate.client.loops", count(0, 64), Value("0"),
        "The number of threads that serve client connections. With 0, the raft loop serves them. \
         With more threads, the raft loop no longer decodes requests and encodes responses of \
         clients.";
    FRAME_BYTES_MAX = "quorate.frame.max.bytes", bytes(65536, 128 * MIB), Value("9437184"),
        "The largest request. The default fits the largest batch, 8 MiB. A larger Produce \
         gets MESSAGE_TOO_LARGE. Above 100 MiB, the node closes the connection.";
    CONNECTIONS_MAX = "quorate.connections.max", count(1, 1_000_000),
        Derived("from 4000 to 65536, depending on the limit of open files"),
        "The number of client connections at a time. The node closes further ones, except for up \
         to 32 of the `quorate` command. If the limit of open files is too low for this number, \
         the node logs a warning and serves fewer.";
    IN_FLIGHT_BYTES_MAX = "quorate.in.flight.max.bytes",
        bytes(65536, 64 * 1024 * MIB),
        Value("67108864"),
        "The memory for client requests that are arriving or have no response yet, without the \
         first 64 KiB of each connection. When it is full, the node reads no further from \
         connections that need more. While some wait, it closes clients whose large request makes \
         no progress for 5 s or takes more than 30 s to arrive. All client loops share it. The \
         pending calls of an embedded node get the same amount again. It must not be below \
         `quorate.frame.max.bytes`.";
    ANSWERS_BYTES_MAX = "quorate.answers.max.bytes",
        bytes(MIB, 64 * 1024 * MIB),
        Value("134217728"),
        "The memory for responses that clients have not read yet, for all connections together. \
         When it is full, clients with unread responses wait, and others get at most 64 KiB of \
         records at a time. At one and a half times this size, all wait, and the node closes \
         clients that have not read for 5 s. Controller listeners have the same amount for \
         themselves.";
    CONNECTION_IDLE = "quorate.connection.idle.ms", ms(1000), Value("600000"),
        "The idle time after which the node closes a connection. The same limit applies to a \
         client that does not read a response. A request must arrive within 30 s, or within this \
         time if that is shorter. Each 16 KiB that have arrived add one second.";
    ADMIN_LISTENER = "admin.listener",
        Kind::Text("host:port, or none"),
        Value("127.0.0.1:9644"),
        "The address of the HTTP listener for monitoring: `/livez`, `/readyz`, `/metrics` and a \
         status page at `/`. Anybody who can reach it can read everything there, but cannot \
         change anything. Port 0 takes a free port and logs it. An empty host means all \
         interfaces. none turns the listener off.";
    COMMIT_SLOW = "commit.slow.ms", ms(0), Value("1000"),
        "The node logs a commit that takes longer than this, with the stage that took longest. \
         The time runs from the receipt of the request to the response. It logs at most one per \
         second. 0 turns this off.";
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
pub(crate) fn misspelt(name: &str) -> Option<&'static str> {
    let (near, name) = (nearest(name), name.to_lowercase());
    let is_typo = strsim::levenshtein(&name.replace(['_', '-'], "."), near) <= 3;
    (is_typo || near.ends_with(&format!(".{name}"))).then_some(near)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn a_misspelt_key_finds_its_neighbour() {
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
    fn no_name_stands_for_two_keys() {
        let mut names = BTreeSet::new();
        for key in ALL {
            for name in std::iter::once(&key.name).chain(key.aliases) {
                assert!(names.insert(name), "{name} twice");
            }
        }
    }

    #[test]
    fn every_default_is_allowed() {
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
