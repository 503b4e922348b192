//! Reads and changes the files of users and rules that each node has, for administrators.
//!
//! A node responds to a change when it is written. Release 0.2.0 responds before that, so whoever
//! asks also looks until the change is there.

use crate::blocking_client::BlockingClient;
use quorate_properties::text_of;
use quorate_raft::{ErrorCode, NodeId};
use quorate_security::{ClientSecurity, Hash, SecurityError, rule_line};
use quorate_wire::create_acls::AclCreation;
use quorate_wire::delete_acls::DeleteAclsFilter;
use quorate_wire::describe_acls::DescribeAclsRequest;
use quorate_wire::describe_cluster::{DescribeClusterRequest, DescribeClusterResponse};
use quorate_wire::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, DescribedUser,
};
use quorate_wire::{ApiRequest, ApiResponse};
use std::time::Duration;
use std::{io, thread};

/// How long a node may take for each response.
const PATIENCE: Duration = Duration::from_secs(15);

/// How often and how soon it is asked whether it has written its file.
const LOOKS: usize = 40;
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// Any of them, in a filter of Kafka's protocol.
const ANY: i8 = 1;

/// What a node has, one entry a line.
pub struct Listed {
    /// For people.
    pub lines: Vec<String>,
    /// What is looked for: the rules, or the names of users.
    keys: Vec<String>,
    /// How often the password of each user was hashed.
    iterations: Vec<(String, i32)>,
}

impl Listed {
    /// Whether it has this rule, or a user of this name.
    #[must_use]
    pub fn contains(&self, key: &String) -> bool {
        self.keys.contains(key)
    }

    /// Whether the password of a user was hashed so often. It tells a new one from the old one.
    #[must_use]
    pub fn has_hashed(&self, user: &str, iterations: i32) -> bool {
        let mut all = self.iterations.iter();
        all.any(|(name, times)| name == user && *times == iterations)
    }
}

/// A user as one line.
#[must_use]
pub fn listed_user(name: &str, hashes: impl Iterator<Item = Hash>) -> String {
    let mechanisms: Vec<&str> = hashes.map(Hash::mechanism).collect();
    format!("{name}   {}", mechanisms.join(", "))
}

/// Asks for all users.
#[must_use]
pub fn list_users() -> ApiRequest {
    DescribeUserScramCredentialsRequest::default().into()
}

/// Asks for all rules.
#[must_use]
pub fn list_rules() -> ApiRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..Default::default()
    }
    .into()
}

/// What only this rule matches.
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

/// A node's users or rules.
///
/// # Errors
/// The reason why it does not say them.
pub fn listed(response: ApiResponse) -> Result<Listed, SecurityError> {
    let check = |error: ErrorCode, message: Option<String>| match error.is_none() {
        true => Ok(()),
        false => Err(SecurityError::new(
            message.unwrap_or_else(|| error.to_string()),
        )),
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
            let iterations = response.results.iter().flat_map(|user| {
                let infos = user.credential_infos.iter();
                infos.map(|info| (user.user.clone(), info.iterations))
            });
            Ok(Listed {
                lines: response.results.iter().map(line).collect(),
                iterations: iterations.collect(),
                keys: response.results.into_iter().map(|user| user.user).collect(),
            })
        }
        ApiResponse::DescribeAcls(response) => {
            check(response.error_code, response.error_message)?;
            let mut lines = Vec::new();
            for resource in &response.resources {
                for acl in &resource.acls {
                    let rule = rule_line(&AclCreation {
                        resource_type: resource.resource_type,
                        resource_name: resource.resource_name.clone(),
                        resource_pattern_type: resource.pattern_type,
                        principal: acl.principal.clone(),
                        host: acl.host.clone(),
                        operation: acl.operation,
                        permission_type: acl.permission_type,
                    });
                    lines.push(rule.ok_or_else(|| SecurityError::new("it has an unknown rule"))?);
                }
            }
            let keys = lines.clone();
            Ok(Listed {
                lines,
                keys,
                iterations: Vec::new(),
            })
        }
        _ => Err(SecurityError::new("it responds to something else")),
    }
}

