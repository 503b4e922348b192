//! etcd's Watch service. This module sends the events that `state/watches.rs` selects for each
//! stream.

use super::admission::{Requirement, check_token_again};
use super::budget::{Pool, Reservation};
use super::call::Call;
use super::sink::Sink;
use super::source::Source;
use crate::api::error::{Error, Result, UNAVAILABLE};
use crate::api::interval::Interval;
use crate::api::messages::{WatchCreate, WatchRequest, WatchResponse};
use crate::api::reply::Field;
use crate::state::auth::Auth;
use crate::state::catch_up::{INLINE_STEPS_MAX, Watch};
use crate::state::history::Change;
use crate::state::keys::WorkBudget;
use crate::state::machine::{Machine, State};
use crate::state::rights::Access;
use crate::state::shown::AsEvent;
use crate::state::watches::{PendingResponses, Progress};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};

/// The target size of a watch response. Larger responses are split at the next revision boundary.
const RESPONSE_BYTES: i64 = 256 << 10;

/// The registration of a watch stream with this member. Dropping it cancels the stream's watches.
pub struct Watcher {
    machine: Machine,
    number: u64,
    pub wake: Arc<Notify>,
    /// The auth state (enabled flag and revision) against which the stream's watch permissions were
    /// last checked.
    checked: Mutex<(bool, u64)>,
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.machine.lock().watches.close(self.number);
    }
}

impl Watcher {
    pub fn open(call: &Call) -> Self {
        let machine = call.member.machine.clone();
        let ((number, wake), checked) = {
            let mut state = machine.lock();
            (state.watches.open(), state.store.auth.change_stamp())
        };
        Self {
            machine,
            number,
            wake,
            checked: checked.into(),
        }
    }

    /// Adds a watch to the stream. Returns the watch ID or the reason for rejecting it, along with
    /// the store's current revision.
    pub fn create(
        &self,
        call: &Call,
        request: WatchCreate,
    ) -> Result<(std::result::Result<i64, &'static str>, i64)> {
        let state = &mut *self.machine.lock();
        check_permission(call, &state.store.auth, keys_of(&request))?;
        let keys = &state.store.keys;
        Ok((
            state.watches.create(self.number, request, keys),
            keys.revision,
        ))
    }

    /// Takes the stream's pending events and notifications.
    ///
    /// Events for a lagging watch are read from the history before returning, so that a stalled
    /// client does not pin a snapshot of the keys.
    pub async fn take_due(
        &self,
        call: &Call,
        progress: Progress,
    ) -> Result<(PendingResponses, Reservation)> {
        let mut due = {
            let State { store, watches, .. } = &mut *call.member.lock_when_loaded().await;
            let stamp = store.auth.change_stamp();
            if std::mem::replace(&mut *self.checked.lock(), stamp) != stamp {
                let mut all = watches.intervals(self.number);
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
            watches.take_due(self.number, &store.keys, progress)
        };
        let Some(span) = due.history_read.take() else {
            return Ok((due, Reservation::default()));
        };
        let watch = Arc::clone(&span.watch);
        let ((changes, behind), charge) = match span.read(&mut WorkBudget(INLINE_STEPS_MAX)) {
            Some(read) => (read, Reservation::default()),
            None => {
                let read = move || {
                    let read = span.read(&mut WorkBudget(usize::MAX)).expect("no limit");
                    let bytes = size_of_val(&read.0[..]);
                    (read, bytes)
                };
                call.scan_and_count(read).await?
            }
        };
        (self.machine.lock().watches).advance(self.number, watch.0.watch_id, behind);
        due.queued.push((watch, changes));
        tokio::task::yield_now().await;
        Ok((due, charge))
    }
}

/// Returns the key range of a watch request. An empty key means the smallest possible key.
fn keys_of(request: &WatchCreate) -> Interval<'_> {
    Interval(std::cmp::max(&request.key, &[0]), &request.range_end)
}

fn check_permission(call: &Call, auth: &Auth, keys: Interval<'_>) -> Result<()> {
    match &call.login_error {
        Some(error) if auth.is_enabled => Err(Error::clone(error)),
        _ => auth.rights(&call.caller).check_keys(Access::Read, keys),
    }
}

fn response(call: &Call, watch_id: i64, revision: i64) -> WatchResponse {
    WatchResponse {
        header: call.member.header(revision),
        watch_id,
        ..WatchResponse::default()
    }
}

pub async fn serve(call: &Call, source: &Source, sink: &Sink) -> Result<()> {
    let watcher = Watcher::open(call);
    let interval = call.member.limits.progress_interval;
    let mut ticks = interval_at(Instant::now() + interval, interval);
    let mut has_requests = true;
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let progress = tokio::select! {
            () = watcher.wake.notified() => Progress::None,
            _ = ticks.tick() => Progress::Periodic,
            request = source.next(), if has_requests => {
                let request = request?;
                has_requests = request.is_some();
                let request: WatchRequest = call.format.decode(request.unwrap_or_default())?;
                if request.create_request.is_some()
                    && let Err(cause) = check_token_again(call, Requirement::Watches).await
                {
                    return ask_to_resume(call, &watcher, sink, &cause).await;
                }
                handle_request(call, &watcher, request, sink).await?
            }
        };
        let (due, lists) = watcher.take_due(call, progress).await?;
        if let Some(cause) = &due.auth_error {
            return ask_to_resume(call, &watcher, sink, cause).await;
        }
        let sent = async {
            for (watch, changes) in &due.queued {
                send_events(call, watch, changes, (sink, &lists)).await?;
            }
            Result::Ok(())
        };
        tokio::select! {
            biased;
            result = sent => result?,
            error = fail_on_compacted_backlog(call, &due) => return Err(error),
        }
        drop((due.queued, lists));
        if let Some((id, compact_revision)) = due.compacted {
            sink.send(call.reply(&WatchResponse {
                canceled: true,
                compact_revision,
                ..response(call, id, 0)
            }))
            .await?;
        }
        for id in due.progress {
            sink.send(call.reply(&response(call, id, due.revision)))
                .await?;
        }
    }
}

