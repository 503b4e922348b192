//! Reads and changes the log's settings, such as `cleanup.policy`.

use crate::retry::Retry;
use crate::session::Session;
use crate::{Client, ClientError};
use quorate_wire::ApiKey;
use quorate_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse, TOPIC_RESOURCE,
};
use quorate_wire::incremental_alter_configs::{
    AlteredConfig, AlteredResource, DELETE, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
};

impl Client {
    /// Returns the log's writable settings, such as retention, as name-value pairs.
    ///
    /// # Errors
    /// Fails if no leader responds before the deadline.
    pub async fn log_settings(&mut self) -> Result<Vec<(String, String)>, ClientError> {
        at_leader!(self, |session| session.log_settings())
    }

    /// Changes log settings and waits for the commit. A value of `None` restores the default.
    ///
    /// # Errors
    /// Returns `Server` if the leader rejects the change. Also fails when the deadline passes.
    pub async fn change_log_settings(
        &mut self,
        settings: &[(String, Option<String>)],
    ) -> Result<(), ClientError> {
        at_leader!(self, |session| session.change_log_settings(settings))
    }
}

impl Session {
    async fn log_settings(&mut self) -> Result<Vec<(String, String)>, ClientError> {
        let request = DescribeConfigsRequest {
            resources: vec![DescribeConfigsResource {
                resource_type: TOPIC_RESOURCE,
                resource_name: self.topic.clone(),
                configuration_keys: None,
            }],
            ..Default::default()
        };
        let response: DescribeConfigsResponse =
            self.transport.call(request, self.response_timeout).await?;
        let result = response.results.into_iter().next();
        let result =
            result.ok_or_else(|| self.incomplete_response_error(ApiKey::DescribeConfigs))?;
        self.check_error_code(
            ApiKey::DescribeConfigs,
            result.error_code,
            result.error_message,
        )?;
        let configs = result
            .configs
            .into_iter()
            .filter(|config| !config.read_only);
        let settings = configs.map(|config| (config.name, config.value.unwrap_or_default()));
        Ok(settings.collect())
    }

    async fn change_log_settings(
        &mut self,
        settings: &[(String, Option<String>)],
    ) -> Result<(), ClientError> {
        let configs = settings.iter().map(|(name, value)| AlteredConfig {
            name: name.clone(),
            config_operation: if value.is_some() { 0 } else { DELETE },
            value: value.clone(),
        });
        let request = IncrementalAlterConfigsRequest {
            sender: Vec::new(),
            resources: vec![AlteredResource {
                resource_type: TOPIC_RESOURCE,
                resource_name: self.topic.clone(),
                configs: configs.collect(),
            }],
            validate_only: false,
        };
        let response: IncrementalAlterConfigsResponse =
            self.transport.call(request, self.response_timeout).await?;
        let api = ApiKey::IncrementalAlterConfigs;
        let result = response.responses.into_iter().next();
        let result = result.ok_or_else(|| self.incomplete_response_error(api))?;
        self.check_error_code(api, result.error_code, result.error_message)
    }
}
