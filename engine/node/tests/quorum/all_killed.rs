//! Kills all voters at once. Acknowledged records must survive, and an atomic batch must be either
//! complete or absent.
//!
//! Killing a process leaves the page cache intact. The tests in `tests/power` also discard
//! unflushed sectors.

use crate::common::{
    Background, Load, Record, TestResult, WAIT_TIMEOUT, fault_voters, pause, quorate, read_all,
    stop_and_compare, wait_for,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

#[test]
fn everything_acknowledged_survives_the_death_of_all_voters_at_once() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let load = Load::start(&bootstrap, 4);
    for cut in 1..=3 {
        load.wait_for_acks(300 * cut);
        voters.kill_all(&[1, 2, 3])?;
        voters.start_all()?;
    }
    load.wait_for_acks(300);
    let report = load.finish();
    let log = read_all(&bootstrap);
    report.assert_all_kept(&log);
    stop_and_compare(&mut voters)?;
    Ok(())
}

/// The number of 1 KiB lines in an atomic batch, chosen to exceed a block, a packet and a socket
/// buffer.
const LINES: usize = 150;
/// The number of concurrent append commands, so that a kill is likely to interrupt one.
const APPENDERS: u64 = 3;
/// The size of each appender's range of batch numbers.
const BATCHES_MAX: u64 = 1_000_000;

/// Background threads that commit atomic batches until they are stopped.
struct AtomicAppends {
    committed: Arc<AtomicU64>,
    appenders: Vec<Background<Vec<Outcome>>>,
}

/// The result of one `quorate append --atomic`.
struct Outcome {
    /// The batch number, which every record of the batch contains.
    batch: u64,
    /// Whether the command reported the batch as committed.
    committed: bool,
}

impl AtomicAppends {
    fn start(bootstrap: &str) -> Self {
        let committed = Arc::new(AtomicU64::new(0));
        let start = |appender: u64| {
            let bootstrap = bootstrap.to_owned();
            let count = Arc::clone(&committed);
            Background::start(move |stop| {
                let batches =
                    (appender * BATCHES_MAX..).take_while(|_| !stop.load(Ordering::Acquire));
                let append = |batch| {
                    let committed = append_atomically(&bootstrap, batch);
                    count.fetch_add(u64::from(committed), Ordering::AcqRel);
                    Outcome { batch, committed }
                };
                batches.map(append).collect()
            })
        };
        let appenders = (0..APPENDERS).map(start).collect();
        Self {
            committed,
            appenders,
        }
    }

    fn wait_for_commits(&self, more: u64) {
        let target = self.committed.load(Ordering::Acquire) + more;
        wait_for(&format!("{more} more atomic batches"), || {
            (self.committed.load(Ordering::Acquire) >= target).then_some(())
        });
    }

    fn finish(self) -> Vec<Outcome> {
        self.appenders.iter().for_each(Background::stop);
        self.appenders
            .into_iter()
            .flat_map(Background::join)
            .collect()
    }
}

/// Appends one atomic batch, and returns whether the command reported it as committed.
fn append_atomically(bootstrap: &str, batch: u64) -> bool {
    let arguments = ["append", "--atomic", "--bootstrap-server", bootstrap];
    let finished = quorate(&arguments, &lines_of(batch), WAIT_TIMEOUT);
    let committed = finished.status.success();
    let printed = finished.stdout.lines().count();
    assert!(!committed || printed == LINES, "{finished:?}");
    committed
}

fn lines_of(batch: u64) -> String {
    (0..LINES)
        .map(|line| format!("{:.<1024}\n", format!("atomic {batch} {line} ")))
        .collect()
}

/// Counts the copies of each atomic batch in `log`. A command may resend a committed batch after it
/// loses its connection.
///
/// # Panics
/// Panics unless every batch has all its lines, in order and at consecutive offsets.
fn whole_batches(log: &[Record]) -> BTreeMap<u64, usize> {
    let mut batches = BTreeMap::new();
    for copy in log.chunks(LINES) {
        let (batch, _) = batch_and_line(&copy[0]);
        for (line, record) in copy.iter().enumerate() {
            let offset = copy[0].offset + line as i64;
            assert_eq!(record.offset, offset, "a gap in batch {batch}");
            assert_eq!(batch_and_line(record), (batch, line), "at offset {offset}");
        }
        assert_eq!(copy.len(), LINES, "batch {batch} is cut off");
        *batches.entry(batch).or_default() += 1;
    }
    batches
}

fn batch_and_line(record: &Record) -> (u64, usize) {
    let text = std::str::from_utf8(record.value.as_deref().expect("a value")).expect("text");
    let mut words = text.split(' ').skip(1);
    let mut next = || words.next().expect("a word");
    (
        next().parse().expect("a batch"),
        next().parse().expect("a line"),
    )
}

#[test]
fn atomic_batch_is_all_or_nothing_across_kills() -> TestResult {
    let mut voters = fault_voters(3).start()?;
    let bootstrap = voters.bootstrap();
    let appends = AtomicAppends::start(&bootstrap);
    for round in 0..6 {
        appends.wait_for_commits(5);
        // The delay is the input: each round interrupts a different phase of an append.
        pause(Duration::from_millis(7 * round));
        if round % 2 == 0 {
            voters.kill_all(&[1, 2, 3])?;
            voters.start_all()?;
        } else {
            let leader = voters.leader()?;
            voters.kill(leader.leader_id)?;
            voters.leader_after(leader.leader_epoch)?;
            whole_batches(&read_all(&bootstrap));
            voters.restart(leader.leader_id)?;
        }
        whole_batches(&read_all(&bootstrap));
    }
    appends.wait_for_commits(1);
    let outcomes = appends.finish();
    let found = whole_batches(&read_all(&bootstrap));
    for Outcome { batch, committed } in &outcomes {
        assert!(
            !committed || found.contains_key(batch),
            "batch {batch} was committed and is gone"
        );
    }
    let committed = outcomes.iter().filter(|outcome| outcome.committed).count();
    let twice = found.values().filter(|copies| **copies > 1).count();
    println!(
        "{} batches sent, {committed} acknowledged, {} there, {twice} of them more than once",
        outcomes.len(),
        found.len()
    );
    stop_and_compare(&mut voters)?;
    Ok(())
}
