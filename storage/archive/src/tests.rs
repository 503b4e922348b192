//! Tests the check and the pruning over many runs, with invented times and content.

use crate::check::{CHECKED_BYTES_MAX, CHECKED_FILES_MAX};
use crate::{ArchiveWriter, Manifest};
use quorate_format::LoggedVoters;
use quorate_storage::{BackupMetadata, DerivedState, ProducerLimits};
use quorate_types::Offset;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::time::Duration;
use tempfile::TempDir;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;
const WEEK: Option<Duration> = Some(Duration::from_secs(7 * 86_400));

struct Archiver {
    dir: TempDir,
    /// The runs whose chains have not been pruned.
    runs: Vec<Manifest>,
}

impl Archiver {
    fn new() -> Self {
        Self {
            dir: tempfile::tempdir().expect("a directory"),
            runs: Vec::new(),
        }
    }

    /// Adds a file with `size` bytes at `now_ms`, and prunes as `quorate archive update` does.
    fn run(&mut self, now_ms: i64, keep: Option<Duration>, size: usize) -> Manifest {
        let writer = ArchiveWriter::open(self.dir.path(), keep).expect("a writer");
        let mut head = writer.head().expect("a head");
        let last = self.runs.last().cloned();
        let keep = keep.filter(|keep| !writer.postpones(*keep, last.as_ref()).expect("a result"));
        if let Some(head) = &mut head {
            writer.check(head).expect("a check");
        }
        let metadata = BackupMetadata {
            cluster_id: "cluster".to_owned(),
            voters: LoggedVoters::default(),
            state: DerivedState::new(ProducerLimits::default(), Offset(i64::MAX)),
            state_image: None,
            access_control_flags: 0,
            first_readable_offset: Offset(0),
        };
        let mut file = writer.new_file().expect("a file");
        file.add(&vec![7; size]).expect("space");
        let run = Manifest {
            ended_ms: now_ms,
            timeline: 1,
            ..Manifest::default()
        };
        let continued = head.as_ref().filter(|head| {
            let is_old = |base| keep.is_some_and(|keep| head.manifest.outlives(base, keep));
            head.chain.as_ref().is_ok_and(|chain| !is_old(&chain.base))
        });
        let added = match continued {
            Some(head) => writer.add_piece(file, &metadata, run, head),
            None => writer.add_base(file, &metadata, run, head.as_ref()),
        };
        let added = added.expect("a new file");
        self.runs.push(added.clone());
        if let Some((keep, last)) = keep.zip(last) {
            for chain in writer.expired_chains(&last, keep, now_ms).expect("chains") {
                writer.remove_chain(&chain).expect("a removal");
                self.runs.retain(|run| !run.path().starts_with(&chain));
            }
        }
        added
    }

    fn run_daily(&mut self, days: impl IntoIterator<Item = i64>) {
        for day in days {
            self.run(day * DAY_MS, WEEK, 1);
        }
    }

    fn oldest_day(&self) -> i64 {
        self.runs[0].ended_ms / DAY_MS
    }

    fn damage(&self, run: &Manifest, offset: u64) {
        let path = self.dir.path().join(run.path());
        let file = File::options().write(true).open(path).expect("a file");
        file.write_all_at(&[0], offset).expect("a write");
    }
}

#[test]
fn damage_at_the_end_of_a_large_old_base_is_found_within_one_round() {
    let (mut archiver, size) = (Archiver::new(), 2 * CHECKED_BYTES_MAX + 1);
    let base = archiver.run(1, None, size as usize);
    for _ in 0..2 * CHECKED_FILES_MAX {
        assert_eq!(archiver.run(2, None, 1).chain, 1);
    }
    while archiver.run(2, None, 1).upkeep.next_check.is_some() {}
    archiver.damage(&base, size - 1);
    let run_count = (1..20).find(|_| archiver.run(3, None, 1).chain == 2);
    // Two runs check the pieces, and three more the base.
    assert_eq!(run_count, Some(5));
    assert_eq!(archiver.run(4, None, 1).upkeep.damage_ms, 3);
}

#[test]
fn one_run_with_a_wrong_clock_removes_nothing_and_pruning_goes_on() {
    for wrong_day in [1400, 0] {
        for days_before in 20..30 {
            let mut archiver = Archiver::new();
            let today = 1000 + days_before;
            archiver.run_daily(1000..=today);
            archiver.run_daily([wrong_day]);
            assert!((1000..=today - 7).contains(&archiver.oldest_day()));
            for day in today + 1..today + 30 {
                archiver.run_daily([day]);
                let has_day = |day| archiver.runs.iter().any(|run| run.ended_ms == day * DAY_MS);
                assert!(has_day(day - 6), "day {day}, after day {wrong_day}");
            }
            assert!(archiver.runs.len() <= 18, "{}", archiver.runs.len());
        }
    }
}

#[test]
fn clock_that_stays_ahead_does_not_remove_the_last_days() {
    let mut archiver = Archiver::new();
    archiver.run_daily((1000..1030).chain(1400..1402));
    assert!((1000..=1026).contains(&archiver.oldest_day()));
}

#[test]
fn chain_stays_while_the_next_base_is_damaged() {
    let mut archiver = Archiver::new();
    archiver.run_daily(1000..1018);
    let second = archiver.runs.iter().find(|run| run.chain == 2);
    archiver.damage(second.expect("a base"), 0);
    archiver.run_daily(1018..1025);
    assert_eq!(archiver.oldest_day(), 1000);
    archiver.run_daily(1025..1030);
    assert!(archiver.runs[0].chain > 2);
}

#[test]
fn pruning_leaves_the_files_of_others() {
    let mut archiver = Archiver::new();
    let base = archiver.run(1000 * DAY_MS, WEEK, 1);
    let base = archiver.dir.path().join(base.path());
    let note = base.with_file_name("SHA256SUMS");
    File::create(&note).expect("a file");
    archiver.run_daily(1001..1040);
    assert!(archiver.oldest_day() > 1020);
    assert!(note.exists() && !base.exists());
}

#[test]
fn run_after_a_killed_prune_leaves_the_files_of_others() {
    let mut archiver = Archiver::new();
    let directory = archiver.dir.path().join(".pruned/00000");
    fs::create_dir_all(&directory).expect("a directory");
    for name in ["0-0-5.base", "SHA256SUMS"] {
        File::create(directory.join(name)).expect("a file");
    }
    archiver.run(1, None, 1);
    let entries = fs::read_dir(archiver.dir.path()).expect("a directory");
    let mut paths = entries.flatten().map(|entry| entry.path().join("00000"));
    let rest = paths.find(|path| path.join("SHA256SUMS").exists());
    assert!(!rest.expect("the file").join("0-0-5.base").exists());
}

#[test]
fn very_short_period_waits_a_day_before_it_removes_a_long_history() {
    let mut archiver = Archiver::new();
    archiver.run_daily(1000..1005);
    for hour in 0..30 {
        archiver.run(
            1005 * DAY_MS + hour * HOUR_MS,
            Some(Duration::from_secs(60)),
            1,
        );
        assert!(hour > 24 || archiver.oldest_day() == 1000, "hour {hour}");
    }
    assert_eq!(archiver.oldest_day(), 1006);
}
