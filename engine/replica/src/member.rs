//! One member of the quorum without I/O: its replica, the service for its clients, and its
//! shutdown.
//!
//! The node, the simulator and the fuzzer drive it in turns. A turn takes any number of inputs, in
//! any order. Then the driver calls [`Member::finish_turn`] and carries out every
//! [`Member::next_work`]. Requests and responses of peers and results of reads concern only the
//! replica, so they go to [`Member::replica`] directly.

mod turns;

use crate::client_service::{Answer, BatchChecked, ClientService, Lane, Reply};
use crate::now::Now;
#[doc(hidden)]
pub use crate::released::Action;
use crate::replica::{FULL_DISK_RETRY_MS, Replica};
use crate::work::{Emitted, Work};
use quorate_net::connection_set::Origin;
use quorate_raft::{ElectionSeq, Instant, Role};
use quorate_storage::{LogCommand, LogEvent, is_no_room};
use quorate_wire::{ApiRequest, ApiResponse};
use std::collections::VecDeque;
use std::io;

/// How long a leader that shuts down waits for the commit of its appends.
const DRAIN_MS: u64 = 500;
/// How long it waits for a successor.
const SUCCESSOR_MS: u64 = 5_000;
/// How long the last responses may take to leave.
const LINGER_MS: u64 = 50;
/// How long a member whose disk failed tells the other voters that it resigns.
const FAREWELL_MS: u64 = 300;

/// The steps of a member from its start to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// Serves clients and peers.
    Running,
    /// Takes no new appends and waits for the commit of the others.
    Draining,
    /// Hands the leadership over.
    Leaving,
    /// Lets the last responses leave.
    Lingering,
    /// Waits until the log is sealed.
    Closing,
    /// Its disk failed. Tells the other voters so.
    Failed,
    /// Over.
    Done,
}

/// One member of the quorum.
pub struct Member {
    /// The replica.
    pub replica: Replica,
    /// Serves clients. Their requests go through [`Member::on_client_request`].
    pub service: ClientService,
    stage: Stage,
    /// When the stage is over at the latest.
    stage_ends: Option<Instant>,
    /// The newest version of the holders of voter ids that the driver was told to store.
    holders_version: u64,
    /// The disk was full: not before then.
    store_holders_at: Option<Instant>,
    /// The newest responses of the service, and those that are being handed out.
    responses: Vec<Answer>,
    leaving: VecDeque<Answer>,
    tasks: VecDeque<Work>,
    /// The next step of a shutdown may be due.
    is_turn_over: bool,
    turns: turns::Turns,
}

/// The next item of `queue`. If it is empty, it trades its memory for the `waiting` items.
fn next<T>(queue: &mut VecDeque<T>, waiting: &mut Vec<T>) -> Option<T> {
    if queue.is_empty() && !waiting.is_empty() {
        let empty = Vec::from(std::mem::take(queue));
        *queue = std::mem::replace(waiting, empty).into();
    }
    queue.pop_front()
}

impl Member {
    /// A running member.
    #[must_use]
    pub fn new(replica: Replica, service: ClientService) -> Self {
        Self {
            holders_version: replica.raft().stored_holders_version(),
            replica,
            service,
            stage: Stage::Running,
            stage_ends: None,
            store_holders_at: None,

            responses: Vec::new(),
            leaving: VecDeque::new(),
            tasks: VecDeque::new(),
            is_turn_over: false,
            turns: turns::Turns::default(),
        }
    }

    /// The step that this member is at.
    #[must_use]
    pub fn stage(&self) -> Stage {
        self.stage
    }

    /// When to finish a turn at the latest, even without input.
    #[must_use]
    pub fn next_deadline(&self) -> Option<Instant> {
        Instant::earliest([
            self.replica.next_deadline(),
            self.service.next_deadline(),
            self.store_holders_at,
            self.stage_ends,
        ])
    }

