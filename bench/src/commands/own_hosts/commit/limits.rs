//! Keeps a load below the size limits of a log that the user runs.
//!
//! Beyond `retention.bytes`, the load would push the user's records out of the log. Beyond
//! `log.max.bytes`, the leader would refuse the user's appends.

use crate::clients::leader::{self, Leader};
use crate::measure::Outcome;
use quorate_net::blocking_client::BlockingClient;
use quorate_wire::ApiResponse;
use quorate_wire::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, NODE_RESOURCE, TOPIC_RESOURCE,
};
use quorate_wire::describe_log_dirs::DescribeLogDirsRequest;
use std::collections::BTreeMap;

/// The share of a limit that a load may reach. The rest is left for other writers.
const USABLE_LIMIT_FRACTION: f64 = 0.9;

/// The space below the lowest size limit of a log.
pub(super) struct Headroom {
    pub(super) bytes: f64,
    /// The name of the limit, and what happens beyond it.
    limit_description: &'static str,
}

impl Headroom {
    /// Asks the leader for its limits, and returns `None` if it reports none.
    pub(super) fn read(leader: &Leader) -> Outcome<Option<Self>> {
        let mut client = leader::connect(&leader.address, &leader.security)?;
        let topic = &leader.topic.name;
        let mut settings = read_settings(&mut client, NODE_RESOURCE, &leader.id.to_string())?;
        settings.extend(read_settings(&mut client, TOPIC_RESOURCE, topic)?);
        let policy = settings.get("cleanup.policy");
        let deletes = policy.is_some_and(|policy| policy.contains("delete"));
        // A setting without a limit is -1, which does not parse.
        let bytes_of = |name: &str| settings.get(name)?.parse::<u64>().ok();
        let limits = [
            bytes_of("retention.bytes")
                .filter(|_| deletes)
                .map(|bytes| (bytes, "retention.bytes, and deletes its oldest records")),
            bytes_of("log.max.bytes")
                .map(|bytes| (bytes, "log.max.bytes, and refuses all appends")),
        ];
        let Some((bytes, limit_description)) = limits.into_iter().flatten().min() else {
            return Ok(None);
        };
        let used = read_log_size(&mut client, topic)?;
        let bytes = (USABLE_LIMIT_FRACTION * bytes as f64 - used as f64).max(0.0);
        Ok(Some(Self {
            bytes,
            limit_description,
        }))
    }

    /// Explains why a run does not begin, or does not go on.
    pub(super) fn error_message(&self) -> String {
        format!(
            "this run does not fit into the {:.1} MB that it may append. With more, the log soon \
             reaches {}. Choose a smaller run with --rate, --seconds or --clients, or accept that \
             with --ignore-limits",
            self.bytes / 1e6,
            self.limit_description
        )
    }
}

fn read_settings(
    client: &mut BlockingClient,
    resource_type: i8,
    name: &str,
) -> Outcome<BTreeMap<String, String>> {
    let request = DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type,
            resource_name: name.to_owned(),
            configuration_keys: None,
        }],
        ..Default::default()
    };
    let ApiResponse::DescribeConfigs(mut response) = client.ask(&request.into())? else {
        return Err("the response belongs to another API".into());
    };
    let result = response.results.pop().ok_or("the response is empty")?;
    if !result.error_code.is_none() {
        return Err(result.error_code.to_string().into());
    }
    let settings = result.configs.into_iter();
    Ok(settings
        .filter_map(|one| Some((one.name, one.value?)))
        .collect())
}

fn read_log_size(client: &mut BlockingClient, topic: &str) -> Outcome<i64> {
    let request = DescribeLogDirsRequest { topics: None };
    let ApiResponse::DescribeLogDirs(response) = client.ask(&request.into())? else {
        return Err("the response belongs to another API".into());
    };
    let topics = response.results.iter().flat_map(|dir| &dir.topics);
    let partitions = topics
        .filter(|one| one.name == topic)
        .flat_map(|one| &one.partitions);
    let size = partitions.map(|partition| partition.partition_size).max();
    Ok(size.ok_or("the leader does not report the size of the log")?)
}
