//! Runs the README's commands as they are written, in order.
//!
//! The commands run in their own network and PID namespaces, so the default ports are free and
//! no voter outlives the test.

use crate::common::{QUORATE, TestResult, run, s, scratch_dir, skip, succeeds};
use quorate_testbed::MachineLock;
use std::fs;
use std::path::Path;
use std::process::Command;

/// The start of the shell script, which simulates the three machines of the README.
const PREPARE: &str = "
set -eux
ip link set lo up
mount -t tmpfs none /var/lib
mkdir -p /var/lib/quorate machine-1 machine-2 machine-3
printf '127.0.0.1 localhost\\n127.0.0.11 one.example\\n127.0.0.12 two.example\\n' > hosts
printf '127.0.0.13 three.example\\n' >> hosts
mount --bind hosts /etc/hosts
";

/// Translates a README line into shell code. Like a human reader, the code waits until a server is
/// ready before it continues.
fn in_script(line: &str) -> String {
    let line = line
        .replace("cargo run --", "quorate")
        .replace("/etc/quorate/", "");
    let command = line.split(" #").next().unwrap_or_default().trim();
    let until = |ready: &str| format!("until {ready}; do kill -0 $!; sleep 0.1; done");
    match command.split(' ').take(2).collect::<Vec<_>>()[..] {
        // Skip cargo, because the binary is already built and `.ci/run` runs the tests.
        ["cargo", _] => String::new(),
        ["quorate", "dev"] => {
            let port = if command.ends_with("--only 3") {
                9244
            } else {
                9242
            };
            let is_up = format!("curl -fs --noproxy '*' http://127.0.0.1:{port}/readyz");
            format!("{command} > /dev/null &\n{}", until(&is_up))
        }
        // A killed process holds its directory lock until it has exited.
        ["kill", _] => {
            let pid = command.trim_start_matches("kill -9 ");
            format!(
                "killed={pid}\n{command}\n\
                 while kill -0 $killed 2> /dev/null; do sleep 0.05; done"
            )
        }
        // Neither `quorate get` nor curl adds a newline to a value in a pipe.
        ["quorate", "get"] | ["curl", _] => format!("{command}\necho"),
        ["quorate", "watch"] => {
            format!(
                "{command} > seen &\n{}\nkill $!",
                until("[ $(wc -l < seen) = 3 ]")
            )
        }
        ["quorate", "start"] => {
            let machine = |(id, name)| {
                let own = command
                    .replace("--id 1", &format!("--id {id}"))
                    .replace("--listen one", &format!("--listen {name}"));
                let disk = format!("mount --bind machine-{id} /var/lib/quorate");
                format!("unshare --mount sh -c '{disk} && exec {own}' &\n")
            };
            let all = [(1, "one"), (2, "two"), (3, "three")].map(machine).concat();
            "quorate secret new quorum.secret\n".to_owned()
                + &all
                + "export QUORATE_SECRET_FILE=quorum.secret\n\
                   quorate put real works --bootstrap-server one.example:9092\n\
                   quorate get real --bootstrap-server two.example:9092"
        }
        _ => command.to_owned(),
    }
}

pub fn readme_commands_succeed_in_the_documented_order() -> TestResult {
    let _machine = MachineLock::acquire_alone()?;
    let dir = scratch_dir();
    let isolated = |script: &str| {
        let mut command = Command::new("unshare");
        command.args([
            "--map-root-user",
            "--mount",
            "--net",
            "--pid",
            "--mount-proc",
        ]);
        command.args(["--kill-child", "bash", "-c", &format!("{PREPARE}{script}")]);
        let programs = Path::new(QUORATE).with_file_name("");
        let path = std::env::var("PATH").expect("a path");
        command.env("PATH", format!("{}:{path}", programs.display()));
        command
            .env_remove("QUORATE_BOOTSTRAP_SERVER")
            .env("no_proxy", "*")
            .current_dir(&dir);
        command
    };
    if let Err(reason) = succeeds(&mut isolated("command -v curl")) {
        return skip(&format!("namespaces, ip and curl ({reason})"));
    }
    let readme = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../README.md"))?;
    let blocks = readme.split("```sh\n").skip(1);
    let code: String = blocks.filter_map(|rest| rest.split("```").next()).collect();
    let script = Vec::from_iter(code.replace("\\\n", " ").lines().map(in_script)).join("\n");
    let printed = run(isolated(&script), "", s(180)).expect_success();
    let mut lines = printed.lines();
    for expected in ["4", "green", "large", "red", "works"] {
        assert!(
            lines.any(|line| line == expected),
            "no {expected} in {printed}"
        );
    }
    Ok(())
}
