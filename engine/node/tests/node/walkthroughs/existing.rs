//! Runs the procedures of docs/existing-installations.md, which use `format` and `server`.

use super::*;

const FROM_FILES: &str = "Set up a quorum from files";
const RESTORE: &str = "Restore a backup with `quorate format`";
const APPEND: &str = "seq 100 | quorate append --bootstrap-server one.example:9092";

/// The documented command that starts a formatted node.
const SERVE: &str = "quorate server --config /etc/quorate/server.properties\n";

/// Writes the `server.properties` of a machine.
pub(super) fn configure(machine: &Machine, config: &str) {
    let mut text = format!("{config}\nadmin.listener=127.0.0.1:9644\n");
    if needs_file_system_override(&machine.dir) {
        text += "log.dirs.any.file.system=true\n";
    }
    machine.write("etc/server.properties", &text);
}

#[test]
fn quorum_from_config_files_survives_losing_its_first_voter_and_is_restored() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    let [config, begin, join, describe, reassign] = steps(EXISTING, FROM_FILES);
    for voter in &voters {
        configure(voter, &config);
    }
    voters[0].run(&begin);
    run_on_all(&mut voters[1..], &join);
    workstation.wait_for_observers(&describe, &[2, 3]);
    workstation.reassign(&reassign, "1,2,3");
    workstation.run(APPEND);
    let first = workstation.localize("one.example:9092");
    let before = read_all(&first);
    assert_eq!(before.len(), 100);
    save_backup(&mut workstation, &voters);

    voters[0].lose_disk();
    let others = "--bootstrap-server two.example:9092,three.example:9092";
    workstation.run(&format!("echo hello | quorate append {others}"));
    let read = workstation.run(&format!("quorate tail {others}"));
    assert!(read.contains("hello"), "{read}");

    let [_, restore] = steps(EXISTING, RESTORE);
    voters[1..].iter_mut().for_each(Machine::lose_disk);
    voters[0].run(&restore);
    voters[0].run(SERVE);
    voters[0].run_until_done(&describe);
    assert_eq!(read_all(&first), before);
    Ok(())
}

#[test]
fn documented_static_voter_restore_upgrade_and_recovery_steps_work() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    let [config, _, _, describe, _] = steps(EXISTING, FROM_FILES);
    let [list, new_id, begin] = steps(EXISTING, "Set up static voters");
    let [upgrade, servers] = steps(EXISTING, "Move static voters into the log");
    assert!(config.contains(&servers), "{config}");
    let id = workstation.run(&new_id);
    for voter in &mut voters {
        configure(voter, &config.replace(&servers, &list));
        voter.here.push((" ID\n".to_owned(), format!(" {id}")));
    }
    run_on_all(&mut voters, &begin);
    voters.iter_mut().for_each(Machine::wait_until_ready);
    workstation.run(APPEND);
    let first = workstation.localize("one.example:9092");
    let before = read_all(&first);

    save_backup(&mut workstation, &voters);
    let [restore, _] = steps(EXISTING, RESTORE);
    voters.iter_mut().for_each(Machine::lose_disk);
    run_on_all(&mut voters, &restore);
    run_on_all(&mut voters, SERVE);
    voters.iter_mut().for_each(Machine::wait_until_ready);
    assert_eq!(read_all(&first), before);

    assert_eq!(workstation.run_until_done(&upgrade), "voters 1,2,3\n");
    for voter in &voters {
        configure(voter, &config);
    }
    voters[0].restart(SERVE);

    let [recover] = steps(EXISTING, "Recover from the loss of a majority");
    voters.iter_mut().for_each(Machine::stop);
    let printed = voters[0].run(&format!("{} --yes", recover.trim_end()));
    assert!(
        printed.contains("node 1 is the only voter now"),
        "{printed}"
    );
    let [reformat] = steps(EXISTING, "Repair a node");
    voters[1].run(&reformat);
    run_on_all(&mut voters[..2], SERVE);
    workstation.wait_for_observers(&describe, &[2]);
    let add = "quorate quorum add-voter --bootstrap-server one.example:9092 --id 2";
    assert_eq!(workstation.run(add), "voters 1,2\n");
    assert_eq!(read_all(&first), before);
    Ok(())
}