/// Why a node did not take a change.
fn refusal(response: &ApiResponse) -> Option<SecurityError> {
    let first = match response {
        ApiResponse::AlterUserScramCredentials(response) => {
            let mut results = response.results.iter();
            results.find_map(|one| failure(one.error_code, &one.error_message))
        }
        ApiResponse::CreateAcls(response) => {
            let mut results = response.results.iter();
            results.find_map(|one| failure(one.error_code, &one.error_message))
        }
        ApiResponse::DeleteAcls(response) => {
            let mut results = response.filter_results.iter();
            results.find_map(|one| failure(one.error_code, &one.error_message))
        }
        _ => Some("it responds to something else".to_owned()),
    };
    first.map(SecurityError::new)
}

fn failure(error: ErrorCode, message: &Option<String>) -> Option<String> {
    let words = || message.clone().unwrap_or_else(|| error.to_string());
    (!error.is_none()).then(words)
}

/// Asks one node.
///
/// # Errors
/// It does not respond.
pub fn ask(
    address: &(String, u16),
    request: &ApiRequest,
    security: &ClientSecurity,
) -> Result<ApiResponse, SecurityError> {
    open(address, security)?.ask(request).map_err(no_response)
}

/// Checks that node `id` of this cluster and history is the one at `address`. Release 0.2.0 names
/// only its cluster.
///
/// # Errors
/// It does not respond, or it is another node.
#[doc(hidden)]
pub fn check_node(
    address: &(String, u16),
    cluster: &DescribeClusterResponse,
    id: NodeId,
    security: &ClientSecurity,
) -> Result<(), SecurityError> {
    let request = DescribeClusterRequest::default().into();
    let ApiResponse::DescribeCluster(found) = ask(address, &request, security)? else {
        return Err(SecurityError::new("it responds to something else"));
    };
    let other = match failure(found.error_code, &found.error_message) {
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

fn open(
    (host, port): &(String, u16),
    security: &ClientSecurity,
) -> Result<BlockingClient, SecurityError> {
    BlockingClient::connect(host, *port, "quorate", PATIENCE, security).map_err(no_response)
}

fn no_response(error: io::Error) -> SecurityError {
    SecurityError::new(match error.kind() {
        io::ErrorKind::WouldBlock => format!("it does not respond in {} s", PATIENCE.as_secs()),
        io::ErrorKind::UnexpectedEof => {
            format!("{error}. The node may be locked, or this port needs other settings")
        }
        _ => error.to_string(),
    })
}

/// The texts of a node's users and rules. A file that the node does not have is `None`.
///
/// # Errors
/// It does not respond, or refuses.
#[doc(hidden)]
pub fn fetch_files(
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
        return Err(SecurityError::new("it responds to something else"));
    };
    if let Some(failure) = failure(response.error_code, &response.error_message) {
        return Err(SecurityError::new(failure));
    }
    let files = response.files.pop().ok_or_else(|| {
        SecurityError::new("its release gives no files. Choose another node, or copy them by hand")
    })?;
    Ok([files.users, files.rules].map(|file| file.as_deref().map(text_of)))
}

/// Has a node change its file, and waits until it counts.
///
/// # Errors
/// It refuses, or does not do it.
pub fn change_node(
    address: &(String, u16),
    security: &ClientSecurity,
    request: &ApiRequest,
    list: &ApiRequest,
    is_done: impl Fn(&Listed) -> bool,
) -> Result<(), SecurityError> {
    // The change may take this user's password or rights. So one login serves all requests.
    let mut client = open(address, security)?;
    if let Some(refusal) = refusal(&client.ask(request).map_err(no_response)?) {
        return Err(refusal);
    }
    #[allow(clippy::disallowed_methods)] // a caller that may wait
    for _ in 0..LOOKS {
        let known = listed(client.ask(list).map_err(no_response)?);
        if known.ok().is_none_or(|known| is_done(&known)) {
            return Ok(());
        }
        thread::sleep(LOOK_INTERVAL);
    }
    Err(SecurityError::new(
        "it did not write the change. Its log says why",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silent_node_and_closed_connection_are_explained() {
        let said = |kind: io::ErrorKind| no_response(kind.into()).to_string();
        assert_eq!(
            said(io::ErrorKind::WouldBlock),
            "it does not respond in 15 s"
        );
        assert!(said(io::ErrorKind::UnexpectedEof).contains("may be locked"));
    }
}
