//! Logins, ACLs, certificates, browsers, and the rule for open ports.

use super::one_node;
use crate::common::{
    AuthMethod, Curl, Dev, Secured, Started, TestResult, WAIT_TIMEOUT, quorate, run, scratch_dir,
    voters, wait_for,
};
use quorate_net::blocking_client::BlockingClient;
use quorate_raft::ErrorCode;
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::{ApiResponse, RequestSender};
use serde_json::{Value, json};

/// Three nodes that share a secret.
struct SecretQuorum(Started);

impl SecretQuorum {
    fn start() -> TestResult<Self> {
        let mut quorum = Self(Started::new(3)?);
        let secret = quorum.path("secret");
        quorate(&["secret", "new", &secret], "", WAIT_TIMEOUT).expect_success();
        for id in 1..=3 {
            let http = quorum.0.http(id);
            quorum
                .0
                .start_new(id, &["--secret", &secret, "--http", &http]);
        }
        quorum.0.until_done(&["user", "list", "--secret", &secret]);
        Ok(quorum)
    }

    fn path(&self, name: &str) -> String {
        self.0.dir(1).with_file_name(name).display().to_string()
    }

    fn as_admin(&self, words: &[&str], input: &str) -> String {
        let (secret, server) = (self.path("secret"), self.0.client(1));
        let access = ["--secret", &secret, "--bootstrap-server", &server];
        quorate(&[words, &access].concat(), input, WAIT_TIMEOUT).expect_success()
    }

    /// Adds a user with `flags`, and returns it as a caller of a follower.
    fn add_user(&self, name: &str, flags: &[&str]) -> Curl {
        self.as_admin(
            &[&["user", "add", name, "--save", &self.path(name)], flags].concat(),
            "",
        );
        let settings = self.path(&format!("{name}/librdkafka.properties"));
        let settings = std::fs::read_to_string(settings).expect("the saved settings");
        let password = settings
            .lines()
            .find_map(|line| line.strip_prefix("sasl.password="));
        let login = format!("{name}:{}", password.expect("a password"));
        self.anonymous(name).with(&["--user", &login])
    }

    /// Returns a caller of a follower that has only the CA from the directory of `user`.
    fn anonymous(&self, user: &str) -> Curl {
        let described = self.as_admin(&["quorum", "describe", "--json"], "");
        let described: Value = serde_json::from_str(&described).expect("JSON");
        let follower = described["leader_id"].as_u64().expect("a leader") as u16 % 3 + 1;
        let curl = Curl::new(format!("https://{}", self.0.http(follower)));
        curl.with(&["--cacert", &self.path(&format!("{user}/ca.pem"))])
    }
}

