//! docs/deploy/kubernetes.yaml fits the schemas, and the commands of its pods form a quorum.

use crate::common::{QUORATE, TestResult, get, quorate, run, s, scratch_dir, skip, wait_for};
use crate::hosts_deploy::{deploy, filter};
use quorate_testbed::{MachineLock, PortBlock};
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use yaml_rust2::{Yaml, YamlLoader};

pub fn the_example_fits_the_schemas() -> TestResult {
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
    assert!(checked.status.success() && passed == 5, "{checked:?}");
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

struct Pod(Child);

impl Drop for Pod {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn text(value: &Yaml) -> &str {
    value.as_str().expect("a text")
}

/// A loopback address stands for each pod, and a folder for each volume.
pub fn the_pods_of_the_example_form_a_quorum_and_keep_their_records() -> TestResult {
    let objects = YamlLoader::load_from_str(&fs::read_to_string(deploy("kubernetes.yaml"))?)?;
    let object = |kind| {
        objects
            .iter()
            .find(|one| text(&one["kind"]) == kind)
            .expect(kind)
    };
    let (service, set) = (object("Service"), object("StatefulSet"));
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
    let pods = 0..set["spec"]["replicas"].as_i64().expect("a number");
    let name = |pod| format!("{}-{pod}", text(&set["metadata"]["name"]));
    let domain = ["name", "namespace"]
        .map(|key| text(&service["metadata"][key]))
        .join(".");

    let (_machine, ports, dir) = (
        MachineLock::acquire()?,
        PortBlock::acquire()?,
        scratch_dir(),
    );
    let (base, root) = (ports.base(), dir.path().to_string_lossy());
    let host = |pod| format!("127.0.0.{}", pod + 1);
    for pod in pods.clone() {
        let file = format!("{}.properties", name(pod));
        let mut config = text(&object("ConfigMap")["data"][&*file])
            .replace("//:", &format!("//{}:", host(pod)))
            .replace("=:9644", &format!("={}:{}", host(pod), base + 2))
            .replace(":9093", &format!(":{}", base + 1))
            .replace(":9092", &format!(":{base}"))
            .replace("/var/lib/quorate", &format!("{root}/{pod}"));
        for other in pods.clone() {
            config = config.replace(&format!("{}.{domain}.svc", name(other)), &host(other));
        }
        assert!(!config.contains(".svc"), "the name of no pod: {config}");
        fs::write(dir.path().join(file), config)?;
    }
    let command = |list: &str, pod| {
        let mut command = Command::new(QUORATE);
        for argument in spec[list][0]["args"].as_vec().expect("arguments") {
            command.arg(
                text(argument)
                    .replace("$(POD_NAME)", &name(pod))
                    .replace("/etc/quorate", &root),
            );
        }
        filter().apply_to(&mut command);
        command
    };
    let bootstrap = format!("--bootstrap-server=127.0.0.1:{base}");
    for start in 1..=2 {
        let mut running = Vec::new();
        for pod in pods.clone() {
            run(command("initContainers", pod), "", s(60)).expect_success();
            running.push(Pod(command("containers", pod)
                .stderr(Stdio::null())
                .spawn()?));
        }
        for pod in pods.clone() {
            for probe in ["livenessProbe", "readinessProbe"] {
                let path = text(&spec["containers"][0][probe]["httpGet"]["path"]);
                let address = format!("{}:{}", host(pod), base + 2);
                wait_for(probe, s(60), || {
                    get(&address, path).ok().filter(|got| got.status == 200)
                });
            }
        }
        quorate(&["append", &bootstrap], "hello\n", s(60)).expect_success();
        let read = quorate(&["tail", &bootstrap], "", s(60)).expect_success();
        assert_eq!(read.matches("hello").count(), start);
    }
    Ok(())
}
