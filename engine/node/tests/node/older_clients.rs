//! Tests that a node serves the commands of older releases, unless their backup would be wrong.

use crate::common::keys::set_policy;
use crate::common::{FailureDetection, Secured, TOPIC, TestResult, WAIT_TIMEOUT, voters};
use quorate_client::ErrorCode;
use quorate_net::blocking_client::BlockingClient;
use quorate_testbed::Voters;
use quorate_wire::api_versions::ApiVersionsRequest;
use quorate_wire::list_groups::{ListGroupsRequest, ListGroupsResponse};

/// Connects to the sole voter like the `quorate` command of `release`.
fn connect_as(nodes: &Voters, release: &str) -> TestResult<BlockingClient> {
    let (port, security) = (nodes.port(1), Default::default());
    let mut client =
        BlockingClient::connect("127.0.0.1", port, "quorate", WAIT_TIMEOUT, &security)?;
    let introduction = ApiVersionsRequest {
        client_software_name: "quorate".to_owned(),
        client_software_version: release.to_owned(),
        ..Default::default()
    };
    client.ask(&introduction.into())?;
    Ok(client)
}

fn list_groups(client: &mut BlockingClient) -> TestResult<ErrorCode> {
    let response = client.ask(&ListGroupsRequest::default().into())?;
    Ok(ListGroupsResponse::try_from(response)
        .expect("its response")
        .error_code)
}

/// Returns the releases whose backup is refused, and checks that each can still list the groups.
fn refused_backups(nodes: &Voters) -> TestResult<Vec<&'static str>> {
    let mut refused = Vec::new();
    for release in ["0.3.0", "0.4.0", "0.7.0", "0.8.0", "0.30.0"] {
        let mut client = connect_as(nodes, release)?;
        assert_eq!(list_groups(&mut client)?, ErrorCode::NONE, "{release}");
        // A backup reads the voters, and then the offsets of the groups.
        client.describe_quorum(TOPIC)?;
        match list_groups(&mut client)? {
            ErrorCode::POLICY_VIOLATION => refused.push(release),
            error => assert_eq!(error, ErrorCode::NONE, "{release}"),
        }
    }
    Ok(refused)
}

#[test]
fn older_backup_is_refused_once_it_would_lack_the_users_or_the_expiry() -> TestResult {
    let secured = Secured::of(voters(1).failure_detection(FailureDetection::Fixed))?;
    let nodes = &secured.voters;
    set_policy(nodes, &["conditions=on"]).expect_success();
    assert_eq!(refused_backups(nodes)?, [""; 0]);
    secured.switch();
    assert_eq!(refused_backups(nodes)?, ["0.3.0"]);
    nodes.wait_for_log(1, &["would lose them"]);
    set_policy(nodes, &["expiry=on"]).expect_success();
    assert_eq!(refused_backups(nodes)?, ["0.3.0", "0.4.0", "0.7.0"]);
    nodes.wait_for_log(1, &["would never expire"]);
    Ok(())
}
