//! etcd's Watch service. This module sends the events that `state/watches.rs` selects for each
//! stream.

use super::admission::{RequiredPermission, revalidate_token};
use super::budget::{Reservation, ResourcePool};
use super::call::Call;
use super::sink::ResponseSink;
use super::source::RequestSource;
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::interval::KeyRange;
use crate::api::messages::{WatchCreate, WatchRequest, WatchResponse};
use crate::api::reply::Field;
use crate::state::auth::Auth;
use crate::state::catch_up::{INLINE_SCAN_STEPS_MAX, Watch};
use crate::state::history::Change;
use crate::state::keys::WorkBudget;
use crate::state::machine::{EtcdStateMachine, State};
use crate::state::rights::AccessKind;
use crate::state::shown::WatchEventEncoder;
use crate::state::watches::{PendingResponses, ProgressNotifyTrigger};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

/// The target size of a watch response. Larger responses are split at the next revision boundary.
const RESPONSE_TARGET_BYTES: i64 = 256 << 10;

/// The registration of a watch stream with this member. Dropping it cancels the stream's watches.
pub struct WatchStreamHandle {
    state_machine: EtcdStateMachine,
    stream_id: u64,
    pub wake_signal: Arc<Notify>,
    /// The auth state (enabled flag and revision) against which the stream's watch permissions were
    /// last checked.
    checked_auth_version: Mutex<(bool, u64)>,
}

impl Drop for WatchStreamHandle {
    fn drop(&mut self) {
        self.state_machine
            .lock()
            .watches
            .close_stream(self.stream_id);
    }
}

impl WatchStreamHandle {
    pub fn open(call: &Call) -> Self {
        let state_machine = call.member.state_machine.clone();
        let ((stream_id, wake_signal), checked) = {
            let mut state = state_machine.lock();
            (state.watches.open_stream(), state.store.auth.auth_version())
        };
        Self {
            state_machine,
            stream_id,
            wake_signal,
            checked_auth_version: checked.into(),
        }
    }

    /// Adds a watch to the stream. Returns the watch ID or the reason for rejecting it, along with
    /// the store's current revision.
    pub fn create_watch(
        &self,
        call: &Call,
        request: WatchCreate,
    ) -> Result<(std::result::Result<i64, &'static str>, i64)> {
        let state = &mut *self.state_machine.lock();
        check_permission(call, &state.store.auth, watched_key_range(&request))?;
        let keys = &state.store.keys;
        Ok((
            state.watches.create(self.stream_id, request, keys),
            keys.revision,
        ))
    }

    /// Takes the stream's pending events and notifications.
    ///
    /// Events for a lagging watch are read from the history before returning, so that a stalled
    /// client does not pin a snapshot of the keys.
    pub async fn take_pending_responses(
        &self,
        call: &Call,
        progress: ProgressNotifyTrigger,
    ) -> Result<(PendingResponses, Reservation)> {
        let mut due = {
            let State { store, watches, .. } = &mut *call.member.lock_state_when_loaded().await;
            let stamp = store.auth.auth_version();
            if std::mem::replace(&mut *self.checked_auth_version.lock(), stamp) != stamp {
                let mut all = watches.watched_key_ranges(self.stream_id);
                let auth_error =
                    all.find_map(|keys| check_permission(call, &store.auth, keys).err());
                if auth_error.is_some() {
                    let due = PendingResponses {
                        auth_error,
                        ..PendingResponses::default()
                    };
                    return Ok((due, Reservation::default()));
                }
            }
            watches.take_pending_responses(self.stream_id, &store.keys, progress)
        };
        let Some(span) = due.history_read.take() else {
            return Ok((due, Reservation::default()));
        };
        let watch = Arc::clone(&span.watch);
        let ((changes, behind), charge) = match span.read(&mut WorkBudget(INLINE_SCAN_STEPS_MAX)) {
            Some(read) => (read, Reservation::default()),
            None => {
                let read = move || {
                    let read = span.read(&mut WorkBudget(usize::MAX)).expect("no limit");
                    let bytes = size_of_val(&read.0[..]);
                    (read, bytes)
                };
                call.run_scan_of_unknown_size(read).await?
            }
        };
        (self.state_machine.lock().watches).advance_lagging_watch(
            self.stream_id,
            watch.0.watch_id,
            behind,
        );
        due.queued_events.push((watch, changes));
        tokio::task::yield_now().await;
        Ok((due, charge))
    }
}

