//! Runs the procedures of docs/security.md, which secure a new quorum and a running one.

use super::set_up::{first_config, set_up};
use super::*;

const SECURITY: &str = "docs/security.md";
const FILES: &str = "docs/security-files.md";
const PASSWORD: &str = "a long password";

/// Creates the certificates and the first user as documented, and copies them to all machines.
fn distribute(machines: &mut [Machine]) -> TestResult {
    let section = blocks(SECURITY, "Set up a secured quorum");
    let [certs, first_user, ..] = &section[..] else {
        panic!("certificates and a user");
    };
    fs::write(machines[0].dir.join("password.txt"), PASSWORD)?;
    machines[0].run(&certs.code);
    machines[0].run(&first_user.code);
    let made = machines[0].dir.clone();
    for (number, machine) in (1..).zip(machines) {
        let own = format!("certs/127.0.0.{number}.pem");
        let etc = machine.dir.join("etc");
        fs::copy(made.join(own), etc.join("node.pem"))?;
        fs::copy(made.join("certs/ca.pem"), etc.join("ca.pem"))?;
        fs::copy(made.join("users.txt"), machine.dir.join("var/users.txt"))?;
        let password = ("\"PASSWORD\"".to_owned(), format!("\"{PASSWORD}\""));
        machine.here.push(password);
    }
    Ok(())
}

#[test]
fn the_security_page_leads_to_a_secured_quorum() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 3);
    let section = blocks(SECURITY, "Set up a secured quorum");
    let [_, _, security, admin, users] = &section[..] else {
        panic!("certificates, a user, two files with settings, and further users");
    };
    distribute(&mut machines)?;
    let mut config = first_config();
    config.code = format!("{}\n{}", config.code, security.code);
    for machine in &machines {
        configure(machine, &config);
    }
    let settings = machines[0].localize(&admin.code);
    fs::write(machines[0].dir.join("admin.properties"), &settings)?;
    set_up(&mut machines, "--command-config admin.properties");
    let changed = machines[0].run(&users.code);
    assert_eq!(changed.matches("changed node").count(), 6, "{changed}");

    let settings = settings.replace("\"admin\"", "\"alice\"");
    fs::write(machines[0].dir.join("alice.properties"), settings)?;
    let as_alice = "--bootstrap-server one.example:9092 --command-config alice.properties";
    machines[0].run(&format!("echo hello | quorate append {as_alice}"));
    let read = machines[0].run(&format!("quorate tail {as_alice}"));
    assert!(read.contains("hello"), "{read}");
    let refused = machines[0].run(&format!("! quorate quorum describe {as_alice} 2>&1"));
    assert!(
        refused.contains("CLUSTER_AUTHORIZATION_FAILED"),
        "{refused}"
    );

    let users = |machine: &Machine| machine.dir.join("var/users.txt");
    fs::remove_file(users(&machines[0]))?;
    machines[0].run(&blocks(FILES, "A missing file, and a new disk")[0].code);
    assert_eq!(
        fs::read(users(&machines[0]))?,
        fs::read(users(&machines[1]))?
    );
    Ok(())
}

/// Returns `config` with `lines` added. They replace existing lines with the same key.
fn with_lines(config: &str, lines: &str) -> String {
    let key = |line: &str| line.split('=').next().map(str::to_owned);
    let new: Vec<_> = lines.lines().map(key).collect();
    let kept = config.lines().filter(|line| !new.contains(&key(line)));
    kept.chain(lines.lines())
        .map(|line| format!("{line}\n"))
        .collect()
}

#[test]
fn the_security_page_secures_a_running_quorum() -> TestResult {
    let cluster = Arc::new(cluster()?);
    let mut machines = machines(&cluster, 3);
    for machine in &machines {
        configure(machine, &first_config());
    }
    set_up(&mut machines, "");
    distribute(&mut machines)?;
    let section = blocks(SECURITY, "Secure a running quorum");
    let [controllers, clients, rule, rights] = &section[..] else {
        panic!("two kinds of listeners, a rule, and rights");
    };
    let [ready] = &blocks("docs/maintenance.md", "Restart and upgrade")[..] else {
        panic!("a wait until the node is ready");
    };
    let append = "quorate append --bootstrap-server one.example";
    let mut config = first_config();
    let plain = "quorate.plaintext.peers=";
    for step in [&*controllers.code, plain, &*clients.code, &*rights.code] {
        config.code = with_lines(&config.code, step);
        for machine in &mut machines {
            if step == rights.code {
                machine.run(&rule.code);
            }
            machine.stop();
            configure(machine, &config);
            machine.run(SERVE);
            machine.run(&ready.code);
        }
        if step != rights.code {
            machines[0].run(&format!("echo plain | {append}:9092"));
        }
    }
    let refused = machines[0].run(&format!("! echo plain | {append}:9092 2>&1"));
    assert!(refused.contains("TOPIC_AUTHORIZATION_FAILED"), "{refused}");

    let section = blocks(SECURITY, "Set up a secured quorum");
    let admin = machines[0].localize(&section[3].code);
    fs::write(machines[0].dir.join("admin.properties"), &admin)?;
    let settings = admin.replace("\"admin\"", "\"alice\"");
    fs::write(machines[0].dir.join("alice.properties"), settings)?;
    let switch = &blocks(SECURITY, "Switch to the log")[0].code;
    machines[0].run(&switch.replace(":9092", ":9094"));
    let place = "--bootstrap-server one.example:9094 --command-config";
    machines[0].run(&format!(
        "quorate user add alice {place} admin.properties < password.txt"
    ));
    machines[0].run(&format!(
        "echo secured | {append}:9094 --command-config alice.properties"
    ));
    let read = machines[0].run(&format!("quorate tail {place} alice.properties"));
    assert_eq!(read.matches("plain").count(), 3, "{read}");
    assert!(read.contains("secured"), "{read}");
    Ok(())
}
