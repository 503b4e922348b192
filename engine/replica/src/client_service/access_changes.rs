//! Changes of users and rules on the leader, and the switch that moves them into the log.
//!
//! The guard plans the record. Its response waits for the commit, also if nothing changes, since
//! only a commit proves that this leader's tables were current. Then it waits a moment for a second
//! record to reach the other voters: that one brings them the high watermark, so a new user can log
//! in at each of them.

use super::broker::Broker;
use super::context::{Context, Requester, Waits};
use super::refusals::{Refusal, features_response, named, not_leader};
use crate::now::Now;
use crate::replica::Replica;
use crate::work::response::Answer;
use quorate_raft::{ACCESS_IN_LOG, ErrorCode, Instant, Offset, VoterChangeError};
use quorate_security::{Guard, answer_without_security, is_in_use};
use quorate_wire::update_features::{ACCESS_FEATURE, UpdateFeaturesRequest};
use quorate_wire::{ApiRequest, ApiResponse};

/// How long a change waits for its commit. Our commands wait 5 s for the response.
const COMMIT_WAIT_MS: u64 = 4_000;

/// How long a committed change waits for the other voters.
const SPREAD_WAIT_MS: u64 = 500;

/// How soon the gate for formats is tried again.
const RETRY_MS: u64 = 50;

/// Changes that may wait at a time.
const WAITING_MAX: usize = 1024;

enum Step {
    /// The switch waits for the gate. The files must have this checksum.
    Gate(i64),
    /// The log must be committed up to here. Then the response holds.
    Commit(Offset, Box<ApiResponse>),
    /// The voters should have the log up to here.
    Spread(Offset, Box<ApiResponse>),
}

struct Change {
    requester: Requester,
    request: ApiRequest,
    step: Step,
    deadline: Instant,
}

#[derive(Default)]
pub(super) struct AccessChanges {
    waiting: Vec<Change>,
    retry_at: Option<Instant>,
    /// This node has tried to begin a new log with its files.
    has_tried_founding: bool,
}

impl Waits for AccessChanges {
    fn needs_each_turn(&self) -> bool {
        !self.waiting.is_empty()
    }

    fn forget(&mut self, is_gone: &impl Fn(Requester) -> bool) {
        self.waiting.retain(|change| !is_gone(change.requester));
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry_at.filter(|_| !self.waiting.is_empty())
    }

    fn on_leadership_lost(&mut self, _: &Broker, _: &Replica, responses: &mut Vec<Answer>) {
        responses.extend(self.waiting.drain(..).map(|change| match change.step {
            Step::Spread(_, response) => change.requester.answer(*response),
            _ => refuse(change.requester, &change.request, &not_leader()),
        }));
    }
}

fn refuse(requester: Requester, request: &ApiRequest, refusal: &Refusal) -> Answer {
    requester.answer(requester.refusal(request, refusal.error, &refusal.message))
}

/// Whether the request asks for the switch.
pub(super) fn is_switch(request: &UpdateFeaturesRequest) -> bool {
    matches!(&request.feature_updates[..], [one] if one.feature.starts_with(ACCESS_FEATURE))
}

/// Whether the log has the users and rules, and a guard has checked the request.
pub(super) fn is_for_log(cx: &Context, requester: Requester) -> bool {
    let tables = cx.replica.derived.replay.state().access.as_deref();
    requester.origin.slot.access().generation != 0 && tables.is_some_and(is_in_use)
}

fn guard_of<'a>(cx: &Context<'a>) -> Option<&'a Guard> {
    cx.broker.options.guard.as_deref()
}

impl AccessChanges {
    /// Takes a change of users or rules.
    pub(super) fn take(&mut self, cx: &mut Context, requester: Requester, request: ApiRequest) {
        let Some(guard) = guard_of(cx).filter(|_| is_for_log(cx, requester)) else {
            return cx.respond(requester, answer_without_security(&request));
        };
        let step = self.check_may_take(cx).and_then(|()| {
            let log = cx.replica.derived_state().ok_or_else(not_leader)?;
            let tables = log.access.as_deref().ok_or_else(not_leader)?;
            let planned = guard.plan(tables, cx.replica.raft().log_end_offset(), &request);
            let end = append(cx.now, cx.replica, &[planned.edits])?;
            Ok(Step::Commit(end, planned.response.into()))
        });
        self.begin(cx, requester, request, step);
    }

    /// Takes the request of `quorate security switch`.
    pub(super) fn switch(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: UpdateFeaturesRequest,
    ) {
        let update = &request.feature_updates[0];
        let checksum = update
            .feature
            .split_once('@')
            .and_then(|it| it.1.parse().ok());
        let checksum = checksum.filter(|_| update.max_version_level == 1 && !request.validate_only);
        let step = self.check_may_take(cx).and_then(|()| {
            let text = "use `quorate security switch`, which compares the files of the voters";
            checksum.map(Step::Gate).ok_or_else(|| refused(text))
        });
        self.begin(cx, requester, request.into(), step);
    }

    fn check_may_take(&self, cx: &Context) -> Result<(), Refusal> {
        match (cx.broker.takes_appends(cx.replica), self.waiting.len()) {
            (false, _) => Err(not_leader()),
            (true, WAITING_MAX..) => Err(late("too many changes wait. Repeat this one")),
            (true, _) => Ok(()),
        }
    }

    fn begin(
        &mut self,
        cx: &mut Context,
        requester: Requester,
        request: ApiRequest,
        step: Result<Step, Refusal>,
    ) {
        match step {
            Err(refusal) => cx.responses.push(refuse(requester, &request, &refusal)),
            Ok(step) => {
                self.retry_at = Some(cx.now.instant);
                self.waiting.push(Change {
                    requester,
                    request,
                    step,
                    deadline: cx.now.instant.plus_ms(COMMIT_WAIT_MS),
                });
            }
        }
    }

