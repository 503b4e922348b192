//! The command line of `quorate-bench kubernetes`.

use super::model::Model;
use crate::systems::disks::VolumeArguments;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::value_parser;
use std::path::PathBuf;

/// The tuning flags passed to etcd, each with the justification shown in the report.
pub(crate) const ETCD_SETTINGS: [(&str, &str); 6] = [
    (
        "--heartbeat-interval=100",
        "the default, which etcd's tuning guide recommends for a local network",
    ),
    (
        "--election-timeout=500",
        "half of the default, and the least that etcd accepts with this heartbeat",
    ),
    (
        "--snapshot-count=10000",
        "the default; the guide lowers it only to save memory and disk space",
    ),
    (
        "--backend-bbolt-freelist-type=map",
        "the default, and the faster type for large files",
    ),
    ("--backend-batch-interval=100ms", "the default"),
    ("--backend-batch-limit=10000", "the default"),
];

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum System {
    QuorateEtcd,
    Etcd,
}

impl System {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::QuorateEtcd => "quorate-etcd",
            Self::Etcd => "etcd",
        }
    }
}

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Nodes of the Kubernetes cluster. Several rising numbers search for the largest one with a
    /// p99 of writes under 100 ms, in one steady phase each
    #[arg(long, required = true, value_delimiter = ',')]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub(crate) nodes: Vec<u32>,
    /// Least duration of each phase. Compact runs in every second phase
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    pub(crate) phase_seconds: u16,
    /// Replace the phases with a steady load of this duration and five Compacts. The run goes on
    /// for up to twice as long again, until it has seen a whole snapshot cycle of its own members
    #[arg(long, value_parser = value_parser!(u16).range(1..), conflicts_with = "phase_seconds")]
    pub(crate) hold_seconds: Option<u16>,
    /// Fail after this time, and print the figures so far
    #[arg(long, default_value_t = 3600)]
    pub(crate) limit_seconds: u32,
    /// Write the course of the run to NAME.csv and NAME.svg
    #[arg(long, default_value = "kubernetes", value_name = "NAME")]
    pub(crate) out: String,
    /// Print one JSON array
    #[arg(long)]
    pub(crate) json: bool,
    #[command(flatten, next_help_heading = "A running store")]
    pub(crate) existing: EndpointArguments,
    #[command(flatten, next_help_heading = "The model")]
    pub(crate) model: Model,
    #[command(flatten, next_help_heading = "Members that the command starts")]
    pub(crate) cluster: ClusterArguments,
}

#[derive(clap::Args)]
pub(crate) struct EndpointArguments {
    /// Client URLs of a running store. The run compacts the history of ALL its keys
    #[arg(long, value_delimiter = ',', value_name = "URL,..")]
    #[arg(conflicts_with_all = ["system", "program", "members", "on_volumes", "member_flag"])]
    pub(crate) endpoints: Vec<String>,
    /// The run writes below this prefix, and refuses a store that has keys there
    #[arg(long, default_value = "/registry/")]
    pub(crate) prefix: String,
    /// CA of the endpoints
    #[arg(long, value_name = "FILE", requires = "endpoints")]
    pub(crate) cacert: Option<String>,
    /// Client certificate
    #[arg(long, value_name = "FILE", requires_all = ["endpoints", "key"])]
    pub(crate) cert: Option<String>,
    /// Key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub(crate) key: Option<String>,
}

/// Makes `flag` require `--on-volumes` if it configures the volumes, because it would otherwise
/// have no effect.
fn require_on_volumes(flag: clap::Arg) -> clap::Arg {
    match flag.get_id().as_str() {
        "round_trip_us" | "volume" | "request_us" | "flush_us" | "requests_per_s" | "mb_per_s" => {
            flag.requires("on_volumes")
        }
        _ => flag,
    }
}

#[derive(clap::Args)]
#[command(mut_args(require_on_volumes))]
pub(crate) struct ClusterArguments {
    /// The server to start
    #[arg(long, default_value = "quorate-etcd")]
    pub(crate) system: System,
    /// Its program. Default: `quorate-etcd` beside this program, or `etcd` in --peers-dir
    #[arg(long, value_name = "PATH")]
    pub(crate) program: Option<PathBuf>,
    /// Number of members
    #[arg(long, default_value = "3")]
    #[arg(value_parser = PossibleValuesParser::new(["1", "3"]).try_map(|text| text.parse::<u16>()))]
    pub(crate) members: u16,
    /// Additional flag for each member. Can be repeated
    #[arg(long, value_name = "FLAG", allow_hyphen_values = true)]
    pub(crate) member_flag: Vec<String>,
    /// Directory in which `bench/peers/get` stored the other systems
    #[arg(long, default_value = "target/peers")]
    pub(crate) peers_dir: PathBuf,
    /// Where the members keep their data; must be on the disk that is meant
    #[arg(long, default_value = ".")]
    pub(crate) dir: PathBuf,
    /// Give each member a volume of its own, and delay the messages between the members
    #[arg(long)]
    pub(crate) on_volumes: bool,
    /// With --on-volumes: time that a relay adds between two members, there and back
    #[arg(long, default_value_t = 1000, value_name = "MICROSECONDS")]
    pub(crate) round_trip_us: u64,
    #[command(flatten)]
    pub(crate) volumes: VolumeArguments,
}
