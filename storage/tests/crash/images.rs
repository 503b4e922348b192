//! Generates and checks crash images, which are the disk states that a crash can leave behind.
//!
//! A workload is stopped at a disk operation (the crash point). Each crash point yields several
//! images, which differ in the unflushed changes that survive. Every image is recovered and checked
//! against the model. For some images, recovery itself is crashed and checked in the same way.

use super::disk::{Mistake, TestDisk};
use super::host::{Host, VOTERS, start};
use super::model::{Model, Violation, rng};
use super::script::{Script, check_recovered, run, small};
use crate::common::{all_files, batch, dir};
use fastrand::Rng;
use quorate_raft::{ElectionState, Epoch, Offset};
use quorate_storage::sim_disk::{CrashRules, EntryOrder};
use quorate_storage::write_quorum_state;

/// The limits on how many crash scenarios are tested for a workload.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// The number of disk operations between crash points in the workload.
    pub crash_interval: u64,
    /// The number of random post-crash disk states to test per crash, in addition to the fixed
    /// cases.
    pub by_chance: usize,
    /// The maximum number of disk states to test per crash in which exactly one unflushed change
    /// survives. The same limit applies to states in which exactly one is lost.
    pub singles: usize,
    /// Controls how often recovery itself is crashed. For a value n, this happens for the first n
    /// disk states of each crash, and for n percent of the others.
    pub recoveries: usize,
    /// The number of disk operations between crash points in recovery.
    pub recovery_cut_every: u64,
}

impl Budget {
    /// A budget that covers every crash point and takes minutes.
    #[allow(dead_code)] // used only by `exhaustive.rs`
    pub const FULL: Self = Self {
        crash_interval: 1,
        by_chance: 6,
        singles: 12,
        recoveries: 2,
        recovery_cut_every: 1,
    };
    /// A budget that samples the crash points and takes seconds.
    pub const SAMPLE: Self = Self {
        crash_interval: 7,
        by_chance: 3,
        singles: 2,
        recoveries: 1,
        recovery_cut_every: 7,
    };
}

/// Counts of the crash points and crash images checked.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tally {
    pub cuts: u64,
    pub images: u64,
    pub of_recovery: u64,
}

/// Selects which unflushed changes survive a crash.
#[derive(Clone, Copy, Debug)]
enum Survival {
    /// Only the process dies, so unflushed changes remain cached.
    ProcessDies,
    Nothing,
    Everything,
    /// Only the unflushed change with this index survives.
    Only(usize),
    AllBut(usize),
    ByChance {
        seed: u64,
    },
}

pub const JOURNAL: CrashRules = CrashRules {
    sector_bytes: 512,
    entries: EntryOrder::Journal,
};

/// Returns the number of unflushed changes that a crash can independently keep or lose.
fn parts(disk: &TestDisk) -> usize {
    let disk = disk.duplicate();
    let mut count = 0;
    disk.sim.crash_keeping(any_order(), &mut |_| {
        count += 1;
        true
    });
    count
}

pub fn any_order() -> CrashRules {
    CrashRules {
        entries: EntryOrder::Any,
        ..JOURNAL
    }
}

impl Survival {
    fn befall(self, disk: &TestDisk) {
        let mut asked = 0;
        let mut count = || {
            asked += 1;
            asked - 1
        };
        let sim = &disk.sim;
        match self {
            Self::ProcessDies => sim.revive(),
            Self::Nothing => sim.crash_keeping(JOURNAL, &mut |_| false),
            Self::Everything => sim.crash_keeping(JOURNAL, &mut |_| true),
            Self::Only(kept) => sim.crash_keeping(any_order(), &mut |_| count() == kept),
            Self::AllBut(lost) => sim.crash_keeping(any_order(), &mut |_| count() != lost),
            Self::ByChance { seed } => {
                let mut rng = Rng::with_seed(seed);
                let rules = CrashRules {
                    sector_bytes: if rng.usize(..100) < 50 { 512 } else { 4096 },
                    entries: if rng.usize(..100) < 50 {
                        EntryOrder::Journal
                    } else {
                        EntryOrder::Any
                    },
                };
                let percent = [10, 50, 50, 90][rng.usize(..4)];
                sim.crash_keeping(rules, &mut |_| rng.usize(..100) < percent);
            }
        }
    }
}

fn survivals(disk: &TestDisk, budget: &Budget, rng: &mut Rng) -> Vec<Survival> {
    let mut all = vec![
        Survival::ProcessDies,
        Survival::Nothing,
        Survival::Everything,
    ];
    all.extend((0..budget.by_chance).map(|_| Survival::ByChance { seed: rng.u64(..) }));
    let parts = parts(disk);
    let chosen = |rng: &mut Rng| -> Vec<usize> {
        if parts <= budget.singles {
            return (0..parts).collect();
        }
        (0..budget.singles).map(|_| rng.usize(..parts)).collect()
    };
    all.extend(chosen(rng).into_iter().map(Survival::Only));
    all.extend(chosen(rng).into_iter().map(Survival::AllBut));
    all
}

