//! Tests with a disk that reports errors: failed writes, flushes and reads, and lack of space.
//! Afterwards the log must always recover with every flushed record.

use super::disk::TestDisk;
use super::host::start;
use super::images::{JOURNAL, any_order, check_image};
use super::model::rng;
use super::script::{Script, run, run_on, small};
use crate::common::dir;
use quorate_storage::sim_disk::{FlushFault, WriteFault};
use std::io::ErrorKind;

/// Returns the workloads into which I/O errors are injected.
fn scripts() -> [Script; 4] {
    let seed = super::workloads::seed();
    [
        Script::rolls(seed),
        Script::overtaken(seed),
        Script::equal_sizes(seed, 1024),
        Script::overlapping(seed, 9),
    ]
}

/// Runs `script` with the faults that `arm` sets up, then checks recovery after a process kill and
/// after power loss. Returns whether the script ran to completion.
fn survives(script: &Script, what: &str, arm: impl Fn(&TestDisk)) -> bool {
    let disk = TestDisk::new(None);
    arm(&disk);
    let (model, stopped) = run_on(script, &disk);
    disk.sim.limit_room(None);
    let mut rng = rng(script.seed, 4);
    for death in 0..3 {
        let image = disk.duplicate();
        match death {
            0 => image.sim.revive(),
            1 => image.sim.crash_keeping(JOURNAL, &mut |_| false),
            _ => image
                .sim
                .crash_keeping(any_order(), &mut |_| rng.usize(..100) < 50),
        }
        if let Err(violation) = check_image(&model, image, &mut rng) {
            let name = &script.name;
            panic!("{name}: {what}, death {death}: {violation} (stopped: {stopped:?})");
        }
    }
    stopped.is_none()
}

/// Returns a seed-dependent sample of the fault positions `1..=last`, because testing all of them
/// takes minutes.
fn sample(last: u64) -> impl Iterator<Item = u64> {
    const STEP: u64 = 7;
    (1 + super::workloads::seed() % STEP..=last).step_by(STEP as usize)
}

#[test]
fn failed_write_or_flush_loses_no_flushed_records() {
    for script in scripts() {
        let (writes, flushes, _) = run(&script, None, None).unwrap().disk.sim.counts();
        for nth in sample(writes) {
            for kind in [ErrorKind::Other, ErrorKind::StorageFull] {
                let what = format!("write {nth} fails: {kind:?}");
                survives(&script, &what, |disk| disk.sim.fail_write(nth, kind));
            }
        }
        for nth in sample(flushes) {
            for fault in [FlushFault::InDoubt, FlushFault::Gone] {
                let what = format!("flush {nth} fails: {fault:?}");
                let ended = survives(&script, &what, |disk| disk.sim.disturb_flush(nth, fault));
                assert!(!ended, "{}: {what}, and nobody minds", script.name);
            }
        }
    }
}

#[test]
fn short_and_interrupted_writes_are_retried() {
    for script in scripts() {
        let (writes, _, _) = run(&script, None, None).unwrap().disk.sim.counts();
        for nth in sample(writes) {
            for fault in [
                WriteFault::Short(512),
                WriteFault::Short(0),
                WriteFault::Fails(ErrorKind::Interrupted),
            ] {
                let what = format!("write {nth}: {fault:?}");
                let arm = |disk: &TestDisk| disk.sim.disturb_write(nth, fault.clone());
                assert!(survives(&script, &what, arm), "{}: {what}", script.name);
            }
        }
    }
}

#[test]
fn disk_filling_up_loses_no_flushed_records() {
    for script in scripts() {
        let needed = run(&script, None, None).unwrap().disk.sim.used_room() + 262_144;
        let mut ended = 0;
        for blocks in sample(needed / 4096) {
            let what = format!("room for {blocks} blocks");
            let arm = |disk: &TestDisk| disk.sim.limit_room(Some(blocks * 4096));
            ended += u32::from(survives(&script, &what, arm));
        }
        assert!(ended > 0, "{}: never enough room", script.name);
    }
}

/// Checks recovery on a full disk. If it fails, the error must include the path, and a retry must
/// succeed once space is freed.
#[test]
fn startup_on_a_full_disk_reports_the_path_and_leaves_the_log_intact() {
    let mut started = 0;
    for script in scripts() {
        let ran = run(&script, None, None).unwrap();
        for spare in 0..14 {
            let disk = ran.disk.duplicate();
            disk.sim
                .limit_room(Some(disk.sim.used_room() + spare * 4096));
            match start(&disk, &small()) {
                Ok(_) => started += u32::from(spare == 0),
                Err(text) => {
                    assert!(text.contains(&*dir().to_string_lossy()), "{text}");
                }
            }
            disk.sim.limit_room(None);
            check_image(&ran.model, disk, &mut rng(spare, 5)).unwrap();
        }
    }
    assert!(started > 0, "a start with a spare and no room");
}

#[test]
fn start_with_a_read_error_reports_it_and_preserves_the_log() {
    for script in scripts() {
        let ran = run(&script, None, None).unwrap();
        let whole = ran.disk.duplicate();
        let (_, _, before) = whole.sim.counts();
        start(&whole, &small()).unwrap();
        let (_, _, after) = whole.sim.counts();
        assert!(after > before);
        for nth in 1..=after - before {
            let disk = ran.disk.duplicate();
            disk.sim.fail_read(nth, ErrorKind::Other);
            if let Err(text) = start(&disk, &small()) {
                assert!(text.contains(&*dir().to_string_lossy()), "{text}");
            }
            check_image(&ran.model, disk, &mut rng(nth, 6)).unwrap();
            let disk = ran.disk.duplicate();
            disk.sim.fail_read(nth, ErrorKind::Interrupted);
            assert!(start(&disk, &small()).is_ok(), "read {nth} interrupted");
        }
    }
}
