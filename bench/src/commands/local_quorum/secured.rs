//! The `secured` benchmark, which alternates the same workload between a plaintext and a TLS
//! listener of one quorum.

use crate::clients::leader::Leader;
use crate::clients::{TOPIC, load, reader};
use crate::measure::latency::median;
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::quorate::{Quorum, QuorumArguments, Setup};
use quorate_client as client;
use quorate_client::{Client, ClientError, ClientOptions};
use quorate_format::batches;
use quorate_raft::Offset;
use quorate_security::ClientSecurity;
use quorate_wire::ListenerKind;
use serde::Serialize;
use std::time::Instant;

/// The number of commits in flight when measuring throughput.
const CLIENTS: usize = 256;

/// The number of bytes appended before read throughput is measured.
const FILL_BYTES: u64 = 256_000_000;
const FETCH_BYTES: i32 = 1 << 20;

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of blocks over each listener
    #[arg(long, default_value_t = 9)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    #[command(flatten)]
    home: QuorumArguments,
    /// Print one JSON array
    #[arg(long)]
    json: bool,
}

#[derive(Serialize)]
struct Row {
    what: &'static str,
    /// The median result on the plaintext listener.
    plain: f64,
    encrypted: f64,
    /// The median ratio of the TLS result to the plaintext result.
    ratio: f64,
    /// The median ratio between consecutive plaintext rounds, which shows the noise.
    control: Option<f64>,
}

/// The connection details of one of the leader's listeners.
struct Listener {
    leader: Leader,
    server: (String, u16),
}

impl Listener {
    fn new(leader: Leader) -> Outcome<Self> {
        let (host, port) = leader.address.rsplit_once(':').ok_or("no port")?;
        let server = (host.to_owned(), port.parse()?);
        Ok(Self { leader, server })
    }

    fn plan(clients: usize, seconds: f64) -> Plan {
        Plan::closed(clients, seconds)
    }

    fn latency_us(&self, seconds: f64) -> Outcome<f64> {
        let latencies = load::run(&self.leader, &Self::plan(1, seconds))?;
        Ok(latencies.quantile_us(0.5))
    }

    fn commits_per_s(&self, seconds: f64) -> Outcome<f64> {
        let latencies = load::run(&self.leader, &Self::plan(CLIENTS, seconds))?;
        Ok(latencies.count() as f64 / seconds)
    }

    fn read_mb_per_s(&self, seconds: f64) -> Outcome<f64> {
        let security = self.leader.security.clone();
        Ok(client::run(read(&self.server, security, seconds))??)
    }
}

/// Reads the log repeatedly for `seconds`, and returns the throughput in MB/s.
async fn read(
    server: &(String, u16),
    security: ClientSecurity,
    seconds: f64,
) -> Result<f64, ClientError> {
    let servers = std::slice::from_ref(server);
    let (kind, options) = (ListenerKind::Client, ClientOptions::default());
    let client = Client::builder(servers, kind)
        .options(options)
        .security(security)
        .connect();
    let mut client = client.await?;
    let start = Instant::now();
    let (mut next, mut bytes) = (Offset(0), 0);
    while start.elapsed().as_secs_f64() < seconds {
        let fetched = client.fetch(next, 0, FETCH_BYTES).await?;
        bytes += fetched.records.len();
        let last = batches(&fetched.records).map_while(Result::ok).last();
        next = last.map_or(Offset(0), |(header, _)| header.end_offset());
    }
    Ok(bytes as f64 / 1e6 / start.elapsed().as_secs_f64())
}

type Measure = fn(&Listener, f64) -> Outcome<f64>;

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let quorum = Quorum::start(&Setup {
        is_encrypted: true,
        ..arguments.home.setup()
    })?;
    quorum.wait_until_quiet()?;
    let measures: [(&str, Measure); 3] = [
        ("p50 of one client, in us", Listener::latency_us),
        ("commits per second, 256 in flight", Listener::commits_per_s),
        (
            "MB per second that one client reads",
            Listener::read_mb_per_s,
        ),
    ];
    let mut rows = Vec::new();
    for (what, measure) in measures {
        if what.starts_with("MB") {
            reader::fill(&quorum.servers(), TOPIC, FILL_BYTES, 16)?;
        }
        let leading = quorum.wait_until_quiet()?;
        let (addresses, security) = quorum.encrypted()?;
        let plain = Listener::new(quorum.leader()?)?;
        let encrypted = Listener::new(Leader {
            address: addresses[usize::try_from(leading - 1)?].clone(),
            security,
            ..quorum.leader()?
        })?;
        let mut all = [Vec::new(), Vec::new(), Vec::new()];
        for _ in 0..arguments.rounds {
            let before = measure(&plain, arguments.seconds)?;
            let after = measure(&encrypted, arguments.seconds)?;
            for (kept, figure) in all.iter_mut().zip([before, after, after / before]) {
                kept.push(figure);
            }
        }
        let control = median(all[0].windows(2).map(|two| two[1] / two[0]).collect());
        let [plain, encrypted, ratio] = all.map(|figures| median(figures).unwrap_or_default());
        output::print_line(
            arguments.json,
            format!("{what}: plain {plain:.0}, encrypted {encrypted:.0}, ratio {ratio:.2}"),
        );
        rows.push(Row {
            what,
            plain,
            encrypted,
            ratio,
            control,
        });
    }
    output::finish(arguments.json, &rows)
}
