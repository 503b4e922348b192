//! Administrative requests that read the users and ACL rules of one node.

use crate::blocking_client::BlockingClient;
use quorate_security::change::RESOURCE_TYPE_KEYS;
use quorate_security::{ClientSecurity, Hash, SecurityError, format_acl_line};
use quorate_types::{ErrorCode, NodeId};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::delete_acls::DeleteAclsFilter;
use quorate_wire::describe_acls::DescribeAclsRequest;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribedUser,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::io;
use std::time::Duration;

/// Timeout for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The wildcard value in Kafka's ACL filters.
const ACL_FILTER_ANY: i8 = 1;

/// Formats a user name and its SCRAM mechanisms as one line.
#[must_use]
pub fn listed_user(name: &str, hashes: impl Iterator<Item = Hash>) -> String {
    let mechanisms: Vec<&str> = hashes.map(Hash::mechanism).collect();
    format!("{name}   {}", mechanisms.join(", "))
}

/// Builds a request that lists all users.
#[must_use]
pub fn list_users() -> ApiRequest {
    DescribeUserScramCredentialsRequest::default().into()
}

/// Builds the requests that list all ACL rules. Those for keys need a request of their own, because
/// nodes hide them from Kafka's tools.
#[must_use]
pub fn list_rules() -> [ApiRequest; 2] {
    [ACL_FILTER_ANY, RESOURCE_TYPE_KEYS].map(|resource_type_filter| {
        ApiRequest::from(DescribeAclsRequest {
            resource_type_filter,
            pattern_type_filter: ACL_FILTER_ANY,
            operation: ACL_FILTER_ANY,
            permission_type: ACL_FILTER_ANY,
            ..Default::default()
        })
    })
}

/// Builds a deletion filter that matches only `rule`.
#[must_use]
pub fn exactly(rule: &AclCreation) -> DeleteAclsFilter {
    DeleteAclsFilter {
        resource_type_filter: rule.resource_type,
        resource_name_filter: Some(rule.resource_name.clone()),
        pattern_type_filter: rule.resource_pattern_type,
        principal_filter: Some(rule.principal.clone()),
        host_filter: Some(rule.host.clone()),
        operation: rule.operation,
        permission_type: rule.permission_type,
    }
}

/// Returns one line for each user or ACL rule in a response.
///
/// # Errors
/// Fails if the response reports an error or has unexpected content.
pub fn listed(response: ApiResponse) -> Result<Vec<String>, SecurityError> {
    let check = |error: ErrorCode, message: Option<String>| {
        if error.is_none() {
            Ok(())
        } else {
            Err(SecurityError::new(
                message.unwrap_or_else(|| error.to_string()),
            ))
        }
    };
    match response {
        ApiResponse::DescribeUserScramCredentials(response) => {
            check(response.error_code, response.error_message)?;
            let line = |user: &DescribedUser| {
                let codes = user.credential_infos.iter().map(|info| info.mechanism);
                let codes: Vec<i8> = codes.collect();
                let hashes = Hash::ALL
                    .into_iter()
                    .filter(|hash| codes.contains(&hash.code()));
                listed_user(&user.user, hashes)
            };
            Ok(response.results.iter().map(line).collect())
        }
        ApiResponse::DescribeAcls(response) => {
            check(response.error_code, response.error_message)?;
            let mut lines = Vec::new();
            for resource in &response.resources {
                for acl in &resource.acls {
                    let rule = format_acl_line(&AclCreation {
                        resource_type: resource.resource_type,
                        resource_name: resource.resource_name.clone(),
                        resource_pattern_type: resource.pattern_type,
                        principal: acl.principal.clone(),
                        host: acl.host.clone(),
                        operation: acl.operation,
                        permission_type: acl.permission_type,
                    });
                    lines.push(rule.ok_or_else(|| {
                        SecurityError::new(
                            "the node returned an ACL that this release cannot parse",
                        )
                    })?);
                }
            }
            Ok(lines)
        }
        _ => Err(SecurityError::new(
            "the response does not match the request",
        )),
    }
}

