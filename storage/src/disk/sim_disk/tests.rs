//! Tests for the simulated disk's crash semantics and fault injection.

use super::*;

fn dir() -> &'static Path {
    Path::new("/d")
}

/// Creates a disk with one durable file of two blocks, in which every byte is 1.
fn disk_with_file() -> (SimDisk, SimFile) {
    let disk = SimDisk::new();
    disk.create_dir_all(dir()).unwrap();
    let file = disk.open(&dir().join("f"), OpenMode::Create).unwrap();
    file.write_at(&[1; 8192], 0).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir(dir()).unwrap();
    (disk, file)
}

fn counter(start: u64) -> impl FnMut() -> u64 {
    let mut rng = fastrand::Rng::with_seed(start);
    move || rng.u64(..)
}

#[test]
fn crash_keeps_flushed_data_and_keeps_or_loses_each_unflushed_sector() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..200 {
        let (disk, file) = disk_with_file();
        file.write_at(&[2; 4096], 4096).unwrap();
        disk.crash(&mut counter(seed));
        let content = disk.content(&dir().join("f")).unwrap();
        assert_eq!(content[..4096], [1; 4096]);
        for sector in content.chunks(512) {
            assert!(sector.iter().all(|byte| *byte == sector[0]));
        }
        seen.insert(content);
    }
    assert!(seen.len() > 10, "{} images", seen.len());
}

#[test]
fn unflushed_directory_entry_can_be_lost_in_a_crash() {
    let mut kept = 0;
    let mut lost = 0;
    for seed in 0..50 {
        let (disk, _) = disk_with_file();
        disk.rename(&dir().join("f"), &dir().join("g")).unwrap();
        disk.crash(&mut counter(seed));
        let names = disk.list(dir()).unwrap();
        kept += i32::from(names == ["g"]);
        lost += i32::from(names == ["f"]);
    }
    assert_eq!(kept + lost, 50);
    assert!(kept > 5 && lost > 5);
}

#[test]
fn later_flush_does_not_persist_the_writes_of_a_failed_flush() {
    let (disk, file) = disk_with_file();
    file.write_at(&[3; 4096], 0).unwrap();
    disk.fail_flush(1);
    assert!(file.sync_data().is_err());
    assert!(file.sync_data().is_ok());
    let durable = disk.durable_only();
    assert_eq!(durable.content(&dir().join("f")).unwrap()[0], 1);
}

/// After a failed flush, a restarted node rewrites the affected bytes, truncates the file and
/// flushes again. A later crash must not bring back the overwritten or truncated data.
#[test]
fn crash_does_not_revive_data_overwritten_or_truncated_after_a_failed_flush() {
    for seed in 0..50 {
        let (disk, file) = disk_with_file();
        file.write_at(&[3; 8192], 4096).unwrap();
        disk.fail_flush(1);
        assert!(file.sync_data().is_err());
        file.write_at(&[4; 4096], 4096).unwrap();
        file.set_len(10_000).unwrap();
        file.sync_data().unwrap();
        disk.crash(&mut counter(seed));
        let content = disk.content(&dir().join("f")).unwrap();
        assert_eq!(content.len(), 10_000);
        assert_eq!(content[4096..8192], [4; 4096]);
        assert!(content[8192..].iter().all(|byte| [0, 3].contains(byte)));
    }
}

#[test]
fn crashed_disk_fails_all_operations_until_restarted() {
    let (disk, file) = disk_with_file();
    disk.crash_after(disk.operations());
    assert!(file.write_at(&[4; 4096], 0).is_err());
    assert!(disk.is_crashed());
    assert!(file.read_at(&mut [0; 16], 0).is_err());
    assert!(disk.list(dir()).is_err());
    disk.crash(&mut || 0);
    assert_eq!(disk.list(dir()).unwrap(), ["f"]);
    assert!(file.len().is_err(), "a file of an earlier life");
}

#[test]
fn direct_io_refuses_unaligned_access() {
    let (disk, _) = disk_with_file();
    let file = disk.open(&dir().join("f"), OpenMode::Direct).unwrap();
    assert!(file.write_at(&[0; 100], 0).is_err());
    assert!(file.write_at(&[0; 4096], 512).is_err());
    assert!(file.write_at(&[0; 4096], 4096).is_ok());
}

#[test]
fn extending_write_is_lost_if_the_new_file_length_is_lost() {
    for keeps in [false, true] {
        let (disk, file) = disk_with_file();
        file.write_at(&[5; 4096], 8192).unwrap();
        let rules = CrashRules {
            sector_bytes: 512,
            entries: EntryOrder::Journal,
        };
        disk.crash_keeping(rules, &mut |unsettled| match unsettled {
            Unsettled::Length { .. } => keeps,
            _ => true,
        });
        let content = disk.content(&dir().join("f")).unwrap();
        assert_eq!(content.len(), if keeps { 12_288 } else { 8192 });
    }
}

/// Removes two files, crashes, and returns the remaining names. `keeps_first` decides whether the
/// first removal persists. The second persists whenever the ordering in `entries` allows it.
fn names_after(entries: EntryOrder, keeps_first: bool) -> Vec<String> {
    let disk = SimDisk::new();
    disk.create_dir_all(dir()).unwrap();
    disk.put(&dir().join("a"), b"a");
    disk.put(&dir().join("b"), b"b");
    disk.remove(&dir().join("a")).unwrap();
    disk.remove(&dir().join("b")).unwrap();
    let rules = CrashRules {
        sector_bytes: 512,
        entries,
    };
    let mut asked = 0;
    disk.crash_keeping(rules, &mut |_| {
        asked += 1;
        asked > 1 || keeps_first
    });
    disk.list(dir()).unwrap()
}

