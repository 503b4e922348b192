//! Cuts the power of one voter, or of all three, under load.
//!
//! Replication could hide a loss by repairing it, so each disk is also checked on its own before
//! its node restarts.

use crate::common::keys::set_policy;
use crate::common::{TestResult, pause, read_all, scrape, wait_for};
use crate::harness::Trial;
use crate::power::moment::Moment;
use crate::power::setup::{Quorum, Setup};
use crate::power::writers::{Writers, lost};
use fastrand::Rng;
use quorate_storage::verify_dir;
use rustix::process::Signal;
use std::time::Duration;

/// A subset of the setups that pairs each flush method with each I/O engine, each file system and
/// each layout of event loops.
const SAMPLE: [&str; 6] = [
    "ext4_uring_fused_parallel",
    "xfs_uring_split_dsync",
    "ext4_uring_split_thread",
    "xfs_threads_split_parallel",
    "ext4_threads_fused_dsync",
    "xfs_threads_fused_thread",
];

const SETTINGS: &str = "internal.metadata.log.segment.bytes=262144
metadata.log.max.record.bytes.between.snapshots=524288";

const ALL_VOTERS: [i32; 3] = [1, 2, 3];

pub fn all() -> Vec<Trial> {
    let is_sampled = |setup: &Setup| SAMPLE.contains(&&*setup.to_string());
    let (sample, others): (Vec<_>, _) = Setup::all().into_iter().partition(is_sampled);
    assert_eq!(sample.len(), SAMPLE.len());
    let name = "disks_that_ignore_flushes_fail_each_check";
    let mut all = vec![sample[0].trial(
        module_path!(),
        name,
        disks_that_ignore_flushes_fail_each_check,
    )];
    for (group, setups) in [("sample", sample), ("others", others)] {
        let name = format!("{group}::power_cuts_lose_no_acknowledged_record");
        for setup in setups {
            all.push(setup.trial(
                module_path!(),
                &name,
                power_cuts_lose_no_acknowledged_record,
            ));
        }
    }
    all
}

/// A violation of durability, with the offset or the count that proves it.
#[derive(Debug, PartialEq, Eq)]
enum Loss {
    /// A disk lacks records that its voter has reported as flushed.
    OnDisk { id: i32, records: i64 },
    /// An acknowledged record is missing from a majority of the disks.
    NoMajority { offset: i64 },
    /// Acknowledged batches are missing from the log that a consumer reads.
    InLog { batches: usize },
}

/// A quorum under load, and the results of its cuts.
struct Run {
    writers: Writers,
    quorum: Quorum,
    rng: Rng,
    lost_sectors: u64,
    losses: Vec<Loss>,
}

impl Run {
    fn start(setup: Setup) -> TestResult<Self> {
        let quorum = setup.start(3, SETTINGS)?;
        wait_for("compaction is enabled", || {
            let set = set_policy(&quorum.voters, &["cleanup.policy=compact"]);
            set.status.success().then_some(())
        });
        Ok(Self {
            writers: Writers::start(&quorum.voters),
            quorum,
            rng: Rng::with_seed(setup.to_string().bytes().map(u64::from).sum()),
            lost_sectors: 0,
            losses: Vec::new(),
        })
    }

