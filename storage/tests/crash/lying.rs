//! Tests with a disk that silently loses, corrupts or misdirects flushed writes.
//!
//! Each fault must be harmless, or be detected by recovery or by a read. The only exceptions are
//! those in docs/internals/log.md, which cannot be distinguished from a write torn by a crash.

use super::damage::{Log, Outcome, Table, check_damage, damage_all, logs, outcome};
use super::disk::{Mistake, TestDisk};
use super::model::rng;
use super::script::{Ran, Script, run, run_on};
use crate::common::{all_files, dir};
use quorate_storage::sim_disk::{FlushFault, WriteFault};

#[test]
fn corruption_is_detected_or_loses_at_most_the_last_write_group() {
    check_damage(311);
}

#[test]
fn injected_bug_that_ignores_recovery_marks_is_detected() {
    // The batches must be in their place, so that only the damage loses them.
    let script = Script::equal_sizes(1, 700).with_final_placement();
    let Ran { mut disk, model } = run(&script, None, None).unwrap();
    disk.mistake = Some(Mistake::MarksAreIgnored);
    assert_eq!(outcome(&disk.duplicate(), &model), Outcome::Harmless);
    let logs = [Log {
        is_closed: false,
        disk,
        model,
    }];
    let silent = damage_all(&logs, 53, &mut Table::new());
    let cuts = silent.iter().filter(|text| text.contains("CutAt"));
    assert!(cuts.count() > 10, "{}", silent.join("\n"));
}

/// Overwrites one segment with another, so that the file name and all checksums remain valid.
#[test]
fn recovery_refuses_a_segment_overwritten_with_another_segment() {
    for log in logs() {
        let files = all_files(&log.disk.sim, &dir());
        let segments: Vec<_> = files
            .iter()
            .filter(|(name, _)| name.ends_with(".log"))
            .collect();
        assert!(segments.len() >= 2, "no segment can overwrite another");
        for (from, content) in &segments {
            for (to, _) in segments.iter().filter(|(to, _)| to != from) {
                let image = log.disk.duplicate();
                image
                    .sim
                    .edit(&dir().join(to), |bytes| bytes.clone_from(content));
                let outcome = outcome(&image, &log.model);
                let is_refused = matches!(outcome, Outcome::Refused | Outcome::RefusedOnRead);
                assert!(is_refused, "{from} over {to}: {outcome:?}");
            }
        }
    }
}

/// Runs `script` with the silent fault that `arm` sets up, then checks recovery after a process
/// kill and after power loss.
fn check_silent_fault(script: &Script, what: &str, arm: impl Fn(&TestDisk)) {
    let disk = TestDisk::new(None);
    arm(&disk);
    let (model, stopped) = run_on(script, &disk);
    // A restart or a truncation within the workload has already detected the fault.
    if stopped.is_some() {
        return;
    }
    for power_fails in [false, true] {
        let image = disk.duplicate();
        if power_fails {
            image.sim.crash(&mut || 0);
        }
        match outcome(&image, &model) {
            Outcome::Refused | Outcome::RefusedOnRead | Outcome::Harmless => {}
            Outcome::CutAt(end) if end >= model.before_newest => {}
            outcome => {
                let name = &script.name;
                panic!("{name}: {what}, power fails: {power_fails}: {outcome:?}");
            }
        }
    }
}

/// Returns workloads without restarts, because a restart could make the model forget flushed
/// records.
fn scripts() -> [Script; 3] {
    let seed = super::workloads::seed();
    [
        Script::overtaken(seed).with_final_flush(),
        Script::rolls(seed).without_starts().with_final_flush(),
        Script::overlapping(seed, 9).without_starts(),
    ]
}

#[test]
fn lost_or_misdirected_write_loses_at_most_the_last_write_group() {
    for script in scripts() {
        let whole = run(&script, None, None).unwrap().disk.sim;
        let mut rng = rng(script.seed, 8);
        for nth in 1..=whole.counts().0 {
            check_silent_fault(&script, &format!("write {nth} is lost"), |disk| {
                disk.sim.disturb_write(nth, WriteFault::Lost);
            });
            // Misdirect the write into the first segment, which exists from the start.
            let at = 4096 * rng.usize(..6) as u64;
            let stray = WriteFault::Misdirected {
                path: crate::common::log_path(0),
                at,
            };
            if nth > 12 {
                check_silent_fault(&script, &format!("write {nth} goes to byte {at}"), |disk| {
                    disk.sim.disturb_write(nth, stray.clone());
                });
            }
        }
    }
}

/// The disk reports a flush as successful without persisting the data, which violates assumption D1
/// in docs/internals/log.md. The newest write group may be lost, but no wrong data may be served.
#[test]
fn falsely_acknowledged_flush_loses_at_most_the_last_write_group() {
    for script in scripts() {
        let whole = run(&script, None, None).unwrap().disk.sim;
        for nth in 1..=whole.counts().1 {
            check_silent_fault(&script, &format!("flush {nth} lies"), |disk| {
                disk.sim.disturb_flush(nth, FlushFault::Lost);
            });
        }
    }
}
