//! Checks that the container commands in docs/deploy/compose.yaml form a quorum.

use crate::common::{QUORATE, Started, TestResult};
use crate::host::hosts_deploy::deploy;
use std::fs;
use std::process::Command;
use yaml_rust2::{Yaml, YamlLoader};

pub fn text(value: &Yaml) -> &str {
    value.as_str().expect("a text")
}

/// Looks up a key in a YAML mapping, including the mapping that `<<` merges into it.
pub fn get<'a>(mapping: &'a Yaml, key: &str) -> &'a Yaml {
    match &mapping[key] {
        Yaml::BadValue => &mapping["<<"][key],
        value => value,
    }
}

pub fn entries(mapping: &Yaml) -> Vec<(&str, &Yaml)> {
    let all = mapping.as_hash().expect("a mapping").iter();
    let merged = all.flat_map(|(key, value)| match text(key) {
        "<<" => entries(value),
        key => vec![(key, value)],
    });
    merged.collect()
}

/// Runs each container as a local process, with its own ports and a directory as its volume. The
/// containers listen on loopback and get no secret, which `secured_examples` covers.
pub fn compose_example_is_reachable_from_containers_and_from_the_host() -> TestResult {
    let file = YamlLoader::load_from_str(&fs::read_to_string(deploy("compose.yaml"))?)?.remove(0);
    let mut nodes = Started::new(3)?;
    let services: Vec<_> = (1..).zip(entries(&file["services"])).collect();
    let published = |nodes: &Started, id: u16| nodes.client(10 + id);
    let command = |nodes: &Started, id: u16, service: &Yaml| {
        let (volume, mounted) = text(&service["volumes"][0])
            .split_once(':')
            .expect("a mount");
        assert!(
            file["volumes"][volume].is_null(),
            "{volume} is not declared"
        );
        let (on_host, inside) = text(&service["ports"][0])
            .rsplit_once(':')
            .expect("two ports");
        let localize = |value: &Yaml| {
            let mut value = text(value)
                .replace(mounted, &nodes.dir(id).to_string_lossy())
                .replace(
                    &format!("//{on_host}"),
                    &format!("//{}", published(nodes, id)),
                )
                .replace(
                    &format!("//:{inside}"),
                    &format!("//{}", published(nodes, id)),
                )
                .replace("//:9092", &format!("//{}", nodes.client(id)))
                .replace("//:9093", &format!("//{}", nodes.peer(id)))
                .replace(":9644", &nodes.admin(id));
            for (other, (name, _)) in &services {
                value = value.replace(&format!("{name}:9092"), &nodes.client(*other));
                value = value.replace(&format!("{name}:9093"), &nodes.peer(*other));
            }
            assert!(
                !value.contains(":909"),
                "an address of no container: {value}"
            );
            value
        };
        let mut command = Command::new(QUORATE);
        command.args(
            get(service, "command")
                .as_vec()
                .expect("words")
                .iter()
                .filter(|word| !text(word).starts_with("--secret="))
                .map(localize),
        );
        let variables = entries(&service["environment"]).into_iter();
        let variables = variables.filter(|(name, _)| *name != "QUORATE_SECRET_FILE");
        command.envs(variables.map(|(name, value)| (name, localize(value))));
        command
    };
    for value in ["blue", "green"] {
        for (id, (_, service)) in &services {
            nodes.spawn(*id, command(&nodes, *id, service));
        }
        if value == "green" {
            assert_eq!(nodes.get("color"), "blue");
        }
        nodes.put("color", value);
        let from_host = format!("--bootstrap-server={}", published(&nodes, 2));
        assert_eq!(
            nodes.until_done(&["get", "color", &from_host]).trim_end(),
            value
        );
        // A node logs its configuration warnings before its first state change.
        nodes.wait_for_log(1, "state changed");
        assert!(!nodes.log(1).contains("Correct"), "{}", nodes.log(1));
        (1..=3).for_each(|id| nodes.kill(id));
    }
    Ok(())
}
