//! The `timeline` benchmark, which records every commit across segment rolls, a leadership transfer
//! and a leader kill.
//!
//! Each voter has a client that produces continuously and is rejected unless its voter is the
//! leader. A new leader's first commit is timed from the old leader's last commit, so its latency
//! is the outage that clients saw.

use crate::clients::writers::{Commit, Writers};
use crate::commands::CommonArguments;
use crate::measure::Outcome;
use crate::systems::Cluster;
use crate::systems::quorate::Quorum;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::thread;
use std::time::{Duration, Instant};

/// The setting for the minimum segment size, so that the load fills a segment in a few seconds.
const SMALL_SEGMENT_SETTING: &str = "metadata.log.segment.bytes=8388608";
const RECORD_BYTES: usize = 4096;

#[derive(clap::Args)]
#[command(mut_arg("json", |flag| flag.help("Print one JSON object with every commit")))]
pub(crate) struct Arguments {
    /// How long there is nothing but commits and rolls; the hand-over and the kill follow, with
    /// half as long after each
    #[arg(long, default_value_t = 6.0)]
    seconds: f64,
    #[command(flatten)]
    common: CommonArguments,
}

/// All commits and events of a run, timed in milliseconds since the first commit.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Timeline {
    pub(crate) commits: Vec<CommitSample>,
    pub(crate) events: Vec<Event>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CommitSample {
    pub(crate) at_ms: f64,
    pub(crate) latency_us: f64,
    pub(crate) voter: i32,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Event {
    pub(crate) at_ms: f64,
    pub(crate) what: String,
}

/// Runs the scenario and prints its timeline.
pub(crate) fn run(arguments: &Arguments) -> Outcome<()> {
    let mut quorum = Quorum::start(
        arguments
            .common
            .setup()
            .with_settings(&[SMALL_SEGMENT_SETTING]),
    )?;
    let leader = quorum.wait_until_stable()?;
    let writers = Writers::start(&quorum.servers(), RECORD_BYTES)?;
    let seconds = Duration::from_secs_f64(arguments.seconds);
    thread::sleep(seconds);
    let handed_over = Instant::now();
    quorum.start_transfer(leader)?;
    thread::sleep(seconds / 2);
    quorum.finish_transfer()?;
    let next = quorum.wait_until_stable()?;
    let killed = Instant::now();
    quorum.signal(next, Signal::KILL)?;
    thread::sleep(seconds / 2);
    let commits = writers.drain_commits();
    let segments = quorum.segment_offsets(leader)?;
    let mut timeline = Timeline::from_commits(&commits, &segments);
    let first = commits.first().ok_or("nothing was committed")?.acked_at;
    for (at, what) in [
        (handed_over, "leader hands over"),
        (killed, "leader killed"),
    ] {
        let at_ms = rounded_ms(at - first);
        let what = what.to_owned();
        timeline.events.push(Event { at_ms, what });
    }
    if arguments.common.json {
        println!("{}", serde_json::to_string(&timeline)?);
    } else {
        timeline.print();
    }
    Ok(())
}

impl Timeline {
    fn from_commits(commits: &[Commit], segments: &[i64]) -> Timeline {
        let mut timeline = Timeline::default();
        let Some(first) = commits.first() else {
            return timeline;
        };
        let mut last = first;
        for commit in commits {
            // Writers of two voters may overlap for a moment.
            let at_ms = rounded_ms(commit.acked_at.saturating_duration_since(first.acked_at));
            let start = if commit.voter == last.voter {
                commit.sent_at
            } else {
                last.acked_at
            };
            let latency = commit.acked_at.saturating_duration_since(start);
            timeline.commits.push(CommitSample {
                at_ms,
                latency_us: (latency.as_secs_f64() * 1e6).round(),
                voter: commit.voter,
            });
            if segments.contains(&commit.base_offset) {
                let what = "segment ends".to_owned();
                timeline.events.push(Event { at_ms, what });
            }
            last = commit;
        }
        timeline
    }

    fn print(&self) {
        for event in &self.events {
            let after = self.commits.iter();
            let longest = after
                .filter(|commit| commit.at_ms >= event.at_ms && commit.at_ms < event.at_ms + 100.0)
                .map(|commit| commit.latency_us)
                .fold(0.0, f64::max);
            println!(
                "{:8.1} ms: {}, the longest commit within 100 ms took {longest} us",
                event.at_ms, event.what
            );
        }
    }
}

/// Converts `duration` to milliseconds, rounded to two decimals.
fn rounded_ms(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e5).round() / 100.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_across_a_leader_change_counts_from_the_last_commit_of_the_old_leader() {
        let zero = Instant::now();
        let commit = |voter, base_offset, start_ms, at_ms| Commit {
            voter,
            base_offset,
            sent_at: zero + Duration::from_millis(start_ms),
            acked_at: zero + Duration::from_millis(at_ms),
        };
        let commits = [
            commit(1, 10, 0, 1),
            commit(1, 11, 2, 4),
            commit(2, 13, 30, 31),
        ];
        let timeline = Timeline::from_commits(&commits, &[0, 11]);
        let latencies = timeline.commits.iter().map(|commit| commit.latency_us);
        assert_eq!(latencies.collect::<Vec<_>>(), [1_000.0, 2_000.0, 27_000.0]);
        assert_eq!(timeline.events.len(), 1);
        assert_eq!(timeline.events[0].at_ms, 3.0);
    }
}
