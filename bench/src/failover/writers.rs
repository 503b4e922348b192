//! A client at each voter that commits one record after the other, or is told that another leads.

use crate::commit::leader;
use crate::commit::load::batch;
use crate::commit::session::{AnswerError, Session, Topic};
use crate::quorum::TOPIC;
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_security::Speaker;
use std::error::Error;
use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

/// Between a commit or a refusal and the next try: the CPUs are for those who elect a leader.
const PAUSE: Duration = Duration::from_millis(1);

/// How long a commit by somebody is waited for.
const PATIENCE: Duration = Duration::from_secs(20);

/// A commit, as its client learnt of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Commit {
    /// Who led it.
    pub(crate) voter: i32,
    pub(crate) base_offset: i64,
    /// When it was asked for.
    pub(crate) start: Instant,
    /// When its response came.
    pub(crate) at: Instant,
}

/// Another voter leads commits.
pub(super) struct Change {
    /// Its first commit.
    pub(super) at: Instant,
    /// The last commit of its predecessor, or since when it was looked for.
    pub(super) last_before: Instant,
}

/// The clients. They end with this value.
pub(crate) struct Writers {
    commits: Receiver<Commit>,
    stop: Arc<AtomicBool>,
}

impl Writers {
    /// One for each of the voters, given by id and client address, with values of `record_size`
    /// bytes.
    pub(crate) fn start(
        voters: &[(i32, String)],
        record_size: usize,
    ) -> Result<Writers, Box<dyn Error>> {
        let addresses: Vec<String> = voters.iter().map(|(_, address)| address.clone()).collect();
        let topic = leader::find(&addresses, TOPIC)?.topic;
        let batch = Bytes::from(batch(record_size)?);
        let (out, commits) = channel();
        let stop = Arc::new(AtomicBool::new(false));
        for (voter, address) in voters.iter().cloned() {
            let writer = Writer {
                voter,
                address,
                topic: topic.clone(),
                batch: batch.clone(),
                commits: out.clone(),
                stop: Arc::clone(&stop),
            };
            thread::spawn(move || writer.run());
        }
        Ok(Writers { commits, stop })
    }

    /// Waits until a commit that `voter` led is news.
    pub(super) fn wait_for_commit_of(&mut self, voter: i32) -> Result<(), Box<dyn Error>> {
        let now = Instant::now();
        self.next_commit(|commit| commit.voter == voter && commit.at > now)?;
        Ok(())
    }

    /// The first commit after `start` that another voter than `leader` led.
    pub(super) fn next_change_from(
        &mut self,
        leader: i32,
        start: Instant,
    ) -> Result<Change, Box<dyn Error>> {
        let mut last_before = start;
        loop {
            let commit = self.next_commit(|commit| commit.at > start)?;
            if commit.voter != leader {
                return Ok(Change {
                    at: commit.at,
                    last_before,
                });
            }
            last_before = commit.at;
        }
    }

    /// All that were made since the last look.
    pub(crate) fn drain(&self) -> Vec<Commit> {
        self.commits.try_iter().collect()
    }

    fn next_commit(
        &mut self,
        is_meant: impl Fn(&Commit) -> bool,
    ) -> Result<Commit, Box<dyn Error>> {
        let end = Instant::now() + PATIENCE;
        loop {
            let left = end.saturating_duration_since(Instant::now());
            let commit = self.commits.recv_timeout(left);
            let commit = commit.map_err(|_| format!("no matching commit within {PATIENCE:?}"))?;
            if is_meant(&commit) {
                return Ok(commit);
            }
        }
    }
}

impl Drop for Writers {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Release);
    }
}

struct Writer {
    voter: i32,
    address: String,
    topic: Topic,
    batch: Bytes,
    commits: Sender<Commit>,
    stop: Arc<AtomicBool>,
}

impl Writer {
    /// Goes on through the death of its voter.
    fn run(&self) {
        while !self.stop.load(Ordering::Acquire) {
            // Whatever it was, the response is to connect again.
            let _ = self.write_until_it_breaks();
            thread::sleep(PAUSE);
        }
    }

    fn write_until_it_breaks(&self) -> Result<(), Box<dyn Error>> {
        let mut session = Session::new(&self.topic, self.batch.clone());
        let mut stream = open(&self.address, &mut session)?;
        while !self.stop.load(Ordering::Acquire) {
            let start = Instant::now();
            session.produce(0)?;
            if let Some(base_offset) = committed(&mut stream, &mut session)? {
                self.commits.send(Commit {
                    voter: self.voter,
                    base_offset,
                    start,
                    at: Instant::now(),
                })?;
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}

/// Connects, and waits until the session is ready.
pub(crate) fn open(address: &str, session: &mut Session) -> Result<TcpStream, Box<dyn Error>> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    while session.next_committed()?.is_none() && !session.is_ready() {
        exchange(&mut stream, session)?;
    }
    Ok(stream)
}

/// Waits for the response. None: another voter leads.
pub(crate) fn committed(
    stream: &mut TcpStream,
    session: &mut Session,
) -> Result<Option<i64>, Box<dyn Error>> {
    loop {
        match session.next_committed() {
            Ok(Some(committed)) => return Ok(Some(committed.base_offset)),
            Ok(None) => exchange(stream, session)?,
            Err(error) => {
                let refusal = error.downcast::<AnswerError>()?;
                return match *refusal {
                    AnswerError::Refused(ErrorCode::NOT_LEADER_OR_FOLLOWER) => Ok(None),
                    other => Err(other.into()),
                };
            }
        }
    }
}

/// Sends what is to be sent and takes in what comes.
fn exchange(stream: &mut TcpStream, session: &mut Session) -> Result<(), Box<dyn Error>> {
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