    /// Whether [`Self::next_work`] may have something.
    #[doc(hidden)]
    #[inline]
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.is_turn_over
            || self.replica.emitted.len()
                + self.tasks.len()
                + self.leaving.len()
                + self.responses.len()
                > 0
    }

    /// Hands over all work of the replica, to be carried out in its place. Each item must pass
    /// [`Self::on_emitted`]. That is [`Self::next_work`] without its moves.
    #[doc(hidden)]
    #[inline]
    pub fn swap_emitted(&mut self, empty: &mut VecDeque<Emitted>) -> bool {
        let has_some = !self.replica.emitted.is_empty();
        if has_some {
            std::mem::swap(&mut self.replica.emitted, empty);
        }
        has_some
    }

    /// The same for the responses, if they are next.
    #[doc(hidden)]
    #[inline]
    pub fn swap_responses(&mut self, empty: &mut Vec<Answer>) -> bool {
        let are_next = !self.responses.is_empty()
            && self.replica.emitted.len() + self.tasks.len() + self.leaving.len() == 0;
        if are_next {
            std::mem::swap(&mut self.responses, empty);
        }
        are_next
    }

    /// Takes the memory of a response that has left, for the next one.
    #[doc(hidden)]
    #[inline]
    pub fn recycle(&mut self, answer: &mut Answer) {
        if let Reply::Response(ApiResponse::Fetch(response)) = &mut answer.reply {
            self.service.recycle(&mut self.replica, response);
        }
    }

    /// The next thing to do, until there is nothing more. May be called in the middle of a turn, so
    /// that responses leave early.
    #[doc(hidden)]
    #[inline(never)]
    pub fn next_work(&mut self, now: Now) -> Option<Work> {
        loop {
            if let Some(mut emitted) = self.replica.emitted.pop_front() {
                self.on_emitted(now, &mut emitted);
                if let Emitted::Work(work) = emitted {
                    return Some(work);
                }
            } else if let Some(task) = self.tasks.pop_front() {
                return Some(task);
            // After the reports of commits: metrics and checkers know them before clients do.
            } else if let Some(response) = next(&mut self.leaving, &mut self.responses) {
                return Some(Work::Answer(response));
            } else if std::mem::take(&mut self.is_turn_over) {
                self.advance_stage(now);
            } else {
                return None;
            }
        }
    }

    /// A client's request came in.
    pub fn on_client_request(
        &mut self,
        now: Now,
        lane: Lane,
        origin: Origin,
        mut request: ApiRequest,
    ) {
        self.serve_client(now, lane, origin, &mut request);
    }

    /// The same for a caller that uses the request's memory again.
    #[doc(hidden)]
    pub fn serve_client(&mut self, now: Now, lane: Lane, origin: Origin, request: &mut ApiRequest) {
        self.replica.is_routine &= matches!(request, ApiRequest::Produce(_) | ApiRequest::Fetch(_));
        if !self.replica.is_routine {
            self.service.follow_access(now, &mut self.replica);
        }
        // After a pause or a partition another leader may exist, and reads would be stale.
        self.service.look_who_leads(now, &self.replica);
        let (replica, responses) = (&mut self.replica, &mut self.responses);
        self.service
            .take_request(now, replica, lane, origin, request, responses);
    }

    /// The batches of a request are checked.
    pub fn on_checked(&mut self, now: Now, checked: BatchChecked) {
        let (replica, responses) = (&mut self.replica, &mut self.responses);
        self.service.on_checked(now, replica, checked, responses);
    }

    /// The leader has responded to a request that was passed on, or not.
    pub fn on_forwarded(&mut self, id: u64, response: Option<ApiResponse>) {
        self.service.on_forwarded(id, response, &mut self.responses);
    }

    /// The log writer reports.
    pub fn on_log_event(&mut self, now: Now, event: &LogEvent) {
        if *event == LogEvent::Closed {
            self.enter(Stage::Done, None);
        }
        self.replica.on_log_event(now, event);
    }

    /// The quorum-state file holds election `seq`, or could not be written.
    ///
    /// # Errors
    /// The error, unless the disk is full: this member has failed.
    pub fn on_election_persisted(
        &mut self,
        now: Now,
        seq: ElectionSeq,
        result: io::Result<()>,
    ) -> io::Result<()> {
        if self.is_stored(now, result)? {
            self.replica.on_election_persisted(now, seq);
        } else {
            self.replica.on_election_found_no_room(now, seq);
        }
        Ok(())
    }

    /// The holders of voter ids are stored in this version, or could not be.
    ///
    /// # Errors
    /// As [`Self::on_election_persisted`].
    pub fn on_holders_stored(
        &mut self,
        now: Now,
        version: u64,
        result: io::Result<()>,
    ) -> io::Result<()> {
        if self.is_stored(now, result)? {
            self.replica.on_holders_stored(version);
        } else {
            self.holders_version = version - 1;
            self.store_holders_at = Some(now.instant.plus_ms(FULL_DISK_RETRY_MS));
        }
        Ok(())
    }

    /// The write of [`Replica::next_history_write`] has ended.
    ///
    /// # Errors
    /// As [`Self::on_election_persisted`].
    #[doc(hidden)]
    pub fn on_history_written(&mut self, now: Now, result: io::Result<()>) -> io::Result<()> {
        let is_stored = self.is_stored(now, result)?;
        self.replica.on_history_written(now, is_stored);
        Ok(())
    }

    /// Whether a state file was written. If the disk is full, it is written again later.
    fn is_stored(&mut self, now: Now, result: io::Result<()>) -> io::Result<bool> {
        match result {
            Ok(()) => Ok(true),
            Err(error) if is_no_room(&error) => {
                tracing::error!(
                    %error,
                    "cannot write a state file: the disk is full or over quota. Free disk space; \
                     the node retries every second"
                );
                Ok(false)
            }
            Err(error) => {
                self.fail(now);
                Err(error)
            }
        }
    }

    /// The disk failed, or this member must end for another reason. It acknowledges nothing any
    /// more, and a leader resigns.
    pub fn fail(&mut self, now: Now) {
        if !matches!(self.stage, Stage::Failed | Stage::Done) {
            self.enter(Stage::Failed, Some(now.instant.plus_ms(FAREWELL_MS)));
            self.service.refuse_appends();
            self.replica.on_storage_failed(now);
        }
    }

    /// Begins the graceful shutdown, unless it has begun.
    pub fn stop(&mut self, now: Now) {
        if self.stage == Stage::Running {
            tracing::info!("shutting down");
            self.service.refuse_appends();
            self.enter(Stage::Draining, Some(now.instant.plus_ms(DRAIN_MS)));
        }
    }

    /// Shuts down without waiting for commits or a successor. The last responses still leave, and
    /// the log is sealed.
    pub fn stop_at_once(&mut self, now: Now) {
        if !matches!(
            self.stage,
            Stage::Running | Stage::Draining | Stage::Leaving
        ) {
            return;
        }
        tracing::warn!("second signal: the node stops without handing over leadership");
        if self.stage != Stage::Leaving {
            self.service.refuse_appends();
            self.replica.shutdown(now);
        }
        self.linger(now);
    }

    /// Ends a turn: fires due timers and responds to waiting Fetches. The last work of the turn
    /// is that of the next step of a shutdown, if that is due.
    #[inline(never)]
    pub fn finish_turn(&mut self, now: Now) {
        self.service.look_who_leads(now, &self.replica);
        let (replica, responses) = (&mut self.replica, &mut self.responses);
        while let Some(forward) = self.service.next_forward() {
            self.tasks.push_back(Work::Forward(forward));
        }
        if replica.next_deadline().is_some_and(|at| at <= now.instant) {
            replica.on_tick(now);
        }
        self.service.on_tick(now, replica, responses);
        while let Some(check) = self.service.next_check() {
            self.tasks.push_back(Work::Check(check));
        }
        replica.finish_turn(now);
        self.service.follow_access(now, replica);
        if let Some(check) = replica.next_key_hashing() {
            self.tasks.push_back(Work::Check(check));
        }
        self.store_holders(now);
        self.is_turn_over = self.stage != Stage::Running;
    }

    /// Tells the service what concerns it.
    #[doc(hidden)]
    #[inline]
    pub fn on_emitted(&mut self, now: Now, emitted: &mut Emitted) {
        let (service, replica, responses) =
            (&mut self.service, &mut self.replica, &mut self.responses);
        match emitted {
            Emitted::Work(Work::Committed(end)) => service.on_commit(now, replica, *end, responses),
            Emitted::Work(Work::Became(role, ..)) if *role != Role::Leader => {
                service.on_leadership_lost(replica, responses)
            }
            Emitted::ConsumerRead(id, records) => service.on_read(
                now,
                replica,
                *id,
                std::mem::replace(records, Ok(Default::default())),
                responses,
            ),
            Emitted::ShutdownComplete if self.stage == Stage::Leaving => self.linger(now),
            _ => {}
        }
    }

    /// Has the holders of voter ids stored whenever they change.
    fn store_holders(&mut self, now: Now) {
        let raft = self.replica.raft();
        let version = raft.holders_version();
        let is_due = self.store_holders_at.is_none_or(|at| at <= now.instant);
        if version > self.holders_version
            && is_due
            && let Some(own) = raft.introduction()
        {
            let own = own.replica.directory_id;
            let task = Work::StoreHolders(version, own, raft.holders());
            self.tasks.push_back(task);
            self.holders_version = version;
            self.store_holders_at = None;
        }
    }

    fn enter(&mut self, stage: Stage, ends: Option<Instant>) {
        (self.stage, self.stage_ends) = (stage, ends);
    }

    fn linger(&mut self, now: Now) {
        self.enter(Stage::Lingering, Some(now.instant.plus_ms(LINGER_MS)));
    }

    fn advance_stage(&mut self, now: Now) {
        let is_late = self.stage_ends.is_some_and(|at| at <= now.instant);
        match self.stage {
            Stage::Draining if is_late || !self.service.has_uncommitted() => {
                self.enter(Stage::Leaving, Some(now.instant.plus_ms(SUCCESSOR_MS)));
                self.replica.shutdown(now);
            }
            Stage::Leaving if is_late => {
                tracing::warn!("no other voter took over leadership in time");
                self.enter(Stage::Lingering, Some(now.instant));
            }
            Stage::Lingering if is_late => {
                let producers = self.replica.state_at_end();
                let close = Work::Log(LogCommand::Close(producers));
                self.tasks.push_back(close);
                self.enter(Stage::Closing, None);
            }
            Stage::Failed if is_late => self.enter(Stage::Done, None),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests;