fn error_message(error: ErrorCode, message: &Option<String>) -> Option<String> {
    let words = || message.clone().unwrap_or_else(|| error.to_string());
    (!error.is_none()).then(words)
}

/// Sends one request over a new connection and returns the response.
///
/// # Errors
/// Fails if the node does not respond.
pub fn ask(
    address: &(String, u16),
    request: &ApiRequest,
    security: &ClientSecurity,
) -> Result<ApiResponse, SecurityError> {
    connect_to_node(address, security)?
        .ask(request)
        .map_err(no_response_error)
}

/// Checks that the node at `address` has the expected node id, cluster id and log history. A Kafka
/// node reports only its cluster id.
///
/// # Errors
/// Fails if the node does not respond or is a different node.
pub fn check_node_identity(
    address: &(String, u16),
    cluster: &DescribeClusterResponse,
    id: NodeId,
    security: &ClientSecurity,
) -> Result<(), SecurityError> {
    let request = DescribeClusterRequest::default().into();
    let ApiResponse::DescribeCluster(found) = ask(address, &request, security)? else {
        return Err(SecurityError::new(
            "the response does not match the request",
        ));
    };
    let other = match error_message(found.error_code, &found.error_message) {
        Some(failure) => return Err(SecurityError::new(failure)),
        None if found.cluster_id != cluster.cluster_id => {
            format!("a node of cluster {}", found.cluster_id)
        }
        None if ![id, -1].contains(&found.node_id) => format!("node {}", found.node_id),
        None if found.node_id == id && ![found.history_id, 0].contains(&cluster.history_id) => {
            "a node without the history of this quorum".to_owned()
        }
        None => return Ok(()),
    };
    let (host, port) = address;
    Err(SecurityError::new(format!(
        "{other} responds at its address {host}:{port}. Check advertised.listeners"
    )))
}

fn connect_to_node(
    (host, port): &(String, u16),
    security: &ClientSecurity,
) -> Result<BlockingClient, SecurityError> {
    BlockingClient::connect(host, *port, "quorate", RESPONSE_TIMEOUT, security)
        .map_err(no_response_error)
}

fn no_response_error(error: io::Error) -> SecurityError {
    SecurityError::new(match error.kind() {
        io::ErrorKind::WouldBlock => {
            format!("it does not respond in {} s", RESPONSE_TIMEOUT.as_secs())
        }
        io::ErrorKind::UnexpectedEof => {
            format!("{error}. The node may be locked, or this port needs other settings")
        }
        _ => error.to_string(),
    })
}

/// Downloads a node's users file and ACL file, in that order. A missing file is `None`.
///
/// # Errors
/// Fails if the node does not respond or rejects the request.
pub fn fetch_user_and_acl_files(
    address: &(String, u16),
    security: &ClientSecurity,
) -> Result<[Option<String>; 2], SecurityError> {
    let request = DescribeUserScramCredentialsRequest {
        wants_files: true,
        ..Default::default()
    };
    let ApiResponse::DescribeUserScramCredentials(mut response) =
        ask(address, &request.into(), security)?
    else {
        return Err(SecurityError::new(
            "the response does not match the request",
        ));
    };
    if let Some(failure) = error_message(response.error_code, &response.error_message) {
        return Err(SecurityError::new(failure));
    }
    let files = response.files.pop().ok_or_else(|| {
        SecurityError::new(
            "the node did not send its files. Choose another node, or copy them by hand",
        )
    })?;
    // The node sends the text that it has decoded, which is UTF-8.
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    Ok([files.users, files.rules].map(|file| file.as_deref().map(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_error_messages_describe_a_timeout_and_a_closed_connection() {
        let said = |kind: io::ErrorKind| no_response_error(kind.into()).to_string();
        assert_eq!(
            said(io::ErrorKind::WouldBlock),
            "it does not respond in 15 s"
        );
        assert!(said(io::ErrorKind::UnexpectedEof).contains("may be locked"));
    }
}