#[test]
fn crash_keeps_unflushed_directory_changes_according_to_the_ordering_rule() {
    assert_eq!(names_after(EntryOrder::Journal, false), ["a", "b"]);
    assert_eq!(names_after(EntryOrder::Any, false), ["a"]);
    for order in [EntryOrder::Journal, EntryOrder::Any] {
        assert!(names_after(order, true).is_empty());
    }
}

#[test]
fn rename_never_survives_a_crash_without_the_files_creation() {
    for entries in [EntryOrder::Journal, EntryOrder::Any] {
        for lost in 0..3 {
            let (disk, _) = disk_with_file();
            disk.open(&dir().join("f.tmp"), OpenMode::Create).unwrap();
            disk.rename(&dir().join("f.tmp"), &dir().join("f")).unwrap();
            let rules = CrashRules {
                sector_bytes: 4096,
                entries,
            };
            let mut asked = 0;
            disk.crash_keeping(rules, &mut |_| {
                asked += 1;
                asked != lost
            });
            let is_new = disk.content(&dir().join("f")).unwrap().is_empty();
            assert_eq!(is_new, lost == 0, "{entries:?} {lost}");
        }
    }
}

#[test]
fn crash_callback_is_invoked_only_for_modified_sectors() {
    let (disk, file) = disk_with_file();
    let mut data = [1; 8192];
    data[600] = 2;
    data[5000] = 2;
    file.write_at(&data, 0).unwrap();
    let rules = CrashRules {
        sector_bytes: 512,
        entries: EntryOrder::Journal,
    };
    let mut asked = 0;
    disk.crash_keeping(rules, &mut |_| {
        asked += 1;
        asked == 2
    });
    assert_eq!(asked, 2);
    let content = disk.content(&dir().join("f")).unwrap();
    assert_eq!((content[600], content[5000]), (1, 2));
}

#[test]
fn lost_or_falsely_acknowledged_flush_persists_nothing() {
    for fault in [FlushFault::Gone, FlushFault::Lost] {
        let (disk, file) = disk_with_file();
        file.write_at(&[3; 4096], 0).unwrap();
        disk.disturb_flush(1, fault);
        assert_eq!(file.sync_data().is_ok(), fault == FlushFault::Lost);
        let mut seen = [0; 1];
        file.read_at(&mut seen, 0).unwrap();
        assert_eq!(
            seen[0] == 1,
            fault == FlushFault::Gone,
            "what a reader sees"
        );
        let durable = disk.durable_only();
        assert_eq!(durable.content(&dir().join("f")).unwrap()[0], 1);
    }
}

#[test]
fn writes_can_be_short_lost_or_misdirected() {
    let (disk, file) = disk_with_file();
    disk.put(&dir().join("g"), &[7; 4096]);
    disk.disturb_write(1, WriteFault::Short(100));
    assert_eq!(file.write_at(&[2; 4096], 0).unwrap(), 100);
    disk.disturb_write(1, WriteFault::Lost);
    assert_eq!(file.write_at(&[3; 4096], 0).unwrap(), 4096);
    let stray = WriteFault::Misdirected {
        path: dir().join("g"),
        at: 2048,
    };
    disk.disturb_write(1, stray);
    assert_eq!(file.write_at(&[4; 4096], 0).unwrap(), 4096);
    let content = disk.content(&dir().join("f")).unwrap();
    assert_eq!((content[99], content[100]), (2, 1));
    let content = disk.durable_only().content(&dir().join("g")).unwrap();
    assert_eq!((content[2047], content[2048], content.len()), (7, 4, 4096));
}

#[test]
fn reads_of_an_unreadable_block_fail_until_the_block_is_overwritten() {
    let (disk, file) = disk_with_file();
    disk.make_unreadable(&dir().join("f"), 5000);
    assert!(file.read_at(&mut [0; 4096], 0).is_ok());
    assert!(file.read_at(&mut [0; 8192], 0).is_err());
    assert!(file.read_at(&mut [0; 1], 4096).is_err());
    file.write_at(&[1; 100], 4096).unwrap();
    assert!(file.read_at(&mut [0; 1], 4096).is_err());
    file.write_at(&[1; 4096], 4096).unwrap();
    assert!(file.read_at(&mut [0; 1], 4096).is_ok());
    disk.fail_read(1, io::ErrorKind::Interrupted);
    assert!(file.read_at(&mut [0; 1], 0).is_err());
    assert!(file.read_at(&mut [0; 1], 0).is_ok());
}

#[test]
fn full_disk_refuses_growth_but_allows_overwrites() {
    let (disk, file) = disk_with_file();
    assert_eq!(disk.used_room(), 8192);
    disk.limit_room(Some(8192));
    let full = |error: io::Error| error.kind() == io::ErrorKind::StorageFull;
    assert!(full(file.write_at(&[1; 4096], 8192).unwrap_err()));
    assert!(full(
        disk.open(&dir().join("g"), OpenMode::Create).unwrap_err()
    ));
    assert!(file.write_at(&[9; 8192], 0).is_ok());
    disk.limit_room(None);
    assert!(file.write_at(&[1; 4096], 8192).is_ok());
}

#[test]
fn injected_bit_flip_survives_every_crash() {
    let (disk, _) = disk_with_file();
    disk.flip(&dir().join("f"), 17, 0x10);
    for disk in [disk.durable_only(), disk] {
        assert_eq!(disk.content(&dir().join("f")).unwrap()[17], 0x11);
    }
}