/// Ends a watch stream with a retryable error after an authorization failure.
///
/// Cancelling the watch instead would make the Go client close it silently, even if a new login
/// would help. After this error, the client logs in again, resumes each watch from its last known
/// revision, and reports those that are denied.
async fn ask_to_resume(call: &Call, watcher: &Watcher, sink: &Sink, cause: &Error) -> Result<()> {
    let reached = {
        let State { store, watches, .. } = &*call.member.lock_when_loaded().await;
        let may_resume = |(watch, _): &(&Watch, i64)| {
            check_permission(call, &store.auth, watch.interval()) != Err(Error::DENIED)
        };
        let all = watches.delivered_revisions(watcher.number, store.keys.revision);
        let all = all.filter(may_resume);
        Vec::from_iter(all.map(|(watch, revision)| (watch.0.watch_id, revision)))
    };
    for (id, revision) in reached.into_iter().filter(|(_, revision)| *revision > 0) {
        sink.send(call.reply(&response(call, id, revision))).await?;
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
    let events = || due.queued.iter().flat_map(|(_, changes)| changes);
    let mut first = None;
    while first.is_none_or(|first| first > call.member.machine.lock().store.keys.compacted) {
        sleep(Duration::from_secs(1)).await;
        first = first.or_else(|| events().map(|change| change.new.mod_revision()).min());
    }
    let bytes = events().map(Change::bytes).sum::<i64>() as usize;
    match call.account.try_take(Pool::Compacted, bytes) {
        Ok(_charge) => std::future::pending().await,
        Err(_) => Error::TIMEOUT,
    }
}

async fn handle_request(
    call: &Call,
    watcher: &Watcher,
    request: WatchRequest,
    sink: &Sink,
) -> Result<Progress> {
    if let Some(create) = request.create_request {
        let allowed =
            call.check(|state| check_permission(call, &state.store.auth, keys_of(&create)));
        let (id, revision) = match allowed.await.and_then(|()| watcher.create(call, create)) {
            Ok((id, revision)) => (id.map_err(str::to_owned), revision),
            Err(error) => (
                Err(error.to_go_grpc_string()),
                watcher.machine.lock().store.keys.revision,
            ),
        };
        sink.send(call.reply(&WatchResponse {
            created: true,
            canceled: id.is_err(),
            cancel_reason: id.clone().err().unwrap_or_default(),
            ..response(call, id.unwrap_or(-1), revision)
        }))
        .await?;
    } else if let Some(cancel) = request.cancel_request {
        let existed = watcher
            .machine
            .lock()
            .watches
            .cancel(watcher.number, cancel.watch_id);
        if existed {
            sink.send(call.reply(&WatchResponse {
                header: call.member.current_header(),
                canceled: true,
                ..response(call, cancel.watch_id, 0)
            }))
            .await?;
        }
    }
    Ok(request
        .progress_request
        .map_or(Progress::None, |_| Progress::Requested))
}

/// Sends `changes` as one or more watch responses. Each header carries the revision of its last
/// event, so a client can resume from either the header or the event.
async fn send_events(
    call: &Call,
    watch: &Watch,
    mut changes: &[Change],
    (sink, lists): (&Sink, &Reservation),
) -> Result<()> {
    let is_one_revision =
        |one: &Change, other: &Change| one.new.mod_revision() == other.new.mod_revision();
    while !changes.is_empty() {
        let mut bytes = changes[0].bytes();
        let end = changes.windows(2).position(|pair| {
            bytes += pair[1].bytes();
            if is_one_revision(&pair[0], &pair[1]) {
                watch.0.fragment && bytes > call.member.limits.request_bytes as i64
            } else {
                bytes > RESPONSE_BYTES
            }
        });
        let (part, rest) = changes.split_at(end.map_or(changes.len(), |last| last + 1));
        let last = &part[part.len() - 1];
        let head = WatchResponse {
            fragment: rest.first().is_some_and(|next| is_one_revision(last, next)),
            ..response(call, watch.0.watch_id, last.new.mod_revision())
        };
        let head = call.reply(&head);
        let events = part.to_vec();
        let encode = move || Ok(head.with_items(Field::Many(11, "events"), events, AsEvent));
        let reply = match part.len() {
            ..=INLINE_STEPS_MAX => encode()?,
            _ => call.scan(0, encode).await?.0,
        };
        sink.send_listed(reply, lists).await?;
        changes = rest;
    }
    Ok(())
}
