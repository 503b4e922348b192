//! The response that lists users, from a file or from the log. It has no secrets.

use crate::login::scram::Hash;
use quorate_types::ErrorCode;
use quorate_wire::ApiResponse;
use quorate_wire::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribedUser,
};
use std::collections::BTreeSet;

/// Builds a DescribeUserScramCredentials response. `all` returns every user name, and `iterations`
/// returns the iteration count of a credential if it exists.
pub(super) fn describe_users<'a>(
    request: &'a DescribeUserScramCredentialsRequest,
    all: impl FnOnce() -> BTreeSet<&'a str>,
    iterations: impl Fn(&str, Hash) -> Option<u32>,
) -> ApiResponse {
    let names = match request.users.as_deref() {
        None | Some([]) => all(),
        Some(asked) => asked.iter().map(|user| &*user.name).collect(),
    };
    let describe = |name: &str| {
        let info = |hash: Hash| {
            Some(CredentialInfo {
                mechanism: hash.code(),
                iterations: i32::try_from(iterations(name, hash)?).unwrap_or(i32::MAX),
            })
        };
        let mut user = DescribedUser {
            user: name.to_owned(),
            credential_infos: Hash::ALL.into_iter().filter_map(info).collect(),
            ..Default::default()
        };
        if user.credential_infos.is_empty() {
            user.error_code = ErrorCode::RESOURCE_NOT_FOUND;
            user.error_message = Some("there is no such user".to_owned());
        }
        user
    };
    DescribeUserScramCredentialsResponse {
        results: names.into_iter().map(describe).collect(),
        ..Default::default()
    }
    .into()
}
