//! The `/health`, `/livez` and `/readyz` probes, each of which returns an HTTP status and a body.

use super::maintenance::active_alarms;
use super::member::{Member, with_timeout};
use super::reachability;
use crate::api::error::Error;
use crate::api::messages::alarm;
use futures_util::future::join_all;
use serde_json::json;

pub const WAITING_FOR_LEADER_MESSAGE: &str =
    "this member waits for a leader of its cluster. Its log says why";

/// The query string of a URL.
#[derive(Clone, Copy)]
pub struct QueryString<'a>(pub &'a str);

impl<'a> QueryString<'a> {
    fn values(self, name: &str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.split('&');
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.filter_map(move |(key, value)| (key == name).then_some(value))
    }

    fn excludes_check(self, name: &str) -> bool {
        self.values("exclude").any(|value| value == name)
    }
}

#[derive(Clone, Copy)]
enum HealthCheck {
    DataCorruption,
    SerializableRead,
    LinearizableRead,
    NonLearner,
    PeerUrl,
}

/// The checks behind `/livez`.
///
/// They are minimal because the member exits by itself if its node fails, and a restart would not
/// help with a full disk, a missing leader or a slow snapshot load.
const LIVENESS_CHECKS: &[HealthCheck] = &[HealthCheck::SerializableRead];
const READINESS_CHECKS: &[HealthCheck] = &[
    HealthCheck::DataCorruption,
    HealthCheck::SerializableRead,
    HealthCheck::LinearizableRead,
    HealthCheck::NonLearner,
    HealthCheck::PeerUrl,
];

impl HealthCheck {
    fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::PeerUrl => "peer_url",
        }
    }

    /// Runs the check, and returns the reason if it fails.
    async fn failure_reason(self, member: Option<&Member>) -> Option<String> {
        let Some(member) = member else {
            return matches!(self, Self::LinearizableRead | Self::NonLearner)
                .then(|| WAITING_FOR_LEADER_MESSAGE.to_owned());
        };
        match self {
            Self::DataCorruption => {
                has_alarm(member, alarm::CORRUPT).then(|| "alarm activated: CORRUPT".to_owned())
            }
            Self::SerializableRead => check_serializable_read(member).await.err(),
            Self::LinearizableRead => check_linearizable_read(member).await.err(),
            Self::NonLearner if member.node.status().is_voter => None,
            Self::NonLearner if member.is_pending_voter() => Some(Error::NO_VOTE.to_string()),
            Self::NonLearner => Some("not supported for learner".to_owned()),
            Self::PeerUrl => Some(
                reachability::check_reachable_from_leader(member)
                    .await
                    .err()?
                    .to_string(),
            ),
        }
    }
}

fn has_alarm(member: &Member, kind: i32) -> bool {
    active_alarms(member).iter().any(|one| one.alarm == kind)
}

/// Checks that the state machine answers a local read.
///
/// The check passes without a read if the cluster is not initialized yet. It also does so whenever
/// the member's state is out of date, whether it is catching up or has a fault.
async fn check_serializable_read(member: &Member) -> Result<(), String> {
    if !member.cluster_id_and_term_offset.initialized() || !member.health().is_current {
        return Ok(());
    }
    let read = with_timeout(member.node.read_stale(|_| ())).await;
    read.map_err(|error| error.to_string())
}

async fn check_linearizable_read(member: &Member) -> Result<(), String> {
    if member.node.status().leader.is_none() {
        return Err("this member knows no leader".to_owned());
    }
    if !member.cluster_id_and_term_offset.initialized() {
        return Err("this member has not caught up since its start".to_owned());
    }
    match member.health_state().blocking_disk_fault {
        Some(fault) => Err(fault.to_string()),
        None => member.catch_up().await.map_err(|error| error.to_string()),
    }
}

/// Runs the checks behind `etcdctl endpoint health`, which passes only if the member's vote counts.
pub async fn endpoint_health(member: &Member) -> Result<(), Error> {
    member.catch_up().await?;
    Error::NO_VOTE.unless(!member.is_pending_voter())?;
    // Below state version 3 a learner passes, and the scripts of such clusters may wait for that.
    Error::LEARNER.unless(member.node.status().is_voter || member.state_version() < 3)?;
    reachability::check_reachable_from_leader(member).await
}

pub async fn serve_health(member: Option<&Member>, query: QueryString<'_>) -> (u16, String) {
    let counts =
        |kind, name| !query.excludes_check(name) && member.is_some_and(|one| has_alarm(one, kind));
    let is_local = query.values("serializable").next() == Some("true");
    let (status, reason) = match () {
        () if counts(alarm::CORRUPT, "CORRUPT") => (503, "ALARM CORRUPT"),
        () if counts(alarm::NOSPACE, "NOSPACE") => (503, "ALARM NOSPACE"),
        () if !is_local
            && HealthCheck::LinearizableRead
                .failure_reason(member)
                .await
                .is_some() =>
        {
            (503, "RAFT NO LEADER")
        }
        () if !is_local && member.is_some_and(Member::is_pending_voter) => {
            (503, "VOTE DOES NOT COUNT YET")
        }
        () if !is_local && HealthCheck::PeerUrl.failure_reason(member).await.is_some() => {
            (503, "PEER URL UNREACHABLE")
        }
        () => (200, ""),
    };
    let text = json!({ "health": reason.is_empty().to_string(), "reason": reason });
    (status, text.to_string())
}

/// Serves `/livez`, `/readyz`, or a single check such as `/readyz/non_learner`. Returns `None` for
/// any other path.
pub async fn run_checks(
    member: Option<&Member>,
    path: &str,
    query: QueryString<'_>,
) -> Option<(u16, String)> {
    let (all, rest) = [("/livez", LIVENESS_CHECKS), ("/readyz", READINESS_CHECKS)]
        .into_iter()
        .find_map(|(probe, all)| Some((all, path.strip_prefix(probe)?)))?;
    let mut all = all.iter().copied();
    let chosen = match rest {
        "" => Vec::from_iter(all.filter(|check| !query.excludes_check(check.name()))),
        _ => vec![all.find(|check| rest.strip_prefix('/') == Some(check.name()))?],
    };
    let failures = join_all(chosen.iter().map(|check| check.failure_reason(member))).await;
    let lines = chosen.iter().zip(&failures);
    let lines = lines.map(|(check, failure)| match failure {
        None => format!("[+]{} ok\n", check.name()),
        Some(cause) => format!("[-]{} failed: {cause}\n", check.name()),
    });
    let list: String = lines.collect();
    Some(match query.values("verbose").next() {
        _ if failures.iter().any(Option::is_some) => (503, list),
        Some(_) => (200, list + "ok\n"),
        None => (200, "ok\n".to_owned()),
    })
}
