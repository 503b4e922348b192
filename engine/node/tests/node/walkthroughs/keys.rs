//! Runs the documented key-value commands, with a new `quorate dev` for each page.

use super::{Machine, blocks};
use crate::common::{TestResult, cluster};
use std::fs;
use std::sync::Arc;

/// Runs `code` and returns its output. Its `quorate watch` is stopped after `changes` lines.
fn on_new_dev(code: &str, changes: usize) -> TestResult<String> {
    let cluster = Arc::new(cluster()?);
    let here = [
        ("quorate watch", "follow quorate watch".to_owned()),
        (":9142", format!(":{}", cluster.base_port() + 9142 - 9092)),
    ];
    let mut machine = Machine::new(&cluster, "one", &here);
    fs::write(machine.dir.join("logo.png"), b"\x89PNG\0")?;
    let port = cluster.base_port();
    machine.run(&format!("quorate dev --base-port {port}"));
    machine.run_until_done(&format!(
        "quorate list x --bootstrap-server 127.0.0.1:{port}"
    ));
    let printed = machine.run(&format!(
        "export QUORATE_BOOTSTRAP_SERVER=127.0.0.1:{port}
         follow() {{ : > seen; \"$@\" > seen & }}
         {code}
         until [ $(wc -l < seen) = {changes} ]; do sleep 0.1; done; kill $!; cat seen"
    ));
    machine.stop();
    Ok(printed)
}

/// Replaces the documented offsets with the actual ones, which a second election would shift.
fn with_true_offset(code: &str) -> String {
    let first = "quorate put color blue --if-absent";
    code.replace(first, &format!("at=$({first})"))
        .replace("--if-offset 4", "--if-offset $at")
        .replace("--from 7", "--from $((at + 3))")
}

#[test]
fn first_readme_example_stores_a_value() -> TestResult {
    let printed = on_new_dev(
        &with_true_offset(&blocks("README.md", "Quick start")[0].code),
        3,
    )?;
    let counts = ["blue", "green"].map(|value| printed.matches(value).count());
    assert_eq!(counts, [1, 3], "{printed}");
    Ok(())
}

#[test]
fn documented_curl_commands_work() -> TestResult {
    let sections = [
        "Keys",
        "Atomic writes",
        "Locks and registrations",
        "The log",
    ];
    let code = sections.map(|section| blocks("docs/http.md", section).remove(0).code);
    // A second election would shift the documented offset.
    let code = code.concat().replace("If-Match: \"4\"", "If-Match: *");
    let readme = blocks("README.md", "Quick start").remove(1).code;
    let printed = on_new_dev(&format!("{code}{readme}\nquorate watch size --from 0"), 1)?;
    assert!(!printed.contains("\"code\""), "{printed}");
    for part in [
        "\"value\":\"green\"",
        "\"owner\":",
        "\"value\":\"an event\"",
        "}\nlarge",
    ] {
        assert!(printed.contains(part), "{printed}");
    }
    Ok(())
}

#[test]
fn documented_key_commands_work() -> TestResult {
    let [commands, switch, switch_expiry, ttl] = [
        ("docs/keys.md", "Commands"),
        ("docs/upgrade.md", "Switch conditions on"),
        ("docs/upgrade.md", "Switch expiry on"),
        ("docs/expiry.md", "Give a key a time to live"),
    ]
    .map(|(page, section)| blocks(page, section).remove(0).code);
    let scripts = ["Export and import", "Run a command under a lock"]
        .map(|section| blocks("docs/keys.md", section).remove(0).code);
    let code = with_true_offset(&commands) + &switch + &switch_expiry + &ttl + &scripts.concat();
    let code = code + "quorate get maintenance; quorate get backup/state";
    let printed = on_new_dev(&code, 1)?;
    for part in [
        r#"{"entries":[{"key":"color","value":"green","offset":"#,
        "conditions=on",
        "expiry=on",
        "node-2done",
    ] {
        assert!(printed.contains(part), "{printed}");
    }
    Ok(())
}
