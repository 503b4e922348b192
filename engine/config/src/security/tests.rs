//! Tests that ineffective security settings produce an error or a warning.

use quorate_properties::entries;
use std::path::Path;

const NODE: &str = "node.id=1\nprocess.roles=controller\ncontroller.listener.names=CONTROLLER\n\
    listeners=CLIENT://:1,CONTROLLER://:2\ncontroller.quorum.voters=1@a:2\nlog.dirs=/a\n";
const MAP: &str = "listener.security.protocol.map";

fn warnings(lines: &str) -> Result<Vec<String>, String> {
    let read = crate::reader::read_config(Path::new("a"), entries(&format!("{NODE}{lines}")), "a");
    read.map(|(_, warnings)| warnings)
        .map_err(|error| error.to_string())
}

#[test]
fn misspelt_listener_name_is_rejected_without_printing_secrets() {
    let key = "listener.name.client.ssl.key.password";
    for (lines, part) in [
        (
            format!("{MAP}=CLIENTS:SSL,CONTROLLER:SSL"),
            "CLIENTS is not in listeners",
        ),
        (
            format!("{MAP}=CLIENT:PLAINTEXT,client:SSL"),
            "listener CLIENT",
        ),
        (
            "listener.name.controler.ssl.client.auth=required".into(),
            "CONTROLER is not in",
        ),
        (
            "listener.name.clent.ssl.key.password=hunter2".into(),
            "CLENT is not in",
        ),
        (
            format!("{key}=hunter2\n{}=x", key.replace("client", "CLIENT")),
            "same key",
        ),
        ("ssl.key.pasword=hunter2".into(), "unknown key"),
        ("hunter2".into(), "without a value"),
        ("hunter2==".into(), "without a value"),
    ] {
        let error = warnings(&lines).unwrap_err();
        assert!(
            error.contains(part) && !error.contains("hunter2"),
            "{error}"
        );
    }
}

#[test]
fn harmless_unused_entries_in_the_protocol_map_cause_no_warning() {
    for map in [
        "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,\
         SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL",
        "CLIENT:SSL,CONTROLLER:SSL,BROKER:PLAINTEXT",
    ] {
        assert_eq!(warnings(&format!("{MAP}={map}")), Ok(Vec::new()));
    }
}

#[test]
fn security_setting_without_effect_gets_a_warning() {
    for lines in [
        "ssl.keystore.location=/node.pem",
        "listener.name.client.ssl.client.auth=required",
        "ssl.client.auth=required\nlistener.security.protocol.map=CLIENT:SASL_SSL,\
         CONTROLLER:SASL_SSL",
        "ssl.client.auth=required\nlistener.security.protocol.map=CLIENT:SASL_SSL,CONTROLLER:SSL",
        "sasl.enabled.mechanisms=PLAIN",
        "super.users=User:admin",
        "quorate.acls.file=/acls.txt",
    ] {
        let found = warnings(lines).unwrap();
        assert!(
            matches!(&found[..], [one] if one.contains("has no effect")),
            "{lines}: {found:?}"
        );
    }
}

#[test]
fn setting_for_a_listener_found_only_in_the_protocol_map_causes_a_warning() {
    let map = format!("{MAP}=CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,OUTSIDE:SSL");
    let said = warnings(&format!(
        "{map}\nlistener.name.outside.ssl.client.auth=required"
    ))
    .unwrap();
    assert!(
        said.concat().contains("this listener is not in listeners"),
        "{said:?}"
    );
}

#[test]
fn unsecured_listener_among_secured_ones_gets_a_warning() {
    for (map, warning) in [
        (
            "CLIENT:SASL_SSL,CONTROLLER:PLAINTEXT",
            "CONTROLLER needs no login",
        ),
        (
            "CLIENT:SASL_SSL,CONTROLLER:SSL",
            "CONTROLLER needs no login",
        ),
        ("SASL_SSL:SASL_SSL,CONTROLLER:SSL", "CLIENT has no protocol"),
    ] {
        let said = warnings(&format!("{MAP}={map}")).unwrap();
        assert!(said.concat().contains(warning), "{map}: {said:?}");
    }
}

#[test]
fn listener_name_that_looks_like_a_misspelt_protocol_is_rejected() {
    let text = NODE.replace("CLIENT", "SASL_SLL");
    let error = crate::reader::read_config(Path::new("a"), entries(&text), "a").unwrap_err();
    assert!(
        error
            .to_string()
            .contains("unknown security protocol SASL_SLL"),
        "{error}"
    );
}

#[test]
fn unauthenticated_controller_listener_causes_a_warning_if_acls_allow_everyone() {
    let lines = format!(
        "{MAP}=CLIENT:SASL_SSL,CONTROLLER:SSL\nallow.everyone.if.no.acl.found=true\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    );
    let said = warnings(&lines).unwrap().concat();
    assert!(said.contains("CONTROLLER needs no login"), "{said}");
}
