//! Finds out from sysfs what a synchronous write costs on a disk.

use rustix::fs::{major, minor, stat};
use std::path::Path;
use std::{fs, io};

/// Returns whether each synchronous write in `dir` makes the disk flush its whole write cache. That
/// is so unless the disk has no such cache or can bypass it (FUA). An unknown disk counts as
/// flushing.
pub(crate) fn sync_writes_flush_cache(dir: &Path) -> bool {
    device_number(dir).map_or(true, |number| {
        device_needs_cache_flush(&Path::new("/sys/dev/block").join(number))
    })
}

/// Returns the device that holds `dir`, as `MAJOR:MINOR`.
///
/// # Errors
/// Fails if `dir` cannot be inspected.
pub fn device_number(dir: &Path) -> io::Result<String> {
    let device = stat(dir)?.st_dev;
    Ok(format!("{}:{}", major(device), minor(device)))
}

fn device_needs_cache_flush(device: &Path) -> bool {
    let has = |name: &str, value: &str| {
        // A partition uses the queue of its parent.
        ["queue", "../queue"].into_iter().any(|queue| {
            fs::read_to_string(device.join(queue).join(name)).is_ok_and(|text| text.trim() == value)
        })
    };
    // md RAID and the device mapper can report FUA although their members emulate it by flushing.
    let lists = ["slaves", "../slaves"].into_iter();
    let mut members = lists
        .flat_map(|list| fs::read_dir(device.join(list)))
        .flatten()
        .flatten();
    !has("write_cache", "write through")
        && (!has("fua", "1") || members.any(|member| device_needs_cache_flush(&member.path())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stacked_device_needs_cache_flushes_if_any_underlying_disk_does() {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        for device in ["dm-0", "md0", "sda", "sdb"] {
            for name in ["queue", "slaves", "part1"] {
                fs::create_dir_all(path(device).join(name)).unwrap();
            }
            fs::write(path(device).join("queue/write_cache"), "write back\n").unwrap();
            fs::write(path(device).join("queue/fua"), "1\n").unwrap();
        }
        for (member, link) in [
            ("md0", "dm-0/slaves/md0"),
            ("sda", "md0/slaves/sda"),
            ("sdb/part1", "md0/slaves/sdb1"),
        ] {
            std::os::unix::fs::symlink(path(member), path(link)).unwrap();
        }
        let flushes =
            || ["dm-0", "md0", "md0/part1"].map(|name| device_needs_cache_flush(&path(name)));
        assert_eq!(flushes(), [false; 3]);
        fs::write(path("sdb/queue/fua"), "0\n").unwrap();
        assert_eq!(flushes(), [true; 3]);
        fs::write(path("sdb/queue/write_cache"), "write through\n").unwrap();
        assert_eq!(flushes(), [false; 3]);
    }

    #[test]
    fn raid_mirror_fixture_needs_cache_flushes_only_if_a_disk_lacks_fua() {
        let sysfs = crate::machine::recorded_sysfs::unpack_sysfs_fixture();
        assert!(!device_needs_cache_flush(&sysfs.path().join("block/md0")));
        assert!(device_needs_cache_flush(&sysfs.path().join("block/md1")));
    }

    #[test]
    fn only_a_write_cache_without_fua_is_flushed() {
        let root = tempfile::tempdir().unwrap();
        let disk = root.path().join("sda");
        assert!(device_needs_cache_flush(&disk));
        for name in ["queue", "sda1"] {
            fs::create_dir_all(disk.join(name)).unwrap();
        }
        for (cache, fua, flushes) in [
            ("write back\n", "0\n", true),
            ("write back\n", "1\n", false),
            ("write through\n", "0\n", false),
        ] {
            fs::write(disk.join("queue/write_cache"), cache).unwrap();
            fs::write(disk.join("queue/fua"), fua).unwrap();
            assert_eq!(device_needs_cache_flush(&disk), flushes);
            assert_eq!(device_needs_cache_flush(&disk.join("sda1")), flushes);
        }
    }
}
