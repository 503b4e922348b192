//! The leader's side of administrative calls. `admin.rs` has the caller's side.

use super::context::Context;
use super::maintenance::Maintenance;
use super::roster::Roster;
use quorate_raft::ErrorCode;
use quorate_wire::propose::{AdminResult, AdminTask, PeerState, ProposeResponse};

pub(super) const RAISE_VERSION: i8 = 1;
pub(super) const SAVE_STATES: i8 = 2;
pub(super) const DESCRIBE_PEERS: i8 = 3;

/// The error code for an administrative request that must not be retried.
pub(super) const REFUSED_ERROR_CODE: ErrorCode = ErrorCode::INVALID_REQUEST;
const NOT_YET: ErrorCode = ErrorCode::NOT_ENOUGH_REPLICAS;

pub(super) const UNKNOWN_TASK: &str =
    "the leader does not support this call. Upgrade its quorate-engine";

type Failure = (ErrorCode, String);

/// Executes an administrative task on the leader. `own` describes this node.
pub(super) fn serve(
    cx: &mut Context,
    task: &AdminTask,
    (roster, maintenance): (&mut Roster, &mut Maintenance),
    own: PeerState,
) -> ProposeResponse {
    let done = match task.kind {
        _ if cx.committed_as_leader().is_none() => {
            Err((NOT_YET, "the leader has committed nothing yet".to_owned()))
        }
        RAISE_VERSION => raise_version(cx, task, roster).map(|()| Vec::new()),
        SAVE_STATES => check_appended(maintenance.append_check(cx)).map(|()| Vec::new()),
        DESCRIBE_PEERS => Ok(roster.peers(cx, own)),
        _ => Err((REFUSED_ERROR_CODE, UNKNOWN_TASK.to_owned())),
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

fn check_appended(is_appended: bool) -> Result<(), Failure> {
    let text = "the leader is not accepting records. Its disk may be full";
    is_appended
        .then_some(())
        .ok_or_else(|| (NOT_YET, text.to_owned()))
}

/// Raises the quorum's active state machine version if all voters support the new version.
///
/// Each voter must have reported its version since the application made the call. An older report
/// could come from a process that has since been replaced.
fn raise_version(cx: &mut Context, task: &AdminTask, roster: &mut Roster) -> Result<(), Failure> {
    let now = cx.now;
    let spec = cx.setup.spec;
    let wanted = task.version;
    let logged = cx.replica.logged_machine();
    if logged.is_some_and(|machine| machine.lowest_version >= wanted) {
        return Ok(());
    }
    roster.refresh(cx);
    let waited_ms = u64::from(task.waited_ms.unsigned_abs());
    let mut silent = None;
    for id in cx.raft().voters().voters().iter().map(|voter| voter.key.id) {
        let version = if id == cx.raft().node_id() {
            Some(spec.version)
        } else {
            roster.version_of(now.instant, id, waited_ms)
        };
        match version {
            Some(version) if version < wanted => {
                let text = format!("voter {id} runs version {version}. Upgrade it to {wanted}");
                return Err((REFUSED_ERROR_CODE, text));
            }
            Some(_) => {}
            None => silent = Some(id),
        }
    }
    if let Some(id) = silent {
        let is_absent = roster.has_waited_for_reports(now.instant, waited_ms);
        let text = format!("voter {id} does not report its version. Start it, or replace it");
        return Err((
            if is_absent {
                REFUSED_ERROR_CODE
            } else {
                NOT_YET
            },
            text,
        ));
    }
    let batch = spec.logged(wanted).batch(now.wall_ms);
    check_appended(cx.replica.append_for_machine(now, &batch))
}