/// Returns the key range of a watch request. An empty key means the smallest possible key.
fn watched_key_range(request: &WatchCreate) -> KeyRange<'_> {
    KeyRange(std::cmp::max(&request.key, &[0]), &request.range_end)
}

fn check_permission(call: &Call, auth: &Auth, keys: KeyRange<'_>) -> Result<()> {
    match &call.login_error {
        Some(error) if auth.is_enabled => Err(Error::clone(error)),
        _ => auth
            .key_permissions(&call.caller)
            .check_keys(AccessKind::Read, keys),
    }
}

fn empty_watch_response(call: &Call, watch_id: i64, revision: i64) -> WatchResponse {
    WatchResponse {
        header: call.member.response_header(revision),
        watch_id,
        ..WatchResponse::default()
    }
}

pub async fn serve(call: &Call, source: &RequestSource, sink: &ResponseSink) -> Result<()> {
    let watcher = WatchStreamHandle::open(call);
    let interval = call.member.limits.watch_progress_interval;
    let mut ticks = interval_at(Instant::now() + interval, interval);
    let mut has_requests = true;
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let progress = tokio::select! {
            () = watcher.wake_signal.notified() => ProgressNotifyTrigger::None,
            _ = ticks.tick() => ProgressNotifyTrigger::Periodic,
            request = source.next(), if has_requests => {
                let request = request?;
                has_requests = request.is_some();
                let request: WatchRequest = call.format.decode(request.unwrap_or_default())?;
                if request.create_request.is_some()
                    && let Err(cause) = revalidate_token(call, RequiredPermission::Watches).await
                {
                    return end_with_retryable_error(call, &watcher, sink, &cause).await;
                }
                handle_request(call, &watcher, request, sink).await?
            }
        };
        let (due, lists) = watcher.take_pending_responses(call, progress).await?;
        if let Some(cause) = &due.auth_error {
            return end_with_retryable_error(call, &watcher, sink, cause).await;
        }
        let sent = async {
            for (watch, changes) in &due.queued_events {
                send_events(call, watch, changes, (sink, &lists)).await?;
            }
            Result::Ok(())
        };
        tokio::select! {
            biased;
            result = sent => result?,
            error = fail_on_compacted_backlog(call, &due) => return Err(error),
        }
        drop((due.queued_events, lists));
        if let Some((id, compact_revision)) = due.compacted_watch {
            sink.send(call.encode_reply(&WatchResponse {
                canceled: true,
                compact_revision,
                ..empty_watch_response(call, id, 0)
            }))
            .await?;
        }
        // The client would resume on another member at a revision that the cluster may never have
        // had, and miss the events before it.
        if !due.progress_notify_ids.is_empty() && call.member.node.is_refused() {
            continue;
        }
        for id in due.progress_notify_ids {
            sink.send(call.encode_reply(&empty_watch_response(call, id, due.revision)))
                .await?;
        }
    }
}

/// Ends a watch stream with a retryable error after an authorization failure.
///
/// Cancelling the watch instead would make the Go client close it silently, even if a new login
/// would help. After this error, the client logs in again, resumes each watch from its last known
/// revision, and reports those that are denied.
async fn end_with_retryable_error(
    call: &Call,
    watcher: &WatchStreamHandle,
    sink: &ResponseSink,
    cause: &Error,
) -> Result<()> {
    let reached = {
        let State { store, watches, .. } = &*call.member.lock_state_when_loaded().await;
        let may_resume = |(watch, _): &(&Watch, i64)| {
            check_permission(call, &store.auth, watch.key_range()) != Err(Error::DENIED)
        };
        let all = watches.delivered_revisions(watcher.stream_id, store.keys.revision);
        let all = all.filter(may_resume);
        Vec::from_iter(all.map(|(watch, revision)| (watch.0.watch_id, revision)))
    };
    for (id, revision) in reached.into_iter().filter(|(_, revision)| *revision > 0) {
        sink.send(call.encode_reply(&empty_watch_response(call, id, revision)))
            .await?;
    }
    let text =
        format!("a watch has lost its permission ({cause}). Log in again, and resume the watches");
    Err(Error::new(UNAVAILABLE, text))
}

