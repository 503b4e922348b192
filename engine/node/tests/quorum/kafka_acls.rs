//! Tests that responses under ACL rules have the form that Kafka's tools expect.

use crate::common::{TestResult, call, commit_offset, committed_offset, voters};
use crate::quorum::logged_access::{create, log_in, quorum_with_access_in_log, rules};
use crate::quorum::restoring::run_client;
use quorate_net::access::exactly;
use quorate_raft::ErrorCode;
use quorate_wire::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use quorate_wire::delete_groups::{DeleteGroupsRequest, DeleteGroupsResponse};

#[test]
fn a_denied_group_does_not_fail_the_other_groups_of_a_request() -> TestResult {
    let secured = quorum_with_access_in_log(voters(1))?;
    let mut rule = rules("deny DELETE topic:theirs * alice");
    rule[0].resource_type = 3;
    assert_eq!(create(&secured, rule)?, [ErrorCode::NONE]);
    let groups = ["ours", "theirs"];
    for group in groups {
        assert_eq!(
            commit_offset(secured.voters.port(1), group, 1),
            ErrorCode::NONE
        );
    }
    let request = DeleteGroupsRequest {
        groups_names: groups.map(str::to_owned).into(),
    };
    let response = log_in(&secured, 1)?.ask(&request.into())?;
    let response = DeleteGroupsResponse::try_from(response).expect("the same API");
    let results: Vec<_> = response
        .results
        .iter()
        .map(|group| (&*group.group_id, group.error_code))
        .collect();
    assert_eq!(
        results,
        [
            ("ours", ErrorCode::NONE),
            ("theirs", ErrorCode::GROUP_AUTHORIZATION_FAILED)
        ]
    );
    assert_eq!(
        groups.map(|group| committed_offset(&secured.voters, group)),
        [None, Some(1)]
    );
    Ok(())
}

#[test]
fn ipv6_acl_host_is_returned_in_java_format() -> TestResult {
    let secured = quorum_with_access_in_log(voters(1))?;
    let mut rule = rules("allow READ topic ::1 bob");
    rule[0].host = "0:0:0:0:0:0:0:1".to_owned();
    assert_eq!(create(&secured, rule.clone())?, [ErrorCode::NONE]);
    assert!(run_client(&secured.voters, &["acl", "list"]).contains("topic ::1 User:bob"));
    let request = DeleteAclsRequest {
        filters: vec![exactly(&rule[0])],
        ..Default::default()
    };
    let response: DeleteAclsResponse = call(secured.voters.port(1), request);
    assert_eq!(
        response.filter_results[0].matching_acls[0].host,
        rule[0].host
    );
    Ok(())
}
