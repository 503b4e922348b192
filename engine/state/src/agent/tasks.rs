//! The leader's side of administrative calls. `admin.rs` has the caller's side.

use super::context::Context;
use super::maintenance::LeaderMaintenance;
use super::roster::PeerReports;
use quorate_raft::ErrorCode;
use quorate_wire::propose::{AdminResult, AdminTask, PeerState, ProposeResponse};

pub(super) const TASK_RAISE_VERSION: i8 = 1;
pub(super) const TASK_SNAPSHOT_ALL_NODES: i8 = 2;
pub(super) const TASK_DESCRIBE_PEERS: i8 = 3;

/// The error code for an administrative request that must not be retried.
pub(super) const NON_RETRIABLE_ERROR_CODE: ErrorCode = ErrorCode::INVALID_REQUEST;
const RETRIABLE_ERROR_CODE: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;

pub(super) const UNKNOWN_TASK_MESSAGE: &str =
    "the leader does not support this call. Upgrade its quorate-engine";

type AdminTaskError = (ErrorCode, String);

/// Executes an administrative task on the leader. `own` describes this node.
pub(super) fn execute_admin_task(
    cx: &mut Context,
    task: &AdminTask,
    (roster, maintenance): (&mut PeerReports, &mut LeaderMaintenance),
    own: PeerState,
) -> ProposeResponse {
    let done = match task.kind {
        _ if cx.high_watermark_if_leader().is_none() => Err((
            RETRIABLE_ERROR_CODE,
            "the leader has committed nothing yet".to_owned(),
        )),
        TASK_RAISE_VERSION => raise_state_machine_version(cx, task, roster).map(|()| Vec::new()),
        TASK_SNAPSHOT_ALL_NODES => {
            fail_unless_appended(maintenance.append_hash_check_record(cx)).map(|()| Vec::new())
        }
        TASK_DESCRIBE_PEERS => Ok(roster.describe_peers(cx, own)),
        _ => Err((NON_RETRIABLE_ERROR_CODE, UNKNOWN_TASK_MESSAGE.to_owned())),
    };
    let mut response = ProposeResponse::default();
    match done {
        Ok(peers) => {
            let end = cx.raft().log_end_offset();
            response.results.push(AdminResult { end, peers });
        }
        Err((code, text)) => (response.error_code, response.error_message) = (code, Some(text)),
    }
    response
}

fn fail_unless_appended(is_appended: bool) -> Result<(), AdminTaskError> {
    let text = "the leader is not accepting records. Its disk may be full";
    is_appended
        .then_some(())
        .ok_or_else(|| (RETRIABLE_ERROR_CODE, text.to_owned()))
}

/// Raises the quorum's active state machine version if all voters support the new version.
///
/// Each voter must have reported its version since the application made the call. An older report
/// could come from a process that has since been replaced.
fn raise_state_machine_version(
    cx: &mut Context,
    task: &AdminTask,
    roster: &mut PeerReports,
) -> Result<(), AdminTaskError> {
    let now = cx.now;
    let spec = cx.config.state_machine_spec;
    let wanted = task.version;
    let logged = cx.replica.state_machine_descriptor();
    if logged.is_some_and(|machine| machine.lowest_voter_version >= wanted) {
        return Ok(());
    }
    roster.sync_with_membership(cx);
    let waited_ms = u64::from(task.waited_ms.unsigned_abs());
    let mut silent = None;
    for id in cx.raft().voters().voters().iter().map(|voter| voter.key.id) {
        let version = if id == cx.raft().node_id() {
            Some(spec.version)
        } else {
            roster.reported_voter_version(now.instant, id, waited_ms)
        };
        match version {
            Some(version) if version < wanted => {
                let text = format!("voter {id} runs version {version}. Upgrade it to {wanted}");
                return Err((NON_RETRIABLE_ERROR_CODE, text));
            }
            Some(_) => {}
            None => silent = Some(id),
        }
    }
    if let Some(id) = silent {
        let is_absent = roster.has_report_wait_elapsed(now.instant, waited_ms);
        let text = format!("voter {id} does not report its version. Start it, or replace it");
        return Err((
            if is_absent {
                NON_RETRIABLE_ERROR_CODE
            } else {
                RETRIABLE_ERROR_CODE
            },
            text,
        ));
    }
    let batch = spec
        .to_descriptor_record(wanted)
        .to_control_batch(now.wall_ms);
    fail_unless_appended(cx.replica.append_control_batch(now, &batch))
}
