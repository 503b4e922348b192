//! Finds out whether all members of a cluster are copies, and which of them has the best log.
//!
//! A waiting copy asks every member that it knows for a [`Report`], and then those that the reports
//! name. Any member that does not answer as a copy may have newer writes, so the copies wait for
//! it. That includes learners, which may have been promoted since, and running nodes that no copy
//! knows but that call the peer port.
//!
//! Once all have answered, each copy reads its log, and reports where the log ends. Then each
//! reports its choice: the most complete log, by Raft's rule for votes. The chosen copy recovers
//! only when all have chosen it. A copy also asks every copy that has ever asked it, so copies with
//! different member lists cannot choose two logs.

use super::cluster::ClusterConfig;
use super::directory::KeptMember;
use crate::url::Url;
use futures_util::future::join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

/// The maximum number of addresses that a survey asks, and of callers that it remembers.
const MEMBERS_MAX: usize = 256;
/// How long a node counts as running after its last call.
const RUNNING_NODE_TTL: Duration = Duration::from_secs(5);
/// The start of the client id that a running node sends, and its position in a request.
const NODE_CLIENT_ID_PREFIX: &[u8] = b"raft-client-";
const CLIENT_ID_BYTE_OFFSET: usize = 10;

/// The end of a copy's log, and the voters that the log names.
#[derive(Clone, Serialize, Deserialize)]
pub struct LogEnd {
    pub epoch: i32,
    pub offset: i64,
    pub voters: Vec<i32>,
}

/// A copy's description of itself, which is both its request and its response.
#[derive(Clone, Serialize, Deserialize)]
pub struct Report {
    cluster_id: Option<u64>,
    id: i32,
    url: String,
    /// The peer addresses that the copy, its witness and its flags name.
    known: BTreeSet<String>,
    log: Option<LogEnd>,
    /// The node id of the copy that should recover.
    choice: Option<i32>,
}

/// The reports of all members, by node id.
pub type ReportsByNodeId = BTreeMap<i32, Report>;

/// One copy's state, which its listener and its own questions share.
pub struct RecoverySurvey {
    own_report: Mutex<Report>,
    /// The node ids and peer addresses of the copies that have asked this one.
    requesting_members: Mutex<BTreeSet<(i32, String)>>,
    last_running_node_contact: Mutex<Option<(IpAddr, Instant)>>,
}

pub fn url_to_address(url: &str) -> Option<String> {
    Some(url.parse::<Url>().ok()?.address())
}

impl RecoverySurvey {
    pub fn new(cluster: &ClusterConfig, known: BTreeSet<String>) -> Self {
        Self {
            own_report: Mutex::new(Report {
                cluster_id: cluster.stored_flags.cluster_id,
                id: cluster.node_id,
                url: cluster.advertised_peer_url.to_string(),
                known,
                log: None,
                choice: None,
            }),
            requesting_members: Mutex::default(),
            last_running_node_contact: Mutex::default(),
        }
    }

    /// Handles the first message on a connection from `host`, and returns the response.
    pub fn respond_to_peer(&self, host: IpAddr, request: &[u8]) -> Option<Vec<u8>> {
        let client_id = request.get(CLIENT_ID_BYTE_OFFSET..)?;
        if client_id.starts_with(NODE_CLIENT_ID_PREFIX) {
            *self.last_running_node_contact.lock() = Some((host, Instant::now()));
        }
        let caller: Report = serde_json::from_slice(request).ok()?;
        let own = self.own_report.lock().clone();
        let mut callers = self.requesting_members.lock();
        if caller.cluster_id == own.cluster_id && callers.len() < MEMBERS_MAX {
            callers.insert((caller.id, url_to_address(&caller.url)?));
        }
        serde_json::to_vec(&own).ok()
    }

