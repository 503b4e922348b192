//! Runs Kafka Connect in standalone mode, with the connectors in `Numbers.java`.

use crate::common::{TOPIC, TestResult, fault_voters, scratch_dir};
use crate::interop::group::wait_for_commit;
use crate::interop::program::Program;
use crate::interop::toolchain::Toolchain;
use std::collections::HashSet;
use std::fs;

/// The number of records that the sink reads before the kill, and of offsets that it commits after
/// it.
const RECORDS: usize = 200;

#[test]
fn a_sink_gets_every_record_of_a_source_while_the_leader_is_killed() -> TestResult {
    let kafka = Toolchain::Kafka.prepare();
    let dir = scratch_dir();
    let plugin = dir.path().join("plugins/numbers");
    let services = plugin.join("META-INF/services");
    fs::create_dir_all(&services)?;
    kafka.compile("Numbers.java", &plugin);
    let mut voters = fault_voters(3).start()?;
    let worker = format!(
        "bootstrap.servers={}\nlisteners=http://127.0.0.1:{}\n\
         plugin.path=plugins\nplugin.discovery=service_load\n\
         key.converter=org.apache.kafka.connect.json.JsonConverter\n\
         value.converter=org.apache.kafka.connect.json.JsonConverter\n\
         offset.storage.file.filename=offsets\noffset.flush.interval.ms=500\n",
        voters.bootstrap(),
        voters.free_port(1)
    );
    fs::write(dir.path().join("worker"), worker)?;
    for (name, class, key) in [("source", "Source", "topic"), ("sink", "Sink", "topics")] {
        let service = format!("org.apache.kafka.connect.{name}.{class}Connector");
        fs::write(services.join(service), format!("Numbers${class}\n"))?;
        let settings = format!("name={name}\nconnector.class=Numbers${class}\n{key}={TOPIC}\n");
        fs::write(dir.path().join(name), settings)?;
    }
    let mut command = kafka.command("org.apache.kafka.connect.cli.ConnectStandalone");
    command.current_dir(dir.path());
    let mut connect = Program::start(command, &["worker", "source", "sink"]);
    connect.wait_for_lines(RECORDS);

    let old = voters.leader()?;
    voters.kill(old.leader_id)?;
    let new = voters.leader_after(old.leader_epoch)?;
    let end = new.high_watermark.max(old.high_watermark).0 + RECORDS as i64;
    wait_for_commit(&voters, "connect-sink", end);
    let (mut printed, _) = connect.stop();
    let mut seen = HashSet::new();
    printed.retain(|line| seen.insert(line.clone()));
    assert!(printed.len() > RECORDS, "{printed:?}");
    for (number, line) in printed.iter().enumerate() {
        assert_eq!(*line, number.to_string());
    }
    Ok(())
}