#[test]
fn each_request_is_authorized_with_the_name_and_the_address_of_its_caller() -> TestResult {
    let quorum = SecretQuorum::start()?;
    let ann = quorum.add_user("ann", &["--keys", "ann/"]);
    let bob = quorum.add_user("bob", &["--keys", "bob/"]);
    let anonymous = quorum.anonymous("ann");
    anonymous
        .get("keys/ann/k")
        .expect_problem(401, "unauthenticated");
    for login in ["ann:wrong", "nobody:wrong", "CN=quorate-secret:"] {
        anonymous
            .with(&["--user", login])
            .get("keys/ann/k")
            .expect_problem(401, "unauthenticated");
    }
    let plain = Curl::new(format!("http://{}", quorum.0.http(1)));
    plain.get("keys/ann/k").expect_problem(400, "invalid");

    let create = ann.header("If-None-Match: *").header("Idempotency-Key: 1");
    let offset = create
        .put("keys/ann/k?ttl_ms=600000", "hidden")
        .text("offset");
    assert_eq!(
        create
            .put("keys/ann/k?ttl_ms=600000", "hidden")
            .text("offset"),
        offset
    );
    let lease = ann.post("members/ann/w?ttl_ms=600000", "").text("lease");
    let position = ann.get("keys?prefix=ann/").text("position");
    let key = json!([{ "key": "ann/k", "offset": offset }]);
    for reply in [
        bob.get("keys/ann/k"),
        bob.put("keys/ann/k", ""),
        bob.delete("keys/ann/k"),
        bob.get("keys"),
        bob.get(&format!("watch?prefix=ann/&from={position}")),
        bob.get("log?from=0"),
        bob.post("log", ""),
        bob.post("renew", json!({ "keys": key })),
        bob.post(
            "write",
            json!({ "writes": [{ "key": "bob/k", "value": "", "if_other": key }] }),
        ),
        bob.post("locks/ann/l?ttl_ms=1000", ""),
        bob.get("locks/ann/w"),
        bob.get("members?prefix=ann/"),
        bob.put(&format!("leases/{lease}"), ""),
        bob.delete(&format!("leases/{lease}")),
    ] {
        reply.expect_problem(403, "forbidden");
    }

    // The nodes connect to each other from 127.0.0.1.
    quorum.as_admin(
        &["acl", "add", "allow READ keys:ann/ 127.0.0.2 User:bob"],
        "",
    );
    quorum.as_admin(
        &["acl", "add", "deny READ keys:ann/ 127.0.0.2 User:ann"],
        "",
    );
    let elsewhere = ["--interface", "127.0.0.2"];
    assert_eq!(bob.with(&elsewhere).get("keys/ann/k").body, b"hidden");
    bob.get("keys/ann/k").expect_problem(403, "forbidden");
    ann.with(&elsewhere)
        .get("keys/ann/k")
        .expect_problem(403, "forbidden");
    assert_eq!(ann.get("keys/ann/k").status, 200);

    let mut watch = ann.watch("prefix=ann/");
    watch.next_line();
    let top = quorum.as_admin(&["top", "--interval", "1500ms"], "");
    assert!(
        top.contains("User:ann") && top.contains("http from 127.0.0.1"),
        "{top}"
    );
    let settings = quorum.path("bob/client.properties");
    let by_user = quorum.0.run_client(&["top", "--command-config", &settings]);
    assert!(!by_user.stdout.contains("ann"), "{}", by_user.stdout);
    Ok(())
}

#[test]
fn login_and_its_watch_end_when_the_password_changes_or_the_user_is_removed() -> TestResult {
    let quorum = SecretQuorum::start()?;
    let ann = quorum.add_user("ann", &["--keys", "ann/"]);
    let mut watch = ann.watch("prefix=ann/");
    watch.next_line();
    quorum.as_admin(&["user", "add", "ann"], "p\u{e4}ss:word\n");
    assert_eq!(watch.next_event()["error"]["code"], "unauthenticated");
    ann.get("keys/ann/k").expect_problem(401, "unauthenticated");

    let ann = ann.with(&["--user", "ann:p\u{e4}ss:word"]);
    ann.put("keys/ann/k", "").json();
    quorum.as_admin(&["user", "remove", "ann"], "");
    wait_for("the login ends", || {
        (ann.get("keys/ann/k").status == 401).then_some(())
    });
    Ok(())
}