    /// Takes the next steps. The guard must know the high watermark.
    pub(super) fn on_tick(&mut self, cx: &mut Context) {
        if self.waiting.is_empty() {
            return;
        }
        self.retry_at = Some(cx.now.instant.plus_ms(RETRY_MS));
        // All changes that one commit covers share the second record.
        let mut filler = None;
        for mut change in std::mem::take(&mut self.waiting) {
            let (raft, is_late) = (cx.replica.raft(), change.deadline <= cx.now.instant);
            let step = match change.step {
                Step::Gate(checksum) => pass_gate(cx, checksum, is_late),
                Step::Commit(end, response) if Some(end) <= raft.high_watermark() => {
                    change.deadline = cx.now.instant.plus_ms(SPREAD_WAIT_MS);
                    let is_alone = raft.voters().len() == 1;
                    let second = || append(cx.now, cx.replica, &[]).unwrap_or(end);
                    let end = if is_alone {
                        end
                    } else {
                        *filler.get_or_insert_with(second)
                    };
                    Ok(Step::Spread(end, response))
                }
                Step::Commit(..) if is_late => Err(late(
                    "a majority has not stored the change yet. It takes effect if it is committed",
                )),
                step => Ok(step),
            };
            match step {
                Err(refusal) => {
                    (cx.responses).push(refuse(change.requester, &change.request, &refusal));
                }
                Ok(Step::Spread(end, response))
                    if change.deadline <= cx.now.instant || has_spread(cx, end) =>
                {
                    cx.respond(change.requester, *response);
                }
                Ok(step) => self.waiting.push(Change { step, ..change }),
            }
        }
    }

    /// Has the first leader of a secured `quorate start` begin its log with its files.
    pub(super) fn found(&mut self, cx: &mut Context) {
        if self.has_tried_founding || !cx.replica.may_begin_with_access() {
            return;
        }
        let Some(guard) = guard_of(cx).filter(|guard| guard.has_users_or_rules()) else {
            return;
        };
        self.has_tried_founding = true;
        let imported = check_followers(cx).and_then(|()| import(cx, guard));
        if let Err(Refusal { message, .. }) = imported {
            tracing::warn!(
                "users and rules stay in the files of the nodes: {message}. Then run `quorate \
                 security switch`"
            );
        }
    }
}

fn refused(text: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::INVALID_UPDATE_VERSION, text)
}

fn late(text: &str) -> Refusal {
    Refusal::new(ErrorCode::REQUEST_TIMED_OUT, text)
}

/// Appends a record for each of these edits, or a filler if there are none. Returns the log's end.
fn append(now: Now, replica: &mut Replica, records: &[Vec<u8>]) -> Result<Offset, Refusal> {
    if replica.is_disk_full() {
        let text = "the disk of the leader is full, so nothing was changed. Free disk space";
        return Err(Refusal::new(ErrorCode::KAFKA_STORAGE_ERROR, text));
    }
    replica.append_access(now, records).ok_or_else(not_leader)
}

fn has_spread(cx: &Context, end: Offset) -> bool {
    let raft = cx.replica.raft();
    raft.voters()
        .voters()
        .iter()
        .map(|voter| voter.key.id)
        .all(|id| {
            id == raft.node_id()
                || raft.acknowledged_by(id) >= Some(end)
                || raft.is_silent(cx.now.instant, id)
        })
}

fn check_followers(cx: &Context) -> Result<(), Refusal> {
    if cx.broker.options.rules.for_kraft {
        return Err(refused(
            "this log is kept for Kafka's controllers, which cannot read it then",
        ));
    }
    match &cx
        .replica
        .raft()
        .followers_below(cx.now.instant, ACCESS_IN_LOG)[..]
    {
        [] => Ok(()),
        ids => Err(refused(format!(
            "these nodes are Kafka's, or run a release before 0.4.0: {}. Upgrade or stop them",
            named(ids)
        ))),
    }
}

fn import(cx: &mut Context, guard: &Guard) -> Result<Offset, Refusal> {
    let log = cx.replica.derived_state().ok_or_else(not_leader)?;
    let records = guard.import(log.access.as_deref());
    let records = records.map_err(|error| refused(error.to_string()))?;
    append(cx.now, cx.replica, &records)
}

/// Takes the next step of the switch. Nothing is changed before all checks have passed.
fn pass_gate(cx: &mut Context, checksum: i64, is_late: bool) -> Result<Step, Refusal> {
    let done = |end| Step::Commit(end, features_response(&[ACCESS_FEATURE], Ok(())).into());
    let guard = guard_of(cx).ok_or_else(|| refused("this node has no users and no rules"))?;
    let log = cx.replica.derived_state().ok_or_else(not_leader)?;
    if log.access.as_deref().is_some_and(Guard::is_imported) {
        return append(cx.now, cx.replica, &[]).map(done);
    }
    check_followers(cx)?;
    if guard.switch_checksum() != checksum {
        return Err(refused(
            "the files of the leader have just changed. Try again",
        ));
    }
    match cx.replica.prepare_log_version(cx.now, ACCESS_IN_LOG) {
        Ok(()) => import(cx, guard).map(done),
        Err(VoterChangeError::NotLeader(_)) => Err(not_leader()),
        Err(_) if !is_late => Ok(Step::Gate(checksum)),
        Err(VoterChangeError::Unsupported(ids)) => Err(refused(format!(
            "these voters have not confirmed that they read log version {ACCESS_IN_LOG}: {}. Start \
             them with release 0.4.0 or later, and try again",
            named(&ids)
        ))),
        Err(_) => Err(late("the voters or the leader are changing. Try again")),
    }
}
