//! Finds out from sysfs what a synchronous write costs on a disk.

use rustix::fs::{major, minor, stat};
use std::fs;
use std::path::Path;

/// Returns whether each synchronous write in `dir` makes the disk flush its whole write cache. That
/// is so unless the disk has no such cache or can bypass it (FUA). An unknown disk counts as
/// flushing.
pub(crate) fn flushes_for_each_write(dir: &Path) -> bool {
    let Ok(device) = stat(dir).map(|stat| stat.st_dev) else {
        return true;
    };
    let path = format!("/sys/dev/block/{}:{}", major(device), minor(device));
    device_flushes(Path::new(&path))
}

fn device_flushes(device: &Path) -> bool {
    let has = |name: &str, value: &str| {
        // A partition uses the queue of its parent.
        ["queue", "../queue"].into_iter().any(|queue| {
            fs::read_to_string(device.join(queue).join(name)).is_ok_and(|text| text.trim() == value)
        })
    };
    !has("fua", "1") && !has("write_cache", "write through")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_write_cache_without_fua_is_flushed() {
        let root = tempfile::tempdir().unwrap();
        let disk = root.path().join("sda");
        assert!(device_flushes(&disk));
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
            assert_eq!(device_flushes(&disk), flushes);
            assert_eq!(device_flushes(&disk.join("sda1")), flushes);
        }
    }
}
