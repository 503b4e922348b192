//! The `secured` benchmark, which alternates the same workload between an open quorum and one with
//! a secret, where the writer is a user whom ACLs confine to key prefixes.

use crate::clients::leader::{self, Leader};
use crate::clients::{TOPIC, load, reader};
use crate::commands::CommonArguments;
use crate::measure::statistics::{median, ratios};
use crate::measure::sweep::{RunOrder, run_interleaved};
use crate::measure::table::nan_if_null;
use crate::measure::tasks::block_on;
use crate::measure::{Outcome, Plan, output};
use crate::systems::Cluster;
use crate::systems::processes::capture_stdout;
use crate::systems::quorate::{Quorum, Setup};
use crate::systems::scratch::scratch_dir;
use quorate_client::ClientBuilder;
use quorate_security::{ClientSecurity, SecretFile};
use serde::{Deserialize, Serialize};
use std::cell::LazyCell;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// The number of commits in flight when measuring throughput.
const CLIENTS: usize = 1024;

/// The number of key prefixes that the writer may use.
const PREFIXES: usize = 1000;

/// The key of all records. It has one of those prefixes.
const KEY: &[u8] = b"team-500/key";

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Number of blocks on each quorum
    #[arg(long, default_value_t = 9)]
    rounds: usize,
    /// Duration of one block
    #[arg(long, default_value_t = 2.0)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Row {
    pub(crate) what: String,
    /// The median result on the open quorum.
    pub(crate) plain: f64,
    pub(crate) encrypted: f64,
    /// The median ratio of the secured result to the open result.
    #[serde(deserialize_with = "nan_if_null")]
    pub(crate) ratio: f64,
    /// The median ratio between consecutive rounds on the open quorum, which shows the noise.
    pub(crate) control: Option<f64>,
}

fn with_key(plan: Plan) -> Plan {
    Plan {
        key: Some(KEY),
        ..plan
    }
}

fn latency_us(leader: &Leader, seconds: f64) -> Outcome<f64> {
    Ok(load::run(leader, &with_key(Plan::one_client(seconds)))?.quantile_us(0.5))
}

fn commits_per_s(leader: &Leader, seconds: f64) -> Outcome<f64> {
    Ok(load::run(leader, &with_key(Plan::closed_loop(CLIENTS, seconds)))?.count() as f64 / seconds)
}

fn read_mb_per_s(leader: &Leader, seconds: f64) -> Outcome<f64> {
    let client = ClientBuilder::new(leader.address.clone()).security(leader.security.clone());
    // The time begins with the first Fetch, so that it excludes the TLS handshake.
    let start = LazyCell::new(Instant::now);
    let has_time_left = || start.elapsed().as_secs_f64() < seconds;
    Ok(block_on(reader::read_log_repeatedly(
        client,
        f64::INFINITY,
        &has_time_left,
    ))? / 1e6)
}

type MeasureFn = fn(&Leader, f64) -> Outcome<f64>;

/// Adds a user who may read the log and write under [`PREFIXES`] prefixes, and returns its login.
fn add_confined_user(quorum: &Quorum, secret: &Path, dir: &Path) -> Outcome<ClientSecurity> {
    let administer = |words: &[&str], more: Vec<String>| {
        let mut command = Command::new(quorum.program());
        command.args(words).args(more);
        command.args(["--bootstrap-server", &quorum.servers().join(",")]);
        capture_stdout(command.arg("--secret").arg(secret))
    };
    administer(
        &["user", "add", "writer", "--save", &dir.to_string_lossy()],
        Vec::new(),
    )?;
    let rules = (0..PREFIXES).map(|team| format!("allow WRITE keys:team-{team}/ * User:writer"));
    administer(
        &["acl", "add", "allow READ topic * User:writer"],
        rules.collect(),
    )?;
    Ok(ClientSecurity::from_file(&dir.join("client.properties"))?)
}

pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let setup = arguments.common.setup().like_production();
    let dir = scratch_dir(&setup.site.base_dir)?;
    let secret = std::path::absolute(dir.path().join("secret"))?;
    fs::write(&secret, SecretFile::generate().to_text())?;
    let open = Quorum::start(setup.clone())?;
    let secured = Quorum::start(Setup {
        secret_file: Some(secret.clone()),
        ..setup
    })?;
    let login = add_confined_user(&secured, &secret, dir.path())?;
    let measures: [(&str, MeasureFn); 3] = [
        ("p50 of one client, in us", latency_us),
        ("commits per second, 1,024 in flight", commits_per_s),
        ("MB per second that one client reads", read_mb_per_s),
    ];
    let mut rows = Vec::new();
    for (what, measure) in measures {
        let leaders = [
            open.leader()?,
            leader::find_with_security(&secured.servers(), TOPIC, &login)?,
        ];
        // New voters choose their flush method during their first commits.
        for leader in &leaders {
            measure(leader, arguments.seconds * 3.0)?;
        }
        let results = run_interleaved(&leaders, arguments.rounds, RunOrder::Fixed, |leader| {
            measure(leader, arguments.seconds)
        })?;
        let control = median(results[0].windows(2).map(|two| two[1] / two[0]).collect());
        let plain = median(results[0].clone()).unwrap_or_default();
        let encrypted = median(results[1].clone()).unwrap_or_default();
        let ratio = median(ratios(&results[1], &results[0])).unwrap_or_default();
        output::print_line(
            arguments.common.json,
            format!("{what}: open {plain:.0}, secured {encrypted:.0}, ratio {ratio:.2}"),
        );
        rows.push(Row {
            what: what.to_owned(),
            plain,
            encrypted,
            ratio,
            control,
        });
    }
    output::print_json(arguments.common.json, &rows)
}