    /// Collects the reports of all members with `ask`, or returns what to wait for.
    pub async fn collect_reports(
        &self,
        ask: impl AsyncFn(&str, &[u8]) -> Result<Vec<u8>, String>,
    ) -> Result<ReportsByNodeId, String> {
        let own = self.own_report.lock().clone();
        let request = serde_json::to_vec(&own).expect("numbers and strings");
        let mut asked = BTreeSet::from_iter(url_to_address(&own.url));
        let mut reports = ReportsByNodeId::from([(own.id, own.clone())]);
        while asked.len() <= MEMBERS_MAX {
            let addresses = self.unqueried_addresses(&reports, &asked);
            if addresses.is_empty() {
                return self.check_no_running_node().map(|()| reports);
            }
            let responses = join_all(addresses.iter().map(|one| ask(one, &request))).await;
            for (address, response) in addresses.iter().zip(responses) {
                let report: Report = response
                    .and_then(|bytes| serde_json::from_slice(&bytes).map_err(|e| e.to_string()))
                    .map_err(|cause| format!("{address} does not answer as a copy ({cause})"))?;
                if report.cluster_id.is_none() || report.cluster_id != own.cluster_id {
                    return Err(format!("the copy at {address} has another cluster ID"));
                }
                let url = report.url.clone();
                let known = &reports.entry(report.id).or_insert(report).url;
                if *known != url {
                    return Err(format!("{known} and {url} have copies of the same member"));
                }
            }
            asked.extend(addresses);
        }
        Err(format!("the copies name more than {MEMBERS_MAX} members"))
    }

    /// Returns the node ids of the copies of this cluster at the addresses that this member knows.
    pub async fn find_copied_members(
        &self,
        ask: impl AsyncFn(&str, &[u8]) -> Result<Vec<u8>, String>,
    ) -> Vec<i32> {
        let own = self.own_report.lock().clone();
        // A caller without a cluster ID is not remembered as a copy.
        let anonymous = Report {
            cluster_id: None,
            ..own.clone()
        };
        let request = serde_json::to_vec(&anonymous).expect("numbers and strings");
        let responses = join_all(own.known.iter().map(|one| ask(one, &request))).await;
        let reports = (responses.into_iter().flatten())
            .filter_map(|bytes| serde_json::from_slice::<Report>(&bytes).ok());
        let related = reports.filter(|report| report.cluster_id == own.cluster_id);
        related.map(|report| report.id).collect()
    }

    fn unqueried_addresses(
        &self,
        reports: &ReportsByNodeId,
        asked: &BTreeSet<String>,
    ) -> BTreeSet<String> {
        let named = BTreeSet::from_iter(reports.values().flat_map(|one| one.known.clone()));
        if !named.is_subset(asked) {
            return &named - asked;
        }
        // Callers come last, so that a trial with a second copy of a member blocks nothing.
        let callers = self.requesting_members.lock();
        let unknown = callers.iter().filter(|(id, _)| !reports.contains_key(id));
        &BTreeSet::from_iter(unknown.map(|(_, address)| address.clone())) - asked
    }

    fn check_no_running_node(&self) -> Result<(), String> {
        match *self.last_running_node_contact.lock() {
            Some((host, at)) if at.elapsed() < RUNNING_NODE_TTL => Err(format!(
                "a member at {host} that is not a copy is connecting to this member"
            )),
            _ => Ok(()),
        }
    }

    pub fn set_log_end(&self, log: LogEnd) {
        self.own_report.lock().log = Some(log);
    }

    pub fn set_chosen_node(&self, choice: Option<i32>) {
        self.own_report.lock().choice = choice;
    }
}

/// The copy with the most complete log.
pub struct RecoveryChoice {
    pub node_id: i32,
    pub url: String,
    /// All members, with the roles that the chosen log gives them.
    pub members: Vec<KeptMember>,
    pub is_unanimous: bool,
}

/// Chooses the log to recover, or returns what to wait for.
pub fn choose_most_complete_log(reports: &ReportsByNodeId) -> Result<RecoveryChoice, String> {
    let mut logs = Vec::new();
    for report in reports.values() {
        let url = &report.url;
        let Some(log) = &report.log else {
            return Err(format!("the copy at {url} is not ready. See its log"));
        };
        if let Some(id) = log.voters.iter().find(|id| !reports.contains_key(id)) {
            return Err(format!(
                "the copy at {url} has a voter with node id {id} at an unknown address"
            ));
        }
        logs.push((report, log));
    }
    let (best, log) = logs
        .into_iter()
        .max_by_key(|(one, log)| (log.epoch, log.offset, log.voters.contains(&one.id), one.id))
        .expect("a copy has its own report");
    let members = reports.values().map(|one| KeptMember {
        id: one.id,
        url: one.url.clone(),
        is_voter: one.id == best.id || log.voters.contains(&one.id),
    });
    Ok(RecoveryChoice {
        node_id: best.id,
        url: best.url.clone(),
        members: members.collect(),
        is_unanimous: reports.values().all(|one| one.choice == Some(best.id)),
    })
}
