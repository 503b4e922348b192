//! Finds out from sysfs what a synchronous write costs on a disk.

use rustix::fs::{major, minor, stat};
use std::path::Path;
use std::{fs, io};

/// Returns whether each synchronous write in `dir` makes the disk flush its whole write cache. That
/// is so unless the disk has no such cache or can bypass it (FUA). An unknown disk counts as
/// flushing.
pub(crate) fn flushes_for_each_write(dir: &Path) -> bool {
    device_number(dir).map_or(true, |number| {
        device_flushes(&Path::new("/sys/dev/block").join(number))
    })
}

/// Returns the device that holds `dir`, as `MAJOR:MINOR`.
pub(crate) fn device_number(dir: &Path) -> io::Result<String> {
    let device = stat(dir)?.st_dev;
    Ok(format!("{}:{}", major(device), minor(device)))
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
