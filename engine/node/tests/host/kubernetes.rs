//! Checks that docs/deploy/kubernetes.yaml matches the Kubernetes schemas, and that its pods form a
//! quorum.

use crate::common::{QUORATE, Started, TestResult, get, scratch_dir, skip};
use crate::host::hosts_deploy::{deploy, filter};
use std::fs;
use std::path::Path;
use std::process::Command;
use yaml_rust2::{Yaml, YamlLoader};

pub fn example_manifests_match_the_kubernetes_schemas() -> TestResult {
    let validate = |path: &Path| {
        Command::new("kubernetes-validate")
            .arg("--strict")
            .arg(path)
            .output()
    };
    let example = deploy("kubernetes.yaml");
    let Ok(checked) = validate(&example) else {
        return skip("kubernetes-validate is not here");
    };
    let passed = String::from_utf8_lossy(&checked.stdout)
        .matches("passed")
        .count();
    assert!(checked.status.success() && passed == 4, "{checked:?}");
    let dir = scratch_dir();
    let wrong = dir.path().join("wrong.yaml");
    fs::write(
        &wrong,
        fs::read_to_string(example)?.replace("podManagementPolicy", "podPolicy"),
    )?;
    assert!(
        !validate(&wrong)?.status.success(),
        "it accepts a wrong field"
    );
    Ok(())
}

fn text(value: &Yaml) -> &str {
    value.as_str().expect("a text")
}

/// Runs each pod as a local process, with its own ports and a directory as its volume. The pods
/// listen on loopback and get no secret, which `secured_examples` covers.
pub fn the_pods_of_the_example_form_a_quorum_and_keep_their_records() -> TestResult {
    let objects = YamlLoader::load_from_str(&fs::read_to_string(deploy("kubernetes.yaml"))?)?;
    let object = |kind| {
        objects
            .iter()
            .find(|one| text(&one["kind"]) == kind)
            .expect(kind)
    };
    let service = object("Service");
    let set = object("StatefulSet");
    assert_eq!(text(&set["spec"]["podManagementPolicy"]), "Parallel");
    assert_eq!(
        service["spec"]["publishNotReadyAddresses"].as_bool(),
        Some(true)
    );
    assert_eq!(set["spec"]["serviceName"], service["metadata"]["name"]);
    let spec = &set["spec"]["template"]["spec"];
    assert_eq!(text(&set["spec"]["updateStrategy"]["type"]), "OnDelete");
    let apart =
        &spec["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    assert_eq!(text(&apart["topologyKey"]), "kubernetes.io/hostname");
    assert_eq!(apart["labelSelector"], set["spec"]["selector"]);
    let pods = 0..u16::try_from(set["spec"]["replicas"].as_i64().expect("a number"))?;
    let name = |pod| format!("{}-{pod}", text(&set["metadata"]["name"]));
    let domain = ["name", "namespace"]
        .map(|key| text(&service["metadata"][key]))
        .join(".");

    assert!(spec["initContainers"].is_badvalue());
    let container = &spec["containers"][0];
    let index = &container["env"][0];
    let label = "metadata.labels['apps.kubernetes.io/pod-index']";
    assert_eq!(text(&index["valueFrom"]["fieldRef"]["fieldPath"]), label);

    let mut nodes = Started::new(3)?;
    let command = |nodes: &Started, pod: u16| {
        let localize = |argument: &Yaml| {
            let mut argument = text(argument)
                .replace(&format!("$({})", text(&index["name"])), &pod.to_string())
                .replace("=:9092", &format!("={}", nodes.client(pod)))
                .replace("=:9093", &format!("={}", nodes.peer(pod)))
                .replace("=:9644", &format!("={}", nodes.admin(pod)))
                .replace(
                    text(&container["volumeMounts"][0]["mountPath"]),
                    &nodes.dir(pod).to_string_lossy(),
                );
            for other in pods.clone() {
                let address = format!("{}.{domain}.svc:9093", name(other));
                argument = argument.replace(&address, &nodes.peer(other));
            }
            assert!(!argument.contains(".svc"), "the name of no pod: {argument}");
            argument
        };
        let mut command = Command::new(QUORATE);
        command.args(
            container["args"]
                .as_vec()
                .expect("arguments")
                .iter()
                .filter(|argument| !text(argument).starts_with("--secret="))
                .map(localize),
        );
        filter().apply_to(&mut command);
        command
    };
    let start_all = |nodes: &mut Started| {
        pods.clone()
            .for_each(|pod| nodes.spawn(pod, command(nodes, pod)));
        for (pod, probe) in pods
            .clone()
            .flat_map(|pod| PROBES.map(|probe| (pod, probe)))
        {
            let path = text(&container[probe]["httpGet"]["path"]);
            nodes.wait_for(probe, || {
                get(&nodes.admin(pod), path)
                    .ok()
                    .filter(|got| got.status == 200)
            });
        }
    };
    start_all(&mut nodes);
    nodes.put("color", "blue");
    nodes.wait_for_voters();

    // A pod that has lost its volume is a voter again by the time that it is ready.
    pods.clone().for_each(|pod| nodes.kill(pod));
    fs::remove_dir_all(nodes.dir(0))?;
    start_all(&mut nodes);
    nodes.kill(1);
    assert_eq!(nodes.get("color"), "blue");
    Ok(())
}

const PROBES: [&str; 2] = ["livenessProbe", "readinessProbe"];
