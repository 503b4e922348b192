//! Requests that read and change the users and ACL rules stored in the log.

use crate::retry::Retry;
use crate::session::Session;
use crate::{Client, ClientError};
use quorate_types::ErrorCode;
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
use quorate_wire::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use std::cell::Cell;

/// Builds a request that asks where a node stores users and ACL rules. Kafka's nodes respond with
/// one unknown user instead.
#[must_use]
pub fn access_storage_request() -> DescribeUserScramCredentialsRequest {
    DescribeUserScramCredentialsRequest {
        users: Some(vec![UserName::default()]),
        wants_status: true,
        ..Default::default()
    }
}

impl Client {
    /// Returns the leader's access control status, or the default if the leader is a Kafka node or
    /// has security disabled.
    pub async fn access_storage_status(
        &mut self,
        request: DescribeUserScramCredentialsRequest,
    ) -> Result<AccessStatus, ClientError> {
        let status = at_leader!(self, |session| session.access_storage_status(&request));
        match status {
            Err(ClientError::Unsupported { .. }) => Ok(AccessStatus::default()),
            status => status,
        }
    }

    /// Changes or deletes a user. Returns `false` if the first attempt did not find the user. A
    /// retry returns `true`, because an earlier attempt may have deleted the user.
    pub async fn alter_user(
        &mut self,
        request: AlterUserScramCredentialsRequest,
    ) -> Result<bool, ClientError> {
        let tries = Cell::new(0);
        at_leader!(self, |session| async {
            tries.set(tries.get() + 1);
            let call = session
                .transport
                .call(request.clone(), session.response_timeout);
            let response: AlterUserScramCredentialsResponse = call.await?;
            for user in response.results {
                if user.error_code == ErrorCode::RESOURCE_NOT_FOUND {
                    return Ok(tries.get() > 1);
                }
                let api = ApiKey::AlterUserScramCredentials;
                session.check_error_code(api, user.error_code, user.error_message)?;
            }
            Ok(true)
        })
    }

    /// Adds ACL rules and waits for the commit.
    pub async fn create_acls(&mut self, request: CreateAclsRequest) -> Result<(), ClientError> {
        at_leader!(self, |session| async {
            let call = session
                .transport
                .call(request.clone(), session.response_timeout);
            let response: CreateAclsResponse = call.await?;
            (response.results.into_iter()).try_for_each(|rule| {
                session.check_error_code(ApiKey::CreateAcls, rule.error_code, rule.error_message)
            })
        })
    }

    /// Deletes ACL rules and returns the index of the first filter that matched nothing. Returns
    /// `None` after a retry, because an earlier attempt may have deleted the rules.
    pub async fn delete_acls(
        &mut self,
        request: DeleteAclsRequest,
    ) -> Result<Option<usize>, ClientError> {
        let tries = Cell::new(0);
        at_leader!(self, |session| async {
            tries.set(tries.get() + 1);
            let call = session
                .transport
                .call(request.clone(), session.response_timeout);
            let response: DeleteAclsResponse = call.await?;
            let results = response.filter_results;
            let unknown = results.iter().position(|it| it.matching_acls.is_empty());
            for filter in results {
                session.check_error_code(
                    ApiKey::DeleteAcls,
                    filter.error_code,
                    filter.error_message,
                )?;
            }
            Ok(unknown.filter(|_| tries.get() == 1))
        })
    }

    /// Asks the leader to import its user and ACL files into the log. The files must match
    /// `checksum`.
    pub async fn import_access_files(&mut self, checksum: i64) -> Result<(), ClientError> {
        let request = UpdateFeaturesRequest::for_access_import(checksum);
        at_leader!(self, |session| async {
            let call = session
                .transport
                .call(request.clone(), session.response_timeout);
            let response: UpdateFeaturesResponse = call.await?;
            let (error, message) = (response.error_code, response.error_message);
            session.check_error_code(ApiKey::UpdateFeatures, error, message)
        })
    }
}

impl Session {
    async fn access_storage_status(
        &mut self,
        request: &DescribeUserScramCredentialsRequest,
    ) -> Result<AccessStatus, ClientError> {
        let call = self.transport.call(request.clone(), self.response_timeout);
        let mut response: DescribeUserScramCredentialsResponse = call.await?;
        // A node without authentication returns these errors.
        let lacks_users = [ErrorCode::SECURITY_DISABLED, ErrorCode::INVALID_REQUEST];
        if !lacks_users.contains(&response.error_code) {
            let api = ApiKey::DescribeUserScramCredentials;
            self.check_error_code(api, response.error_code, response.error_message)?;
        }
        Ok(response.status.pop().unwrap_or_default())
    }
}
