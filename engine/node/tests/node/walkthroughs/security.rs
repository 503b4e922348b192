//! Runs the procedures that secure a quorum with a secret, and that operate it afterwards.

use super::*;

const AS_ALICE: &str = "--command-config alice/client.properties";

fn assert_denied(machine: &mut Machine, command: &str) {
    let printed = machine.run(&format!("! {command} 2>&1"));
    assert!(printed.contains("AUTHORIZATION_FAILED"), "{printed}");
}

/// Runs the steps that replace the secret. A node restarts after each of them.
fn replace_secret(workstation: &mut Machine, voters: &mut [Machine], start: &str) {
    let old = workstation.dir.join("old.secret");
    fs::copy(workstation.dir.join(SECRET), &old).expect("a copy");
    let replacement: [_; 3] = steps(SECURITY, "Replace the secret");
    for (restarted, step) in replacement.iter().enumerate() {
        workstation.run(step);
        share_secret(workstation, voters);
        for voter in &mut *voters {
            let loads = |voter: &Machine| voter.log().matches("the secret file is in use").count();
            let before = loads(voter);
            // Reload the file now instead of within ten seconds.
            voter.servers[0].signal(Signal::HUP).expect("a server");
            wait_for("a reload", || (loads(voter) > before).then_some(()));
        }
        voters[restarted].restart(start);
        let all = "one.example:9092,two.example:9092,three.example:9092";
        workstation.run(&format!(
            "quorate put alice/step {restarted} --bootstrap-server {all} {AS_ALICE}"
        ));
    }
    let printed = workstation.run(&format!("! {GET} --secret old.secret 2>&1"));
    assert!(printed.contains("certificate"), "{printed}");
}

/// Saves a backup as a user, and restores it on new disks.
fn restore_on_new_disks(workstation: &mut Machine, voters: &mut [Machine]) {
    let [save, restore, review] = steps(BACKUP, "A secured quorum");
    workstation.run(&save);
    for voter in &mut *voters {
        voter.stop();
        fs::remove_dir_all(voter.dir.join("var")).expect("a data directory");
        workstation.send(voter, &["quorum.backup"]);
    }
    // An interrupted attempt leaves the log's directory behind.
    fs::create_dir_all(voters[0].dir.join("var/__cluster_metadata-0")).expect("a directory");
    run_on_all(voters, &restore);
    voters.iter_mut().for_each(Machine::wait_until_ready);
    let printed = workstation.run(&review);
    assert!(printed.contains("keys:alice/ * User:alice"), "{printed}");
}

#[test]
fn six_commands_secure_a_quorum_whose_secret_can_be_replaced() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    let [create, start, use_it] = steps(SECURITY, "Set up a secured quorum");
    let count = |code: &str| code.lines().filter(|it| it.starts_with("quorate ")).count();
    assert_eq!(count(&create) + 3 * count(&start) + count(&use_it), 6);
    workstation.run(&create);
    share_secret(&mut workstation, &mut voters);
    run_on_all(&mut voters, &start);
    workstation.run(&use_it);
    assert_denied(&mut workstation, &format!("{GET} {AS_ALICE}"));

    let [grant, remove] = steps(SECURITY, "Give each team its keys");
    assert!(workstation.run(&grant).contains("User:audit"));
    assert_eq!(
        workstation.run(&format!("quorate get alice/color {AS_ALICE}")),
        "blue"
    );
    let tail = "quorate tail --bootstrap-server one.example:9092";
    let printed = workstation.run(&format!("{tail} --command-config audit/client.properties"));
    assert!(printed.contains("blue"), "{printed}");
    workstation.run(&remove);

    replace_secret(&mut workstation, &mut voters, &start);
    restore_on_new_disks(&mut workstation, &mut voters);
    let get = GET.replace("color", "alice/color");
    assert_eq!(workstation.run(&format!("{get} {AS_ALICE}")), "blue");
    assert_denied(&mut workstation, &format!("{tail} {AS_ALICE}"));
    Ok(())
}

#[test]
fn documented_steps_give_a_running_quorum_a_secret() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    set_up_open(&mut voters);
    let [both, add_user, closed] = steps(SECURITY, "Secure a running quorum");
    let [create, _, _] = steps(SECURITY, "Set up a secured quorum");
    workstation.run(&create);
    share_secret(&mut workstation, &mut voters);
    let plain =
        "env -u QUORATE_SECRET_FILE quorate put plain yes --bootstrap-server one.example:9092";
    for voter in &mut voters {
        voter.restart(&both);
        workstation.run(plain);
    }
    workstation.run(&add_user);
    let as_alice = format!("--bootstrap-server one.example:9094 {AS_ALICE}");
    for voter in &mut voters {
        voter.restart(&closed);
        workstation.run(&format!("quorate put alice/color blue {as_alice}"));
    }
    assert_denied(&mut workstation, &format!("quorate get plain {as_alice}"));
    let get = "quorate get plain --bootstrap-server one.example:9094";
    assert_eq!(workstation.run(get), "yes");
    Ok(())
}
