//! Runs the procedures that secure a quorum with its own certificates, and that operate it.

use super::existing::configure;
use super::*;

const SET_UP: &str = "Set up the quorum";

/// The path of `/etc/quorate/security.properties` inside a machine's directory.
const SETTINGS: &str = "etc/security.properties";

/// Returns `config` with `lines` added. They replace existing lines with the same key.
fn with_lines(config: &str, lines: &str) -> String {
    let key = |line: &str| line.split('=').next().map(str::to_owned);
    let new: Vec<_> = lines.lines().map(key).collect();
    let kept = config.lines().filter(|line| !new.contains(&key(line)));
    kept.chain(lines.lines())
        .map(|line| format!("{line}\n"))
        .collect()
}

/// Creates the certificates, the first user and the client settings on `workstation`. Installs the
/// files of each voter, with `settings` as its `security.properties`.
fn distribute(workstation: &mut Machine, voters: &mut [Machine], settings: &str) {
    let [create, _, install, _, admin, _] = steps(OWN_CERTIFICATES, SET_UP);
    workstation.run(&create);
    workstation.write("admin.properties", &admin);
    for (id, voter) in (1..).zip(voters) {
        let certificate = format!("certs/127.0.0.{id}.pem");
        workstation.send(voter, &["users.txt", "certs/ca.pem", certificate.as_str()]);
        voter.write("security.properties", settings);
        voter.run(&install);
    }
}

/// Replaces node 3 with node 4, and removes its machine from `nodes`.
fn replace_voter(workstation: &mut Machine, nodes: &mut Vec<Machine>, settings: &str) {
    let [
        grant,
        install,
        join,
        describe,
        reassign,
        super_users,
        start,
        revoke,
    ] = steps(OWN_CERTIFICATES, "Add a node");
    nodes.remove(2).stop();
    workstation.run(&grant);
    let new = &mut nodes[2];
    workstation.send(new, &["acls.txt", "certs/ca.pem", "certs/127.0.0.4.pem"]);
    new.write("security.properties", settings);
    new.run(&install);
    new.run(&join);
    workstation.wait_for_observers(&describe, &[4]);
    workstation.reassign(&reassign, "1,2,4");
    for node in nodes {
        node.write(SETTINGS, &with_lines(settings, &super_users));
        node.restart(&start);
    }
    workstation.run_until_done(&revoke);
}

#[test]
fn documented_steps_set_up_and_change_a_quorum_with_own_certificates() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut nodes = machines(&cluster, 5);
    let mut workstation = nodes.remove(4);
    let [_, settings, _, start, admin, describe] = steps(OWN_CERTIFICATES, SET_UP);
    distribute(&mut workstation, &mut nodes[..3], &settings);
    run_on_all(&mut nodes[..3], &start);
    nodes[..3].iter_mut().for_each(Machine::wait_until_ready);
    workstation.run(&describe);

    let as_admin = "--bootstrap-server one.example:9092 --command-config admin.properties";
    workstation.run(&format!(
        "quorate user add alice --keys color --save alice {as_admin}"
    ));
    workstation.run(&format!("quorate put color blue {as_admin}"));

    // The rolling restart in `replace_voter` shows that the new certificate works.
    let [renew, install] = steps(OWN_CERTIFICATES, "Renew a certificate");
    workstation.run(&renew);
    workstation.send(&nodes[0], &["certs/127.0.0.1.pem"]);
    nodes[0].run(&install);
    replace_voter(&mut workstation, &mut nodes, &settings);
    let read = format!("{GET} --command-config alice/client.properties");
    assert_eq!(workstation.run_until_done(&read), "blue");

    let [client, certify, transfer] = steps(OWN_CERTIFICATES, "Move the leader");
    workstation.write("admin-cert.properties", &client);
    workstation.run(&certify);
    workstation.run_until_done(&transfer);

    let [in_file, in_log] = steps(OWN_CERTIFICATES, "Reset a lost administrator password");
    for node in &mut nodes {
        node.run(&in_file);
        // Reload the file now instead of within ten seconds.
        node.servers[0].signal(Signal::HUP).expect("a server");
    }
    workstation.write("admin.properties", &admin.replace("ADMIN", "NEW"));
    workstation.run_until_done(&in_log);
    workstation.run_until_done(&describe);
    Ok(())
}

#[test]
fn documented_steps_give_a_running_quorum_its_own_certificates() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut voters = machines(&cluster, 4);
    let mut workstation = voters.remove(3);
    set_up_open(&mut voters);
    for voter in &mut voters {
        voter
            .variables
            .push(("QUORATE_INSECURE", "true".to_owned()));
    }
    let [
        peers,
        start,
        listeners,
        final_start,
        switch_and_add_user,
        authorizer,
    ] = steps(OWN_CERTIFICATES, "Secure a running quorum");
    distribute(&mut workstation, &mut voters, &peers);

    let append = "quorate append --bootstrap-server one.example";
    let strict = peers.replace("quorate.plaintext.peers=true\n", "");
    let logins = with_lines(&strict, &listeners);
    for (settings, start) in [(&peers, &start), (&strict, &start), (&logins, &final_start)] {
        for voter in &mut voters {
            voter.write(SETTINGS, settings);
            voter.restart(start);
        }
        workstation.run(&format!("echo plain | {append}:9092"));
    }

    // The users are still in files, so a node can copy a lost file from another.
    let [config, _, _, _, _] = steps(EXISTING, "Set up a quorum from files");
    configure(&voters[0], &with_lines(&config, &logins));
    let users = |machine: &Machine| machine.dir.join("var/users.txt");
    fs::remove_file(users(&voters[0]))?;
    let [copy] = steps(EXISTING, "A missing file, and a new disk");
    voters[0].run(&copy);
    assert_eq!(fs::read(users(&voters[0]))?, fs::read(users(&voters[1]))?);
    voters[0].servers[0].signal(Signal::HUP).expect("a server");

    let [switch] = steps(EXISTING, "Switch to the log");
    assert!(switch_and_add_user.starts_with(&switch.replace(":9092", ":9094")));
    workstation.run_until_done(&switch.replace(":9092", ":9094"));
    workstation.run(&switch_and_add_user);
    let enforced = with_lines(&logins, &authorizer);
    for voter in &mut voters {
        voter.write(SETTINGS, &enforced);
        voter.restart(&final_start);
    }
    let refused = workstation.run(&format!("! echo plain | {append}:9092 2>&1"));
    assert!(refused.contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");

    let as_alice = "--bootstrap-server one.example:9094 --command-config alice/client.properties";
    workstation.run(&format!("echo secured | quorate append {as_alice}"));
    let read = workstation.run(&format!("quorate tail {as_alice}"));
    assert_eq!(read.matches("plain").count(), 3, "{read}");
    assert!(read.contains("secured"), "{read}");
    Ok(())
}
