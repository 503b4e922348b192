//! A disk that lies: what was flushed is not there, is something else, or stands elsewhere. It is
//! noticed at the start or when it is read, or it does no harm. docs/log.md lists what cannot be
//! told from a write that a crash interrupted; here it is checked to be no more than that.

use crate::common::{all_files, dir};
use crate::damage::{Outcome, Table, check_damage, damage_all, logs, outcome};
use crate::disk::{Mistake, TestDisk};
use crate::model::rng;
use crate::script::{Script, run, run_on};
use quorate_storage::sim_disk::{FlushFault, WriteFault};

#[test]
fn damage_is_refused_or_harmless_or_to_the_newest_group() {
    check_damage(311);
}

#[test]
fn marks_that_are_ignored_are_found() {
    let mut logs = logs(Some(Mistake::MarksAreIgnored));
    logs.retain(|log| !log.is_closed);
    let silent = damage_all(&logs, 311, &mut Table::new());
    let cuts = silent.iter().filter(|text| text.contains("CutAt"));
    assert!(cuts.count() > 10, "{}", silent.join("\n"));
}

/// A whole segment in the place of another, with the right name and valid checksums.
#[test]
fn a_segment_in_the_place_of_another_is_refused() {
    for log in logs(None) {
        let files = all_files(&log.disk.sim, &dir());
        let segments: Vec<_> = files
            .iter()
            .filter(|(name, _)| name.ends_with(".log"))
            .collect();
        assert!(segments.len() > 3);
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

/// Runs a workload of which one operation goes wrong unnoticed, and looks at what is left when the
/// process dies, and when the power fails. Gives the end of what is found, if it is not refused.
fn left_by(script: &Script, what: &str, arm: impl Fn(&TestDisk)) {
    let disk = TestDisk::new(None);
    arm(&disk);
    let (model, stopped) = run_on(script, &disk);
    // Found by itself, at one of the starts inside of the workload or by a truncation.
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

/// Without kills inside, after which a run would know of less than was flushed.
fn scripts() -> [Script; 2] {
    let seed = crate::workloads::seed();
    [
        Script::overtaken(seed).settled(),
        Script::rolls(seed).without_starts().settled(),
    ]
}

#[test]
fn a_write_that_is_lost_or_strays_costs_no_more_than_the_newest_group() {
    for script in scripts() {
        let whole = run(&script, None, None).unwrap().disk.sim;
        let mut rng = rng(script.seed, 8);
        for nth in 1..=whole.counts().0 {
            left_by(&script, &format!("write {nth} is lost"), |disk| {
                disk.sim.disturb_write(nth, WriteFault::Lost);
            });
            // To the first segment, which is there from the start.
            let at = 4096 * rng.below(6) as u64;
            let stray = WriteFault::Misdirected {
                path: crate::common::log_path(0),
                at,
            };
            if nth > 12 {
                left_by(&script, &format!("write {nth} goes to byte {at}"), |disk| {
                    disk.sim.disturb_write(nth, stray.clone());
                });
            }
        }
    }
}

/// What D1 forbids. Nothing wrong is served; what is missing is the newest group.
#[test]
fn a_flush_that_lies_costs_no_more_than_the_newest_group() {
    for script in scripts() {
        let whole = run(&script, None, None).unwrap().disk.sim;
        for nth in 1..=whole.counts().1 {
            left_by(&script, &format!("flush {nth} lies"), |disk| {
                disk.sim.disturb_flush(nth, FlushFault::Lost);
            });
        }
    }
}