    /// Cuts the power of `victims` when one of them reaches `moment`, checks their disks, and
    /// restarts them.
    fn cut_power_at(&mut self, victims: &[i32], moment: Moment, lost_percent: u8) -> TestResult {
        self.writers.wait_for_acks(40);
        for id in victims {
            self.quorum.voters.wait_until_caught_up(*id)?;
        }
        let before = self.quorum.voters.leader()?;
        // DescribeQuorum shows what each follower has flushed, but what the leader has appended.
        // The followers alone can commit records that the leader has not flushed yet.
        let leader_metrics = scrape(&self.quorum.voters.admin_address(before.leader_id));
        let leader_flushed = leader_metrics["quorate_log_flushed_offset"] as i64;
        let watched = victims[self.rng.usize(..victims.len())];
        let transfer = moment.wait(&self.quorum.voters, watched)?;
        if moment != Moment::Append {
            // The operation takes a few flushes. A random delay lets the cut fall between any two
            // of them.
            pause(Duration::from_micros(self.rng.u64(..8_000)));
        }
        for id in victims {
            assert!(self.quorum.voters.is_running(*id), "voter {id} has ended");
            self.quorum.voters.signal(*id, Signal::KILL)?;
        }
        for id in victims {
            let is_lost = || self.rng.u8(..100) < lost_percent;
            self.lost_sectors += self.quorum.disk(*id).cut_power(is_lost);
        }
        drop(transfer);

        let mut ends = Vec::new();
        for &id in victims {
            let end = self.stored_end(id)?;
            let mut voters = before.current_voters.iter();
            let voter = voters.find(|one| one.replica_id == id).expect("a voter");
            let flushed = if id == before.leader_id {
                leader_flushed
            } else {
                voter.log_end_offset.0
            };
            let records = flushed.min(before.high_watermark.0) - end;
            if records > 0 {
                self.losses.push(Loss::OnDisk { id, records });
            }
            ends.push(end);
        }
        let newest = self.writers.acks().into_iter().max();
        let (offset, _) = newest.expect("an acknowledgement");
        if ends.iter().filter(|end| **end <= offset).count() > ALL_VOTERS.len() / 2 {
            self.losses.push(Loss::NoMajority { offset });
        }
        for id in victims {
            self.quorum.voters.start(*id)?;
        }
        Ok(())
    }

    /// Powers a voter's disk back on and returns its log end offset. Any damage other than a torn
    /// tail fails the test.
    fn stored_end(&mut self, id: i32) -> TestResult<i64> {
        self.quorum.voters.wait_for_end(id)?;
        self.quorum.disk(id).power_on()?;
        let report = verify_dir(&self.quorum.voters.log_dir(id), &mut |_, _| ())?;
        Ok(report.log_end.0)
    }

    fn finish(mut self) -> TestResult<Vec<Loss>> {
        self.writers.wait_for_acks(40);
        let acks = self.writers.acks();
        drop(self.writers);
        for id in ALL_VOTERS {
            self.quorum.voters.wait_until_caught_up(id)?;
        }
        println!(
            "{} acknowledged batches, {} lost sectors",
            acks.len(),
            self.lost_sectors
        );
        assert!(self.lost_sectors > 0, "no cut met an unflushed write");
        let batches = lost(acks, &read_all(&self.quorum.voters.bootstrap())).len();
        if batches > 0 {
            self.losses.push(Loss::InLog { batches });
        }
        Ok(self.losses)
    }
}

fn power_cuts_lose_no_acknowledged_record(setup: Setup) -> TestResult {
    let mut run = Run::start(setup)?;
    for moment in Moment::ALL {
        let leader = run.quorum.voters.leader()?.leader_id;
        let one = if run.rng.bool() {
            leader
        } else {
            run.quorum.voters.others(leader)[0]
        };
        for victims in [&[one][..], &ALL_VOTERS] {
            let lost_percent = [10, 50, 100][run.rng.usize(..3)];
            run.cut_power_at(victims, moment, lost_percent)?;
            assert_eq!(run.losses, [], "{victims:?} at {moment:?}");
        }
    }
    // By chance, the write caches may have been empty at every cut so far.
    for _ in 0..10 {
        if run.lost_sectors == 0 {
            run.cut_power_at(&ALL_VOTERS, Moment::Append, 100)?;
        }
    }
    assert_eq!(run.finish()?, []);
    Ok(())
}

fn disks_that_ignore_flushes_fail_each_check(setup: Setup) -> TestResult {
    let mut run = Run::start(setup)?;
    // After a first cut, every file that a voter needs for a restart is durable.
    run.cut_power_at(&ALL_VOTERS, Moment::Append, 100)?;
    for id in ALL_VOTERS {
        run.quorum.disk(id).ignore_flushes();
    }
    run.cut_power_at(&ALL_VOTERS, Moment::Append, 100)?;
    let losses = run.finish()?;
    assert!(
        matches!(
            losses[..],
            [
                Loss::OnDisk { .. },
                ..,
                Loss::NoMajority { .. },
                Loss::InLog { .. }
            ]
        ),
        "{losses:?}"
    );
    Ok(())
}
