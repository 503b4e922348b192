//! Runs docs/tutorial.md from its beginning to its end.

use super::{Machine, TUTORIAL, steps};
use crate::common::{TestResult, WAIT_TIMEOUT, cluster, run};
use quorate_testbed::needs_file_system_override;
use std::sync::Arc;

/// Runs `start` as in the three terminals of the tutorial.
fn start_nodes(machine: &mut Machine, start: &str) {
    for id in ["1", "2", "3"] {
        machine.run(&start.replace("$n", id));
    }
    machine.run_until_done("quorate quorum describe --secret quorum.secret");
}

#[test]
fn tutorial_leads_from_a_local_quorum_to_a_restored_secured_one() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let base = cluster.base_port();
    // The tutorial uses the first four ports from each of these.
    let ports = [9091, 9141, 9191].map(|first| first..first + 4);
    let ports = ports.into_iter().flatten();
    let ports = Vec::from_iter(ports.map(|port| (format!(":{port}"), base + (port - 9091))));
    let here = ports
        .iter()
        .map(|(page, port)| (page.as_str(), format!(":{port}")));
    let mut machine = Machine::new(&cluster, "one", &Vec::from_iter(here));
    let is_any = needs_file_system_override(&machine.dir).to_string();
    let default_servers = machine.localize("127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094");
    machine.variables = vec![
        ("QUORATE_BOOTSTRAP_SERVER", default_servers),
        ("QUORATE_LOG_DIRS_ANY_FILE_SYSTEM", is_any),
        ("no_proxy", "*".to_owned()),
        // A reader may have set the variables of the recipes, which a node must tolerate.
        ("QUORATE_URLS", "http://unused.example".to_owned()),
        ("QUORATE_LOGIN", "unused:unused".to_owned()),
    ];

    let [dev, store, kill] = steps(TUTORIAL, "Try a local quorum");
    machine.run(&format!("{} --base-port {}", dev.trim_end(), base + 1));
    machine.run_until_done("quorate quorum describe");
    let printed = machine.run(&store);
    assert!(
        printed.contains("blue") && printed.ends_with("green"),
        "{printed}"
    );
    assert!(machine.run(&kill).contains("leader"));
    machine.stop();

    (machine.variables).push(("QUORATE_ADMIN_LISTENER", "127.0.0.1:0".to_owned()));
    let [create, start, add_user] = steps(TUTORIAL, "Start a secured quorum");
    machine.run(&create);
    start_nodes(&mut machine, &start);
    machine.run(&add_user);
    let beyond_prefix = "quorate put color red --command-config shop/client.properties";
    for refused in [beyond_prefix, "quorate get shop/color"] {
        let finished = run(machine.shell(refused), "", WAIT_TIMEOUT);
        assert!(!finished.status.success(), "{refused}");
    }

    let [save, delete, restore, get] = steps(TUTORIAL, "Back up and restore");
    machine.run(&save);
    machine.stop();
    machine.run(&delete);
    start_nodes(&mut machine, &restore);
    assert_eq!(machine.run(&get), "blue");
    machine.stop();
    Ok(())
}
