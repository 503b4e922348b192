//! One continuously producing client per voter, used to detect when a new leader starts to commit.

use super::load::build_batch;
use super::session::{ResponseError, Session, Topic};
use super::{TOPIC, leader};
use crate::measure::Outcome;
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_security::Speaker;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

/// The delay between a client's requests, which leaves CPU time for the election.
const REQUEST_PAUSE: Duration = Duration::from_millis(1);

/// The default for the maximum time to wait for an expected commit.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(20);

/// An acknowledged commit, as observed by the client.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    /// The ID of the leader that acknowledged the commit.
    pub(crate) voter: i32,
    /// The time at which the request was sent.
    pub(crate) sent_at: Instant,
    /// The time at which the response arrived.
    pub(crate) acked_at: Instant,
}

/// A change of leader, as observed by the clients.
pub(crate) struct LeaderChange {
    /// The time of the new leader's first commit.
    pub(crate) resumed_at: Instant,
    /// The time of the old leader's last commit, or the start of the observation if it made none.
    pub(crate) paused_at: Instant,
}

/// A handle to the client threads, which stop when it is dropped.
pub(crate) struct Writers {
    commits: Receiver<Commit>,
    commit_timeout: Duration,
    should_stop: Arc<AtomicBool>,
}

impl Writers {
    /// Starts a client thread for each of `voters`, whose IDs count from 1, producing values of
    /// `record_size` bytes.
    pub(crate) fn start(voters: &[String], record_size: usize) -> Outcome<Writers> {
        let topic = leader::find(voters, TOPIC)?.topic;
        let batch = Bytes::from(build_batch(None, record_size)?);
        let (out, commits) = channel();
        let should_stop = Arc::new(AtomicBool::new(false));
        for (voter, address) in (1..).zip(voters.to_vec()) {
            let writer = Writer {
                voter,
                address,
                topic: topic.clone(),
                batch: batch.clone(),
                commits: out.clone(),
                should_stop: Arc::clone(&should_stop),
            };
            thread::spawn(move || writer.run());
        }
        Ok(Writers {
            commits,
            commit_timeout: COMMIT_TIMEOUT,
            should_stop,
        })
    }

    /// Sets the maximum time to wait for an expected commit.
    pub(crate) fn set_commit_timeout(&mut self, timeout: Duration) {
        self.commit_timeout = timeout;
    }

    /// Blocks until `voter` acknowledges a new commit.
    pub(crate) fn wait_for_commit(&mut self, voter: i32) -> Outcome<()> {
        let now = Instant::now();
        self.next_commit(|commit| commit.voter == voter && commit.acked_at > now)?;
        Ok(())
    }

    /// Waits for the first commit after `start` that is acknowledged by a voter other than
    /// `leader`.
    pub(crate) fn wait_for_new_leader(
        &mut self,
        leader: i32,
        start: Instant,
    ) -> Outcome<LeaderChange> {
        let mut paused_at = start;
        loop {
            let commit = self.next_commit(|commit| commit.acked_at > start)?;
            if commit.voter != leader {
                return Ok(LeaderChange {
                    resumed_at: commit.acked_at,
                    paused_at,
                });
            }
            paused_at = commit.acked_at;
        }
    }

    /// Waits for the commit of a request that is sent from now on. Returns the longest time without
    /// a commit between `start` and that commit, and the voter that acknowledged it.
    pub(crate) fn longest_pause_since(&mut self, start: Instant) -> Outcome<(Duration, i32)> {
        let now = Instant::now();
        let (mut previous, mut longest) = (start, Duration::ZERO);
        loop {
            let commit = self.next_commit(|commit| commit.acked_at > previous)?;
            longest = longest.max(commit.acked_at - previous);
            previous = commit.acked_at;
            if commit.sent_at > now {
                return Ok((longest, commit.voter));
            }
        }
    }

    fn next_commit(&mut self, matches: impl Fn(&Commit) -> bool) -> Outcome<Commit> {
        let timeout = self.commit_timeout;
        let end = Instant::now() + timeout;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let commit = self.commits.recv_timeout(left);
            let commit = commit.map_err(|_| format!("no matching commit within {timeout:?}"))?;
            if matches(&commit) {
                return Ok(commit);
            }
        }
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.should_stop.store(true, Ordering::Release);
    }
}

struct Writer {
    voter: i32,
    address: String,
    topic: Topic,
    batch: Bytes,
    commits: Sender<Commit>,
    should_stop: Arc<AtomicBool>,
}

impl Writer {
    /// Produces records until stopped, reconnecting whenever the connection fails.
    fn run(&self) {
        while !self.should_stop.load(Ordering::Acquire) {
            // Every error is handled by reconnecting.
            let _ = self.write_until_disconnected();
            thread::sleep(REQUEST_PAUSE);
        }
    }

    fn write_until_disconnected(&self) -> Outcome<()> {
        let mut session = Session::new(&self.topic, self.batch.clone());
        let mut stream = open_session(&self.address, &mut session)?;
        while !self.should_stop.load(Ordering::Acquire) {
            let sent_at = Instant::now();
            session.produce(0)?;
            if wait_for_ack(&mut stream, &mut session)?.is_some() {
                self.commits.send(Commit {
                    voter: self.voter,
                    sent_at,
                    acked_at: Instant::now(),
                })?;
            }
            thread::sleep(REQUEST_PAUSE);
        }
        Ok(())
    }
}

/// Connects, and waits until the session is ready.
pub(crate) fn open_session(address: &str, session: &mut Session) -> Outcome<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    while session.next_ack()?.is_none() && !session.is_ready() {
        write_and_read(&mut stream, session)?;
    }
    Ok(stream)
}

/// Waits for a Produce response and returns its base offset, or `None` if the server is not the
/// leader.
pub(crate) fn wait_for_ack(stream: &mut TcpStream, session: &mut Session) -> Outcome<Option<i64>> {
    loop {
        match session.next_ack() {
            Ok(Some(committed)) => return Ok(Some(committed.base_offset)),
            Ok(None) => write_and_read(stream, session)?,
            Err(error) => {
                let refusal = error.downcast::<ResponseError>()?;
                return match *refusal {
                    ResponseError::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER) => Ok(None),
                    other => Err(other.into()),
                };
            }
        }
    }
}

/// Writes any pending output to `stream`, then blocks for one read.
fn write_and_read(stream: &mut TcpStream, session: &mut Session) -> Outcome<()> {
    if let Some(output) = session.take_output() {
        stream.write_all(&output)?;
        session.recycle(output);
    }
    let mut input = [0; 4096];
    match stream.read(&mut input)? {
        0 => Err(std::io::Error::from(ErrorKind::UnexpectedEof).into()),
        count => {
            session.received(&input[..count]);
            Ok(())
        }
    }
}
