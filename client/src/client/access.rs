//! Asks the leader about users and rules, and has it change those in its log.

use crate::session::Session;
use crate::tries::Tries;
use crate::{Client, ClientError};
use quorate_raft::ErrorCode;
use quorate_wire::ApiKey;
use quorate_wire::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use quorate_wire::create_acls::{CreateAclsRequest, CreateAclsResponse};
use quorate_wire::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use quorate_wire::describe_user_scram_credentials::{
    AccessStatus, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    UserName,
};
use quorate_wire::update_features::{
    ACCESS_FEATURE, FeatureUpdate, UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use std::cell::Cell;

/// Asks where a node keeps users and rules. An older release lists one unknown user instead.
#[doc(hidden)]
#[must_use]
pub fn status_request() -> DescribeUserScramCredentialsRequest {
    DescribeUserScramCredentialsRequest {
        users: Some(vec![UserName::default()]),
        wants_status: true,
        ..Default::default()
    }
}

#[doc(hidden)]
impl Client {
    /// The leader's status. An older release, and a node without security, has the default.
    pub async fn access_status(
        &mut self,
        request: DescribeUserScramCredentialsRequest,
    ) -> Result<AccessStatus, ClientError> {
        let status = at_leader!(self, |session| session.access_status(&request));
        match status {
            Err(ClientError::Unsupported { .. }) => Ok(AccessStatus::default()),
            status => status,
        }
    }

    /// Returns whether the log had the user to be removed. After a lost response, an earlier try
    /// may have removed it.
    pub async fn alter_user(
        &mut self,
        request: AlterUserScramCredentialsRequest,
    ) -> Result<bool, ClientError> {
        let tries = Cell::new(0);
        at_leader!(self, |session| async {
            tries.set(tries.get() + 1);
            let call = session.transport.call(request.clone(), session.limit);
            let response: AlterUserScramCredentialsResponse = call.await?;
            for user in response.results {
                if user.error_code == ErrorCode::RESOURCE_NOT_FOUND {
                    return Ok(tries.get() > 1);
                }
                let api = ApiKey::AlterUserScramCredentials;
                session.check(api, user.error_code, user.error_message)?;
            }
            Ok(true)
        })
    }

    pub async fn add_rules(&mut self, request: CreateAclsRequest) -> Result<(), ClientError> {
        at_leader!(self, |session| async {
            let call = session.transport.call(request.clone(), session.limit);
            let response: CreateAclsResponse = call.await?;
            (response.results.into_iter()).try_for_each(|rule| {
                session.check(ApiKey::CreateAcls, rule.error_code, rule.error_message)
            })
        })
    }

    /// Returns the place of the first filter that matched no rule, as [`Self::alter_user`] would.
    pub async fn remove_rules(
        &mut self,
        request: DeleteAclsRequest,
    ) -> Result<Option<usize>, ClientError> {
        let tries = Cell::new(0);
        at_leader!(self, |session| async {
            tries.set(tries.get() + 1);
            let call = session.transport.call(request.clone(), session.limit);
            let response: DeleteAclsResponse = call.await?;
            let results = response.filter_results;
            let unknown = results.iter().position(|it| it.matching_acls.is_empty());
            for filter in results {
                session.check(ApiKey::DeleteAcls, filter.error_code, filter.error_message)?;
            }
            Ok(unknown.filter(|_| tries.get() == 1))
        })
    }

    /// Has the leader import its files, which must have this checksum.
    pub async fn switch_access(&mut self, checksum: i64) -> Result<(), ClientError> {
        let request = UpdateFeaturesRequest {
            feature_updates: vec![FeatureUpdate {
                feature: format!("{ACCESS_FEATURE}@{checksum}"),
                max_version_level: 1,
                ..Default::default()
            }],
            ..Default::default()
        };
        at_leader!(self, |session| async {
            let call = session.transport.call(request.clone(), session.limit);
            let response: UpdateFeaturesResponse = call.await?;
            let (error, message) = (response.error_code, response.error_message);
            session.check(ApiKey::UpdateFeatures, error, message)
        })
    }
}

impl Session {
    async fn access_status(
        &mut self,
        request: &DescribeUserScramCredentialsRequest,
    ) -> Result<AccessStatus, ClientError> {
        let call = self.transport.call(request.clone(), self.limit);
        let mut response: DescribeUserScramCredentialsResponse = call.await?;
        // The refusals of a node that has no logins.
        let lacks_users = [ErrorCode::SECURITY_DISABLED, ErrorCode::INVALID_REQUEST];
        if !lacks_users.contains(&response.error_code) {
            let api = ApiKey::DescribeUserScramCredentials;
            self.check(api, response.error_code, response.error_message)?;
        }
        Ok(response.status.pop().unwrap_or_default())
    }
}