/// Completes with an error if unsent watch events are compacted and exceed the memory budget.
///
/// Events share memory with the history, so they are charged to the connection only after
/// compaction.
async fn fail_on_compacted_backlog(call: &Call, due: &PendingResponses) -> Error {
    let events = || due.queued_events.iter().flat_map(|(_, changes)| changes);
    let mut first = None;
    while first
        .is_none_or(|first| first > call.member.state_machine.lock().store.keys.compact_revision)
    {
        sleep(Duration::from_secs(1)).await;
        first = first.or_else(|| events().map(|change| change.new.mod_revision()).min());
    }
    let bytes = events().map(Change::size_bytes).sum::<i64>() as usize;
    match call
        .connection_budget
        .try_reserve(ResourcePool::Compacted, bytes)
    {
        Ok(_charge) => std::future::pending().await,
        Err(_) => Error::TIMEOUT,
    }
}

async fn handle_request(
    call: &Call,
    watcher: &WatchStreamHandle,
    request: WatchRequest,
    sink: &ResponseSink,
) -> Result<ProgressNotifyTrigger> {
    if let Some(create) = request.create_request {
        let allowed = call.check_permission(|state| {
            check_permission(call, &state.store.auth, watched_key_range(&create))
        });
        let (id, revision) = match allowed
            .await
            .and_then(|()| watcher.create_watch(call, create))
        {
            Ok((id, revision)) => (id.map_err(str::to_owned), revision),
            Err(error) => (
                Err(error.to_go_grpc_string()),
                watcher.state_machine.lock().store.keys.revision,
            ),
        };
        sink.send(call.encode_reply(&WatchResponse {
            created: true,
            canceled: id.is_err(),
            cancel_reason: id.clone().err().unwrap_or_default(),
            ..empty_watch_response(call, id.unwrap_or(-1), revision)
        }))
        .await?;
    } else if let Some(cancel) = request.cancel_request {
        let existed = watcher
            .state_machine
            .lock()
            .watches
            .cancel(watcher.stream_id, cancel.watch_id);
        if existed {
            sink.send(call.encode_reply(&WatchResponse {
                header: call.member.current_response_header(),
                canceled: true,
                ..empty_watch_response(call, cancel.watch_id, 0)
            }))
            .await?;
        }
    }
    Ok(request
        .progress_request
        .map_or(ProgressNotifyTrigger::None, |_| {
            ProgressNotifyTrigger::Requested
        }))
}

/// Sends `changes` as one or more watch responses. Each header carries the revision of its last
/// event, so a client can resume from either the header or the event.
async fn send_events(
    call: &Call,
    watch: &Watch,
    mut changes: &[Change],
    (sink, lists): (&ResponseSink, &Reservation),
) -> Result<()> {
    let is_one_revision =
        |one: &Change, other: &Change| one.new.mod_revision() == other.new.mod_revision();
    while !changes.is_empty() {
        let mut bytes = changes[0].size_bytes();
        let end = changes.windows(2).position(|pair| {
            bytes += pair[1].size_bytes();
            if is_one_revision(&pair[0], &pair[1]) {
                watch.0.fragment && bytes > call.member.limits.request_bytes_max as i64
            } else {
                bytes > RESPONSE_TARGET_BYTES
            }
        });
        let (part, rest) = changes.split_at(end.map_or(changes.len(), |last| last + 1));
        let last = &part[part.len() - 1];
        let head = WatchResponse {
            fragment: rest.first().is_some_and(|next| is_one_revision(last, next)),
            ..empty_watch_response(call, watch.0.watch_id, last.new.mod_revision())
        };
        let head = call.encode_reply(&head);
        let events = part.to_vec();
        let encode =
            move || Ok(head.with_list_field(Field::Many(11, "events"), events, WatchEventEncoder));
        let reply = match part.len() {
            ..=INLINE_SCAN_STEPS_MAX => encode()?,
            _ => call.run_blocking_scan(0, encode).await?.0,
        };
        sink.send_with_reservation(reply, lists).await?;
        changes = rest;
    }
    Ok(())
}
