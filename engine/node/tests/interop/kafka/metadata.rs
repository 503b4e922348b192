//! Tests a Quorate observer that replicates the metadata log of a Kafka cluster and displays it.

use crate::common::{
    CommandResult, FailureDetection, TestResult, WAIT_TIMEOUT, cluster, fixed_voter, quorate, run,
    s, scratch_dir, wait_for, wait_within,
};
use crate::interop::toolchain::{Ready, Toolchain, with};
use quorate_testbed::{Cluster, Voters};
use std::fs;
use std::process::Stdio;

const CLUSTER_ID: &str = "4L6g3nShT-eMCtK--X86sw";
const OBSERVER: i32 = 2;

/// A Kafka node that is both a broker and a controller.
pub struct Kafka {
    ready: Ready,
    cluster: Cluster,
    /// The `HOST:PORT` address of the broker listener.
    pub broker: String,
    /// The `HOST:PORT` address of the controller listener.
    pub controller: String,
}

impl Kafka {
    /// Formats a directory and starts Kafka on it, without waiting until it serves.
    pub fn start(broker_port: u16, controller_port: u16) -> Self {
        Self::start_as(broker_port, controller_port, false, "")
    }

    /// Starts Kafka like [`Self::start`], with a dynamic voter set.
    pub fn start_with_voters_in_log(broker_port: u16, controller_port: u16) -> Self {
        Self::start_as(broker_port, controller_port, true, "")
    }

    /// Starts Kafka like [`Self::start`], with additional settings, one per line.
    pub fn start_with(broker_port: u16, controller_port: u16, settings: &str) -> Self {
        Self::start_as(broker_port, controller_port, false, settings)
    }

    fn start_as(broker_port: u16, controller_port: u16, can_change: bool, settings: &str) -> Self {
        let ready = Toolchain::Kafka.prepare();
        let mut cluster = cluster().expect("a cluster");
        let broker = address(broker_port);
        let controller = address(controller_port);
        let config = cluster.directory().join("kafka.properties");
        let voters = if can_change {
            format!("controller.quorum.bootstrap.servers={controller}")
        } else {
            format!("controller.quorum.voters=1@{controller}")
        };
        let text = format!(
            "process.roles=broker,controller\nnode.id=1\n{voters}\n\
             listeners=PLAINTEXT://{broker},CONTROLLER://{controller}\n\
             controller.listener.names=CONTROLLER\nlog.dirs={}\n\
             offsets.topic.replication.factor=1\n{settings}",
            cluster.directory().join("data").display()
        );
        fs::write(&config, text).expect("a configuration");
        let format = ready.command("kafka.tools.StorageTool");
        let format = with(format, &["format", "-t", CLUSTER_ID, "-c"]);
        let mut format = with(format, &[&config]);
        if can_change {
            format.arg("--standalone");
        }
        run(format, "", WAIT_TIMEOUT).expect_success();
        let mut command = with(ready.command("kafka.Kafka"), &[&config]);
        command.stdin(Stdio::null()).stdout(Stdio::null());
        cluster.spawn(1, &mut command).expect("a Kafka node");
        Self {
            ready,
            cluster,
            broker,
            controller,
        }
    }

    /// Runs one of Kafka's tools.
    pub fn tool(&self, class: &str, arguments: &[&str]) -> CommandResult {
        run(with(self.ready.command(class), arguments), "", WAIT_TIMEOUT)
    }
}

