//! Administrative requests that read and change each node's files of users and ACL rules.
//!
//! A node responds to a change once it has written its file.

use crate::blocking_client::BlockingClient;
use quorate_security::{ClientSecurity, Hash, SecurityError, format_acl_line};
use quorate_types::{ErrorCode, NodeId};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::delete_acls::DeleteAclsFilter;
use quorate_wire::describe_acls::DescribeAclsRequest;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribedUser,
};
use quorate_wire::{ApiKey, ApiRequest, ApiResponse, QUORATE_PEER_FEATURE};
use std::io;
use std::time::Duration;

/// Timeout for each response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The wildcard value in Kafka's ACL filters.
const ACL_FILTER_ANY: i8 = 1;

/// The users or ACL rules that a node reported.
pub struct Listed {
    /// One human-readable line per entry.
    pub lines: Vec<String>,
    /// The rules or user names that `contains` searches.
    searchable_names: Vec<String>,
}

impl Listed {
    /// Returns whether the list contains this rule or user name.
    #[must_use]
    pub fn contains(&self, key: &String) -> bool {
        self.searchable_names.contains(key)
    }
}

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

/// Builds a request that lists all ACL rules.
#[must_use]
pub fn list_rules() -> ApiRequest {
    DescribeAclsRequest {
        resource_type_filter: ACL_FILTER_ANY,
        pattern_type_filter: ACL_FILTER_ANY,
        operation: ACL_FILTER_ANY,
        permission_type: ACL_FILTER_ANY,
        ..Default::default()
    }
    .into()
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

/// Extracts the users or ACL rules from a response.
///
/// # Errors
/// Fails if the response reports an error or has unexpected content.
pub fn listed(response: ApiResponse) -> Result<Listed, SecurityError> {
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
            Ok(Listed {
                lines: response.results.iter().map(line).collect(),
                searchable_names: response.results.into_iter().map(|user| user.user).collect(),
            })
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
            let searchable_names = lines.clone();
            Ok(Listed {
                lines,
                searchable_names,
            })
        }
        _ => Err(SecurityError::new(
            "the response does not match the request",
        )),
    }
}

/// Returns the first error in the response to a change, if any.
fn first_error(response: &ApiResponse) -> Option<SecurityError> {
    let first = match response {
        ApiResponse::AlterUserScramCredentials(response) => {
            let mut results = response.results.iter();
            results.find_map(|one| error_message(one.error_code, &one.error_message))
        }
        ApiResponse::CreateAcls(response) => {
            let mut results = response.results.iter();
            results.find_map(|one| error_message(one.error_code, &one.error_message))
        }
        ApiResponse::DeleteAcls(response) => {
            let mut results = response.filter_results.iter();
            results.find_map(|one| error_message(one.error_code, &one.error_message))
        }
        _ => Some("the response does not match the request".to_owned()),
    };
    first.map(SecurityError::new)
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

/// Sends a change to one node, and waits until the node has written it.
///
/// # Errors
/// Fails if the node rejects the change or does not respond.
pub fn change_node(
    address: &(String, u16),
    security: &ClientSecurity,
    request: &ApiRequest,
) -> Result<(), SecurityError> {
    let mut client = connect_to_node(address, security)?;
    // A Quorate node without FetchState would report a success before it has tried to write.
    if client.has_feature(QUORATE_PEER_FEATURE) && !client.serves(ApiKey::FetchState) {
        return Err(SecurityError::new(
            "the node runs a release before 0.8.0. Upgrade the nodes before their clients",
        ));
    }
    let response = client.ask(request).map_err(no_response_error)?;
    first_error(&response).map_or(Ok(()), Err)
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