/// Crashes `script` at the points selected by `budget` and checks recovery. Stops at the first
/// violation.
pub fn explore(
    script: &Script,
    mistake: Option<Mistake>,
    budget: &Budget,
    tally: &mut Tally,
) -> Result<(), Violation> {
    let operations = run(script, mistake, None)?.disk.sim.operations();
    let mut rng = rng(script.seed, 3);
    let mut at = rng.u64(..budget.crash_interval);
    while at < operations {
        let ran = run(script, mistake, Some(at))?;
        tally.cuts += 1;
        let cut = CrashPoint {
            model: &ran.model,
            budget,
        };
        for (index, survival) in survivals(&ran.disk, budget, &mut rng)
            .into_iter()
            .enumerate()
        {
            let image = ran.disk.duplicate();
            survival.befall(&image);
            let told = |error| format!("{}: cut at {at}, {survival:?}: {error}", script.name);
            if index < budget.recoveries || rng.usize(..100) < budget.recoveries {
                cut.check_cut_recoveries(&image, &mut rng, tally)
                    .map_err(told)?;
            }
            check_image(&ran.model, image, &mut rng).map_err(told)?;
            tally.images += 1;
        }
        at += budget.crash_interval;
    }
    Ok(())
}

/// The expected log contents and test limits shared by all disk states that one crash can leave.
struct CrashPoint<'a> {
    model: &'a Model,
    budget: &'a Budget,
}

/// Recovers `image` and checks it against `model`. Then restarts, possibly after an append or
/// another crash, to check that the recovered state was durable.
pub fn check_image(model: &Model, image: TestDisk, rng: &mut Rng) -> Result<(), Violation> {
    let host = start(&image, &small()).map_err(|text| refused(&image, &text))?;
    let mut found = check_recovered(&host, model)?;
    let mut again = Model::new(false);
    again.candidates = vec![history_of(&found)];
    again.min_log_end = host.log_end;
    again.elections = vec![host.election];
    if rng.usize(..100) < 30 {
        let (added, election) = append_one(host, rng)?;
        found.push(added);
        again.elections = vec![election];
        again.candidates = vec![history_of(&found)];
        again.min_log_end += 1;
    }
    let sim = &image.sim;
    let survival = rng.usize(..3);
    match survival {
        0 => sim.crash_keeping(JOURNAL, &mut |_| false),
        1 => sim.crash_keeping(any_order(), &mut |_| rng.usize(..100) < 50),
        _ => {}
    }
    let host = start(&image, &small()).map_err(|text| format!("at the second start: {text}"))?;
    check_recovered(&host, &again).map_err(|error| format!("at the second start: {error}"))?;
    Ok(())
}

impl CrashPoint<'_> {
    /// Crashes the recovery of `image` at several points and checks each resulting image.
    fn check_cut_recoveries(
        &self,
        image: &TestDisk,
        rng: &mut Rng,
        tally: &mut Tally,
    ) -> Result<(), Violation> {
        let before = image.sim.operations();
        let whole = image.duplicate();
        start(&whole, &small()).map_err(|text| refused(&whole, &text))?;
        let operations = whole.sim.operations();
        let mut at = before + rng.u64(..self.budget.recovery_cut_every);
        while at < operations {
            let cut = image.duplicate();
            cut.sim.crash_after(at);
            if start(&cut, &small()).is_ok() {
                return Err(format!("recovery did not notice operation {at} fail"));
            }
            let parts = parts(&cut).max(1);
            let survivals = [
                Survival::Nothing,
                Survival::Everything,
                Survival::AllBut(rng.usize(..parts)),
                Survival::ByChance { seed: rng.u64(..) },
            ];
            for survival in survivals {
                let image = cut.duplicate();
                survival.befall(&image);
                tally.of_recovery += 1;
                check_image(self.model, image, rng)
                    .map_err(|error| format!("recovery cut at {at}, {survival:?}: {error}"))?;
            }
            at += self.budget.recovery_cut_every;
        }
        Ok(())
    }
}

fn history_of(found: &[Vec<u8>]) -> Vec<(i64, i32, Vec<u8>)> {
    let mut end = 0;
    let entries = found.iter().map(|bytes| {
        end += 1;
        (end, 0, bytes.clone())
    });
    entries.collect()
}

/// Appends and flushes one batch, and closes the log half of the time. Returns the batch and the
/// stored election state.
fn append_one(mut host: Host, rng: &mut Rng) -> Result<(Vec<u8>, ElectionState), Violation> {
    let end = Offset(host.log_end);
    let epoch = host.election.epoch.max(Epoch(1));
    let election = ElectionState {
        epoch,
        ..host.election
    };
    write_quorum_state(&host.disk, &dir(), &election, &VOTERS).map_err(|e| e.to_string())?;
    let added = batch(end, epoch, 700, rng.u64(..));
    host.writer.append(added.clone());
    let failed = |error: quorate_storage::StorageError| error.to_string();
    host.run_until_idle(rng).map_err(failed)?;
    if rng.usize(..100) < 50 {
        host.close();
        host.run_until_idle(rng).map_err(failed)?;
    }
    Ok((added.bytes.to_vec(), election))
}

fn refused(image: &TestDisk, text: &str) -> Violation {
    let files = all_files(&image.sim, &dir());
    let files: Vec<String> = files
        .iter()
        .map(|(name, content)| format!("{name}: {}", content.len()))
        .collect();
    format!("refused: {text} (files: {})", files.join(", "))
}