/// Configures node 2 as an observer of voter 1, on whose ports the caller then starts Kafka.
pub fn kafka_with_observer() -> TestResult<Voters> {
    let nodes = fixed_voter().observers(1).cluster_id(CLUSTER_ID);
    Ok(nodes.failure_detection(FailureDetection::Fixed).format()?)
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

#[test]
fn an_observer_of_kafkas_controller_shows_the_clusters_metadata() -> TestResult {
    let mut nodes = kafka_with_observer()?;
    let kafka = Kafka::start(nodes.port(1), nodes.port(1) + 100);
    nodes.start(OBSERVER)?;

    let topic = [
        "--create",
        "--topic",
        "orders",
        "--partitions",
        "2",
        "--config",
        "retention.ms=1234567",
        "--bootstrap-server",
        &kafka.broker,
    ];
    let created = kafka.tool("org.apache.kafka.tools.TopicCommand", &topic);
    created.expect_success();

    // Consumers read from the observer, because Kafka's controller does not serve consumers.
    let client = nodes.address(OBSERVER);
    let tail = [
        "tail",
        "--from",
        "0",
        "--cluster-metadata",
        "--bootstrap-server",
        &client,
    ];
    let expected = [
        "FEATURE_LEVEL_RECORD {\"name\":\"metadata.version\",",
        "REGISTER_BROKER_RECORD {\"brokerId\":1,",
        "TOPIC_RECORD {\"name\":\"orders\",",
        "PARTITION_RECORD {\"partitionId\":1,",
        "\"name\":\"retention.ms\",\"value\":\"1234567\"}",
    ];
    let shows_all = |text: &str| expected.iter().all(|record| text.contains(record));
    let told = wait_for("the observer shows the new topic", || {
        let finished = quorate(&tail, "", WAIT_TIMEOUT);
        (finished.status.success() && shows_all(&finished.stdout)).then_some(finished.stdout)
    });
    println!("{} records of metadata", told.lines().count());

    // Kafka must list the node as an ordinary observer.
    let describe = [
        "--bootstrap-controller",
        &kafka.controller,
        "describe",
        "--replication",
    ];
    let class = "org.apache.kafka.tools.MetadataQuorumCommand";
    let described = kafka.tool(class, &describe).expect_success();
    let ours = described
        .lines()
        .find(|line| line.starts_with(&OBSERVER.to_string()));
    assert!(
        ours.is_some_and(|line| line.contains("Observer")),
        "{described}"
    );

    // Kafka must be able to read the observer's checkpoint as a metadata snapshot.
    let to = nodes.data_dir(1);
    let to = to.to_string_lossy();
    let checkpoint = ["checkpoint", "--bootstrap-server", &client, "--to", &to];
    let checkpoint = quorate(&checkpoint, "", WAIT_TIMEOUT).expect_success();
    let decoder = ["--cluster-metadata-decoder", "--files", checkpoint.trim()];
    let decoded = kafka.tool("org.apache.kafka.tools.DumpLogSegments", &decoder);
    let decoded = decoded.expect_success();
    for part in ["SnapshotHeader", "TOPIC_RECORD", "orders", "SnapshotFooter"] {
        assert!(decoded.contains(part), "no {part} in {decoded}");
    }

    nodes.stop(OBSERVER)?;
    let dir = nodes.log_dir(OBSERVER);
    let dump = ["log", "dump", "--cluster-metadata", &dir.to_string_lossy()];
    let dumped = quorate(&dump, "", WAIT_TIMEOUT).expect_success();
    assert!(shows_all(&dumped), "{dumped}");
    Ok(())
}

/// Takes over a minute, because Kafka checks for removable metadata only once a minute.
#[test]
fn observer_catches_up_from_the_snapshot_of_a_kafka_cluster_with_a_trimmed_log() -> TestResult {
    let mut nodes = kafka_with_observer()?;
    let settings = "metadata.log.max.record.bytes.between.snapshots=200\n\
                    metadata.max.retention.ms=1000\n";
    let kafka = Kafka::start_with(nodes.port(1), nodes.port(1) + 100, settings);
    let create = |name: &str| {
        let arguments = [
            "--create",
            "--topic",
            name,
            "--bootstrap-server",
            &*kafka.broker,
        ];
        let class = "org.apache.kafka.tools.TopicCommand";
        kafka.tool(class, &arguments).expect_success();
    };
    for number in 0..3 {
        create(&format!("early-{number}"));
    }
    let data = kafka.cluster.directory().join("data/__cluster_metadata-0");
    let is_shortened = || {
        let names = fs::read_dir(&data).ok()?.flatten();
        let names = names.map(|file| file.file_name().to_string_lossy().into_owned());
        let snapshots: Vec<String> = names.filter(|name| name.ends_with(".checkpoint")).collect();
        let is_first = |name: &String| name.starts_with("00000000000000000000-");
        (!snapshots.is_empty() && !snapshots.iter().any(is_first)).then_some(())
    };
    wait_within("Kafka to remove old metadata", s(150), is_shortened);

    nodes.start(OBSERVER)?;
    let dir = nodes.log_dir(OBSERVER);
    let snapshots = || {
        let files = fs::read_dir(&dir).expect("a log").flatten();
        let paths = files.map(|file| file.path());
        let mut paths: Vec<_> = paths
            .filter(|path| path.extension().is_some_and(|kind| kind == "checkpoint"))
            .collect();
        paths.sort();
        paths
    };
    let dump = |path: &std::path::Path| {
        let arguments = [
            "log",
            "dump",
            "--cluster-metadata",
            &*path.to_string_lossy(),
        ];
        quorate(&arguments, "", WAIT_TIMEOUT).stdout
    };
    // The observer may replace its snapshot at any time.
    let copies = scratch_dir();
    let loaded = wait_for("the observer to load a snapshot", || {
        let newest = snapshots().pop()?;
        let copy = copies.path().join(newest.file_name()?);
        fs::copy(newest, &copy).ok().map(|_| copy)
    });
    let text = dump(&loaded);
    for number in 0..3 {
        let topic = format!("TOPIC_RECORD {{\"name\":\"early-{number}\"");
        assert!(text.contains(&topic), "{text}");
    }
    let inspect = ["snapshot", "inspect", &*loaded.to_string_lossy()];
    quorate(&inspect, "", WAIT_TIMEOUT).expect_success();

    // The observer must keep replicating, from the log or from newer snapshots.
    create("late");
    let client = nodes.address(OBSERVER);
    let tail = ["tail", "--cluster-metadata", "--bootstrap-server", &*client];
    wait_for("the new topic", || {
        let shown = quorate(&tail, "", WAIT_TIMEOUT).stdout;
        let in_snapshot = snapshots()
            .last()
            .is_some_and(|path| dump(path).contains("\"late\""));
        (shown.contains("\"late\"") || in_snapshot).then_some(())
    });
    nodes.restart(OBSERVER)?;
    wait_for("the observer to follow again", || {
        let shown = quorate(&["tail", "--bootstrap-server", &client], "", WAIT_TIMEOUT);
        shown.status.success().then_some(())
    });
    Ok(())
}