#[test]
fn certificate_names_the_caller_and_only_a_node_may_act_for_another_user() -> TestResult {
    let mut secured = Secured::format(voters(1).http())?;
    let listener = |name| format!("{name}://{}", secured.voters.listener(1, name));
    let listeners = ["MUTUAL", "CLIENT", "CONTROLLER"].map(listener).join(",");
    secured.voters.set(1, &format!("listeners={listeners}"))?;
    secured.voters.start_all()?;
    let conditions = secured
        .voters
        .client(&["quorum", "policy", "--set", "conditions=on"]);
    run(conditions, "", WAIT_TIMEOUT).expect_success();
    let file = |name| secured.file(name).display().to_string();
    let curl = Curl::new(format!("https://{}", secured.voters.http_address(1)));
    let curl = curl.with(&["--cacert", &file("ca.pem")]);
    assert_eq!(curl.get("keys/k").status, 0);
    curl.with(&["--cert", &file("alice.pem")])
        .put("keys/k", "")
        .json();

    let address = secured.voters.listener(1, "MUTUAL");
    let (host, port) = address.split_once(':').expect("a port");
    let security = secured.security(AuthMethod::Certificate)?;
    let mut alice = BlockingClient::connect(host, port.parse()?, "test", WAIT_TIMEOUT, &security)?;
    let request = ApiVersionsRequest {
        on_behalf_of: vec![RequestSender {
            principal: "User:localhost".to_owned(),
            host: "127.0.0.1".to_owned(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let ApiResponse::ApiVersions(response) = alice.ask(&request.into())? else {
        panic!("another response");
    };
    assert_eq!(response.error_code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    Ok(())
}

#[test]
fn page_in_a_browser_cannot_call_and_a_value_is_no_page() -> TestResult {
    let (_voter, curl) = one_node()?;
    let page = curl.header("Origin: https://page.test");
    page.post("log", "").expect_problem(403, "forbidden");
    page.send("OPTIONS", "keys/k", None)
        .expect_problem(403, "forbidden");
    let rebound = curl.header("Host: page.test").header("Accept-Language: en");
    rebound.get("keys").expect_problem(403, "forbidden");

    let html = curl
        .header("Host: service.test")
        .header("Content-Type: text/html");
    html.put("keys/index.html", "<script>alert(1)</script>")
        .json();
    let value = curl.get("keys/index.html");
    assert_eq!(
        value.header("content-type"),
        Some("application/octet-stream")
    );
    assert_eq!(value.header("x-content-type-options"), Some("nosniff"));
    Ok(())
}

#[test]
fn open_http_port_beyond_loopback_is_refused_before_the_directory_exists() -> TestResult {
    let nodes = Started::new(1)?;
    let refused = nodes.expect_refused_start(1, &["--http", "192.0.2.1:9142"]);
    assert!(
        refused
            .stderr
            .contains("for HTTP at 192.0.2.1:9142 would admit anyone"),
        "{}",
        refused.stderr
    );
    assert!(!nodes.dir(1).exists());
    Ok(())
}

#[test]
fn retry_of_a_user_who_may_not_read_is_refused_instead_of_unknown() -> TestResult {
    let quorum = SecretQuorum::start()?;
    let writer = quorum.add_user("writer", &[]);
    quorum.as_admin(&["acl", "add", "allow WRITE keys:in/ * User:writer"], "");
    let create = writer
        .header("If-None-Match: *")
        .header("Idempotency-Key: 1");
    create.put("keys/in/k", "").json();
    create.put("keys/in/k", "").expect_problem(403, "forbidden");
    Ok(())
}

#[test]
fn secure_dev_quorum_serves_its_user_over_https() -> TestResult {
    let dir = scratch_dir();
    let _dev = Dev::start(dir.path(), 1, |command| {
        command.arg("--secure");
    })?;
    let data = dir.path().join("data");
    let text_after = |file: &str, start: &str| -> TestResult<String> {
        let text = std::fs::read_to_string(data.join(file))?;
        let (_, rest) = text.split_once(start).expect("the file has the setting");
        Ok(rest
            .chars()
            .take_while(|it| !"\"\n".contains(*it))
            .collect())
    };
    let address = text_after("voter-1/server.properties", "http.listener=")?;
    let password = text_after("certs/client.properties", "password=\"")?;
    let authority = data.join("certs/ca.pem");
    let curl =
        Curl::new(format!("https://{address}")).with(&["--cacert", &authority.to_string_lossy()]);
    curl.put("keys/k", "")
        .expect_problem(401, "unauthenticated");
    curl.with(&["-u", &format!("dev:{password}")])
        .put("keys/k", "")
        .json();
    Ok(())
}
