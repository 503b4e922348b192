//! The `/health`, `/livez` and `/readyz` probes, each of which returns an HTTP status and a body.

use super::maintenance::alarms;
use super::member::{Member, with_timeout};
use super::reachability;
use crate::api::error::Error;
use crate::api::messages::alarm;
use futures_util::future::join_all;
use serde_json::json;

pub const WAITING: &str = "this member waits for a leader of its cluster. Its log says why";

/// The query string of a URL.
#[derive(Clone, Copy)]
pub struct Query<'a>(pub &'a str);

impl<'a> Query<'a> {
    fn values(self, name: &str) -> impl Iterator<Item = &'a str> {
        let pairs = self.0.split('&');
        let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.filter_map(move |(key, value)| (key == name).then_some(value))
    }

    fn excludes(self, name: &str) -> bool {
        self.values("exclude").any(|value| value == name)
    }
}

#[derive(Clone, Copy)]
enum Check {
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
const LIVE: &[Check] = &[Check::SerializableRead];
const READY: &[Check] = &[
    Check::DataCorruption,
    Check::SerializableRead,
    Check::LinearizableRead,
    Check::NonLearner,
    Check::PeerUrl,
];

impl Check {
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
    async fn failure(self, member: Option<&Member>) -> Option<String> {
        let Some(member) = member else {
            return matches!(self, Self::LinearizableRead | Self::NonLearner)
                .then(|| WAITING.to_owned());
        };
        match self {
            Self::DataCorruption => {
                has_alarm(member, alarm::CORRUPT).then(|| "alarm activated: CORRUPT".to_owned())
            }
            Self::SerializableRead => serializable_read(member).await.err(),
            Self::LinearizableRead => linearizable_read(member).await.err(),
            Self::NonLearner if member.node.status().is_voter => None,
            Self::NonLearner if member.lacks_vote() => Some(Error::NO_VOTE.to_string()),
            Self::NonLearner => Some("not supported for learner".to_owned()),
            Self::PeerUrl => Some(reachability::check(member).await.err()?.to_string()),
        }
    }
}

fn has_alarm(member: &Member, kind: i32) -> bool {
    alarms(member).iter().any(|one| one.alarm == kind)
}

/// Checks that the state machine answers a local read.
///
/// The check passes without a read if the cluster is not initialized yet. It also does so whenever
/// the member's state is out of date, whether it is catching up or has a fault.
async fn serializable_read(member: &Member) -> Result<(), String> {
    if !member.cluster.initialized() || !member.health().is_current {
        return Ok(());
    }
    let read = with_timeout(member.node.read_stale(|_| ())).await;
    read.map_err(|error| error.to_string())
}

async fn linearizable_read(member: &Member) -> Result<(), String> {
    if member.node.status().leader.is_none() {
        return Err("this member knows no leader".to_owned());
    }
    if !member.cluster.initialized() {
        return Err("this member has not caught up since its start".to_owned());
    }
    match member.condition().blocking_disk_fault {
        Some(fault) => Err(fault.to_string()),
        None => member.catch_up().await.map_err(|error| error.to_string()),
    }
}

/// Runs the checks behind `etcdctl endpoint health`, which passes only if the member's vote counts.
pub async fn endpoint_health(member: &Member) -> Result<(), Error> {
    member.catch_up().await?;
    Error::NO_VOTE.unless(!member.lacks_vote())?;
    // Learners of older clusters have always passed, and their scripts may wait for that.
    Error::LEARNER.unless(member.node.status().is_voter || member.version() < 3)?;
    reachability::check(member).await
}

pub async fn health(member: Option<&Member>, query: Query<'_>) -> (u16, String) {
    let counts =
        |kind, name| !query.excludes(name) && member.is_some_and(|one| has_alarm(one, kind));
    let is_local = query.values("serializable").next() == Some("true");
    let (status, reason) = match () {
        () if counts(alarm::CORRUPT, "CORRUPT") => (503, "ALARM CORRUPT"),
        () if counts(alarm::NOSPACE, "NOSPACE") => (503, "ALARM NOSPACE"),
        () if !is_local && Check::LinearizableRead.failure(member).await.is_some() => {
            (503, "RAFT NO LEADER")
        }
        () if !is_local && member.is_some_and(Member::lacks_vote) => {
            (503, "VOTE DOES NOT COUNT YET")
        }
        () if !is_local && Check::PeerUrl.failure(member).await.is_some() => {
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
    query: Query<'_>,
) -> Option<(u16, String)> {
    let (all, rest) = [("/livez", LIVE), ("/readyz", READY)]
        .into_iter()
        .find_map(|(probe, all)| Some((all, path.strip_prefix(probe)?)))?;
    let mut all = all.iter().copied();
    let chosen = match rest {
        "" => Vec::from_iter(all.filter(|check| !query.excludes(check.name()))),
        _ => vec![all.find(|check| rest.strip_prefix('/') == Some(check.name()))?],
    };
    let failures = join_all(chosen.iter().map(|check| check.failure(member))).await;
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
