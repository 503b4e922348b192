//! Runs the setup procedures of docs/setup.md.

use super::*;

/// Returns the configuration block of "Set up a quorum from files".
pub(super) fn first_config() -> Block {
    blocks("docs/setup.md", "Set up a quorum from files").remove(0)
}

/// Runs "Set up a quorum from files" on three configured machines, and adds `options` to each
/// client command. Returns the command that describes the quorum.
pub(super) fn set_up(machines: &mut [Machine], options: &str) -> String {
    let [_, begin, join, describe, reassign] =
        &blocks("docs/setup.md", "Set up a quorum from files")[..]
    else {
        panic!("a configuration, a first node, two that join, a description, and a reassignment");
    };
    let with_options = |block: &Block| format!("{} {options}", block.code.trim_end());
    machines[0].run(&begin.code);
    run_on_all(&mut machines[1..], &join.code);
    let describe = with_options(describe);
    wait_for("both observers are listed", || {
        let printed = machines[0].run(&format!("{describe} --json || true"));
        let observers = ids_of(&serde_json::from_str(&printed).ok()?, "observers");
        (observers == [2, 3]).then_some(())
    });
    let printed = machines[0].run(&with_options(reassign));
    assert!(
        printed.ends_with("voters 1,2,3   no reassignment\n"),
        "{printed}"
    );
    describe
}

/// Runs "Set up fixed voters", and returns the command that describes the quorum.
pub(super) fn set_up_fixed(machines: &mut [Machine]) -> String {
    let [voters, new_id, begin] = &blocks("docs/setup.md", "Set up fixed voters")[..] else {
        panic!("a list of voters, a cluster id, and a start");
    };
    let mut config = first_config();
    let mut lines = config.code.lines();
    let servers = lines.find(|line| line.starts_with("controller.quorum.bootstrap.servers="));
    config.code = (config.code).replace(servers.expect("servers"), voters.code.trim_end());
    let id = machines[0].run(&new_id.code);
    for machine in &mut *machines {
        configure(machine, &config);
        machine.here.push((" ID\n".to_owned(), format!(" {id}")));
    }
    run_on_all(machines, &begin.code);
    let describe = blocks("docs/setup.md", "Set up a quorum from files")
        .remove(3)
        .code;
    let printed = machines[0].run_until_done(&describe);
    assert!(printed.contains("leader"), "{printed}");
    describe
}

#[test]
fn the_operations_page_sets_up_three_voters_that_outlive_the_first() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 3);
    for machine in &machines {
        configure(machine, &first_config());
    }
    set_up(&mut machines, "");
    machines[0].lose_disk();
    let others = "--bootstrap-server two.example:9092,three.example:9092";
    machines[1].run(&format!("echo hello | quorate append {others}"));
    let read = machines[1].run(&format!("quorate tail {others}"));
    assert!(read.contains("hello"), "{read}");
    Ok(())
}

#[test]
fn the_operations_page_starts_three_voters_and_adds_a_fourth() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 4);
    let ([start, use_it], [join, add]) = (
        &blocks("docs/setup.md", "Set up a quorum")[..],
        &blocks("docs/setup.md", "Add a node")[..],
    ) else {
        panic!("a start and its use; a node that joins, and its vote");
    };
    let takes_any = needs_any_file_system(cluster.directory()).to_string();
    for (id, machine) in (1..).zip(&mut machines) {
        machine.variables = vec![
            ("QUORATE_LOG_DIRS_ANY_FILE_SYSTEM", takes_any.clone()),
            ("QUORATE_ADMIN_LISTENER", "none".to_owned()),
            (
                "QUORATE_LISTEN_PEERS",
                machine.localize(&format!("127.0.0.{id}:9093")),
            ),
        ];
    }
    run_on_all(&mut machines[..3], &start.code);
    machines[0].run_until_done("quorate quorum describe --bootstrap-server one.example:9092");
    assert!(machines[0].run(&use_it.code).contains("leader"));
    machines[3].run(&join.code);
    assert_eq!(machines[3].run_until_done(&add.code), "voters 1,2,3,4\n");
    Ok(())
}
