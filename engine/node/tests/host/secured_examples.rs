//! Runs the examples of docs/deploy with their secret, and with the commands of its README.
//!
//! secured_examples.sh runs the commands in new namespaces, and stands in for systemd, Docker and
//! Kubernetes. Each node runs as an unprivileged user with its own mounts, so a wrong path, owner
//! or mode fails the test. This module translates the YAML files into one description for each
//! container, in the format that the script's function `container` reads.

use crate::common::{QUORATE, TestResult, run, s, scratch_dir, skip, succeeds};
use crate::host::compose::{entries, get, text};
use crate::host::hosts_deploy::deploy;
use quorate_testbed::{MachineLock, needs_file_system_override};
use std::fs;
use std::path::Path;
use std::process::Command;
use yaml_rust2::{Yaml, YamlLoader};

fn list(value: &Yaml) -> &[Yaml] {
    value.as_vec().expect("a list")
}

fn number(value: &Yaml) -> i64 {
    value.as_i64().expect("a number")
}

fn namespaced_command() -> Command {
    let mut command = Command::new("unshare");
    command.args(["--mount", "--net", "--pid", "--mount-proc", "--kill-child"]);
    command
}

fn run_example(platform: &str, containers: &[String]) -> TestResult {
    let probe = "ip link set lo up && curl --version && setpriv --reuid 65532 true";
    if let Err(reason) = succeeds(namespaced_command().args(["bash", "-c", probe])) {
        return skip(&format!("root, namespaces, ip and curl ({reason})"));
    }
    let _machine = MachineLock::acquire()?;
    let dir = scratch_dir();
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/host/secured_examples.sh");
    let mut command = namespaced_command();
    command.arg("bash").arg(script).args([QUORATE, platform]);
    command.args(containers).current_dir(&dir);
    if needs_file_system_override(dir.path()) {
        command.env("QUORATE_LOG_DIRS_ANY_FILE_SYSTEM", "true");
    }
    let printed = run(command, "", s(180)).expect_success();
    assert!(printed.contains("all checks passed"), "{printed}");
    Ok(())
}

pub fn systemd_example_accepts_a_login_and_rejects_anonymous_clients() -> TestResult {
    run_example("systemd", &[])
}

pub fn compose_example_accepts_a_login_and_rejects_anonymous_clients() -> TestResult {
    let source = fs::read_to_string(deploy("compose.yaml"))?;
    let file = YamlLoader::load_from_str(&source)?.remove(0);
    let image = fs::read_to_string(deploy("Dockerfile"))?;
    let user = image.lines().find_map(|line| line.strip_prefix("USER "));
    let user = user.expect("the image's user");
    let mut containers = Vec::new();
    for (name, service) in entries(&file["services"]) {
        let mut lines = vec![format!("host {name}"), format!("user {user}")];
        for (keyword, key) in [("port", "ports"), ("mount", "volumes"), ("arg", "command")] {
            for value in list(get(service, key)) {
                lines.push(format!("{keyword} {}", text(value)));
            }
        }
        for (variable, value) in entries(&service["environment"]) {
            lines.push(format!("env {variable}={}", text(value)));
        }
        containers.push(lines.join("\n"));
    }
    run_example("compose", &containers)
}

pub fn kubernetes_example_accepts_a_login_and_rejects_anonymous_clients() -> TestResult {
    let source = fs::read_to_string(deploy("kubernetes.yaml"))?;
    let objects = YamlLoader::load_from_str(&source)?;
    let set = objects.last().expect("the StatefulSet");
    let spec = &set["spec"]["template"]["spec"];
    let container = &spec["containers"][0];
    let volume = &spec["volumes"][0];
    let [name, namespace] = ["name", "namespace"].map(|key| text(&set["metadata"][key]));
    let service = format!("{}.{namespace}.svc", text(&set["spec"]["serviceName"]));
    let [user, group, fs_group] =
        ["runAsUser", "runAsGroup", "fsGroup"].map(|key| number(&spec["securityContext"][key]));
    let secret = text(&volume["secret"]["secretName"]);
    let mode = number(&volume["secret"]["defaultMode"]);
    let index = format!("$({})", text(&container["env"][0]["name"]));

    let mut lines = vec![
        format!("host {name}-{index}.{service} {service}"),
        format!("user {user}:{group}"),
        format!("secret {secret}:{fs_group}:{mode:o}"),
    ];
    for mount in list(&container["volumeMounts"]) {
        let target = text(&mount["mountPath"]);
        lines.push(if mount["name"] == volume["name"] {
            format!("mount {secret}:{target}:ro")
        } else {
            format!("mount data-{index}:{target}")
        });
    }
    for variable in list(&container["env"]) {
        if let Some(value) = variable["value"].as_str() {
            lines.push(format!("env {}={value}", text(&variable["name"])));
        }
    }
    for argument in list(&container["args"]) {
        lines.push(format!("arg {}", text(argument)));
    }
    let template = lines.join("\n");
    let pods = 0..number(&set["spec"]["replicas"]);
    let pods = Vec::from_iter(pods.map(|pod| template.replace(&index, &pod.to_string())));
    run_example("kubernetes", &pods)
}
