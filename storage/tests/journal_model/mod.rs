//! A seeded model of the journal's rules. It shares no code with the log.
//!
//! The model is small enough to try far more crashes than the log can, and its disk is weaker than
//! the simulated one: a completed write makes only its own sectors durable, like `RWF_DSYNC`.
//!
//! A run writes with several groups in flight, crashes, perhaps damages one place, and recovers.
//! It then continues in the same ring, as a log does on a full disk, and may crash in doing so.
//! Each recovery must satisfy four properties:
//!
//! - The log is a prefix of what was written, so a discarded record never returns.
//! - The log has every acknowledged record.
//! - Recovery refuses only if there is damage.
//! - If recovery names the end of the damage, a repair up to there restores every acknowledged
//!   record.
//!
//! Each [`Flaw`] changes one rule. Its test shows that the rule is needed.

mod disk;
mod recovery;
mod writer;

use disk::{Disk, Sector};
use fastrand::Rng;
use recovery::{Verdict, recover};
use writer::Writer;

/// A change to one rule of the writer or of recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    /// A group is acknowledged while an earlier one is in flight.
    AcknowledgesOutOfOrder,
    /// An entry overwrites blocks whose batches may not be in place.
    ReusesBlocksEarly,
    /// Two writes that share a data block are in flight together.
    OverlapsDataWrites,
    /// A continued ring keeps its id, its numbering and its old entries.
    ContinuesRun,
    /// A sector without a valid stamp counts as not yet written.
    DamageMeansTorn,
    /// Any valid sector of another entry counts as not yet written, even one of a later entry.
    ///
    /// A counterexample, in a ring of five blocks: entries 3 and 4 are in flight together. Entry 5
    /// says that both are in place, and is acknowledged. Entry 8 begins to overwrite entry 3, the
    /// power fails, and entry 5 is damaged. The newest whole entry is now 4, which does not call
    /// entry 3 durable. Entry 3 looks torn, so recovery ends the log without looking at entry 5.
    LaterSectorMeansTorn,
    /// An entry takes one block, although the one before it has promised two.
    BreaksPromise,
}

/// How many recoveries ended in each way.
#[derive(Debug, Default)]
struct Tally {
    intact: u64,
    ignored_damage: u64,
    repaired: u64,
    refused: u64,
    ring_laps: u64,
}

const CRASHES_PER_RUN: usize = 6;

fn run(seed: u64, flaw: Option<Flaw>, tally: &mut Tally) -> Result<(), String> {
    let rng = &mut Rng::with_seed(seed);
    let mut disk = Disk::new(rng.usize(4..10));
    let mut writer = Writer::new(rng.usize(1..=4), flaw);
    for _ in 0..CRASHES_PER_RUN {
        for _ in 0..rng.usize(..60) {
            writer.step(&mut disk, rng);
        }
        tally.ring_laps += writer.laps(&disk);
        if writer.is_idle() && matches!(recover(&damaged(&disk, rng), flaw), Verdict::EndUnknown) {
            return Err("one damaged block hides the end of an idle log".into());
        }
        if rng.usize(..4) == 0 {
            writer.truncate(&mut disk, rng);
        }
        // Recovery is repeated until no crash interrupts it.
        loop {
            disk.crash(rng);
            check(&damaged(&disk, rng), &writer, true, tally)?;
            let log = check(&disk, &writer, false, tally)?;
            if writer.resume(&mut disk, log, rng) {
                break;
            }
        }
    }
    Ok(())
}

/// Returns a copy of `disk` without one sector or block of the ring, or without one record.
fn damaged(disk: &Disk, rng: &mut Rng) -> Disk {
    let mut disk = disk.clone();
    let sector = rng.usize(..disk.ring.len());
    match rng.usize(..3) {
        0 => disk.ring[sector] = Sector::Invalid,
        1 => disk.ring[sector / 2 * 2..][..2].fill(Sector::Invalid),
        _ => {
            let written = disk.data.iter().rposition(|value| *value != 0);
            disk.data[rng.usize(..=written.unwrap_or(0))] = disk::GARBAGE;
        }
    }
    disk
}

/// Recovers `disk`, checks the result against what `writer` did, and returns the log.
fn check(
    disk: &Disk,
    writer: &Writer,
    is_damaged: bool,
    tally: &mut Tally,
) -> Result<Vec<u32>, String> {
    let acknowledged = writer.acknowledged;
    match recover(disk, writer.flaw) {
        Verdict::Log(log) if !writer.history.starts_with(&log) => {
            Err(format!("{log:?} is no prefix of {:?}", writer.history))
        }
        Verdict::Log(log) if log.len() < acknowledged => {
            Err(format!("{} of {acknowledged} records are left", log.len()))
        }
        Verdict::Log(log) => {
            tally.ignored_damage += u64::from(is_damaged);
            tally.intact += u64::from(!is_damaged);
            Ok(log)
        }
        _ if !is_damaged => Err("a crash is taken for damage".into()),
        Verdict::DamagedUpTo(end) if end < acknowledged => {
            Err(format!("a repair ends at {end}, before {acknowledged}"))
        }
        Verdict::DamagedUpTo(_) => {
            tally.repaired += 1;
            Ok(Vec::new())
        }
        Verdict::EndUnknown => {
            tally.refused += 1;
            Ok(Vec::new())
        }
    }
}

fn first_violation(flaw: Option<Flaw>, tally: &mut Tally) -> Option<String> {
    let seeds = std::env::var("QUORATE_MODEL_SEEDS").map_or(20_000, |text| text.parse().unwrap());
    (0..seeds).find_map(|seed| {
        let violation = run(seed, flaw, tally).err()?;
        Some(format!("seed {seed}: {violation}"))
    })
}

#[test]
fn journal_rules_keep_acknowledged_records_and_tell_damage_from_torn_writes() {
    let mut tally = Tally::default();
    assert_eq!(first_violation(None, &mut tally), None);
    println!("{tally:?}");
    let outcomes = [
        tally.intact,
        tally.ignored_damage,
        tally.repaired,
        tally.refused,
    ];
    assert!(outcomes.iter().all(|count| *count > 1000), "{tally:?}");
    assert!(tally.ring_laps > 1000, "{tally:?}");
}

#[test]
fn changing_any_journal_rule_violates_a_property() {
    for flaw in [
        Flaw::AcknowledgesOutOfOrder,
        Flaw::ReusesBlocksEarly,
        Flaw::OverlapsDataWrites,
        Flaw::ContinuesRun,
        Flaw::DamageMeansTorn,
        Flaw::LaterSectorMeansTorn,
        Flaw::BreaksPromise,
    ] {
        let violation = first_violation(Some(flaw), &mut Tally::default());
        println!("{flaw:?}: {violation:?}");
        assert!(violation.is_some(), "{flaw:?} has no effect");
    }
}
