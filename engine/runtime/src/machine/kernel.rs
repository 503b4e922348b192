//! Recognizes kernels on which io_uring can deadlock with a freeze of the file system.
//!
//! Volume snapshots freeze the file system, and a freeze waits for the writes in flight. Before
//! Linux commit 1d60d74e8526 (CVE-2024-53052), the submission of a direct write blocks during a
//! freeze. The blocked loop then cannot complete its earlier write, so neither ever continues. On
//! such a kernel, the node leaves its writes to the kernel's workers, which may block safely.
//!
//! No probe can detect the fix, so the version decides. A backport that the version does not show
//! costs each write the wake-up of a worker.

use std::fs;

/// Returns whether the running kernel may lack the fix.
pub(crate) fn may_deadlock_in_fsfreeze() -> bool {
    let read = |name| fs::read_to_string(format!("/proc/sys/kernel/{name}")).unwrap_or_default();
    !has_fsfreeze_deadlock_fix(&read("osrelease"), &read("version"))
}

fn has_fsfreeze_deadlock_fix(release: &str, build: &str) -> bool {
    // Debian's release has a constant patch level, and its build text has the real one.
    let version = build
        .split_once(" Debian ")
        .map_or(release, |(_, rest)| rest);
    let numbers = version.split(|letter: char| !letter.is_ascii_digit());
    let numbers: Vec<u32> = numbers.map_while(|number| number.parse().ok()).collect();
    let [major, minor, patch, ..] = numbers[..] else {
        return false;
    };
    matches!(
        (major, minor, patch),
        (6, 1, 116..) | (6, 6, 60..) | (6, 11, 7..) | (6, 12.., _) | (7.., _, _)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fsfreeze_deadlock_fix_is_assumed_only_for_known_kernel_versions() {
        for (release, build, is_fixed) in [
            ("6.1.0-26-amd64", "#1 SMP Debian 6.1.112-1", false),
            ("6.1.0-60-cloud-amd64", "#1 SMP Debian 6.1.196-1", true),
            ("6.1.115-126.197.amzn2023.x86_64", "#1 SMP", false),
            ("6.1.116\n", "#1 SMP", true),
            ("6.6.59", "#1 SMP", false),
            ("6.6.60+", "#1 SMP", true),
            ("6.8.0-45-generic", "#45-Ubuntu SMP", false),
            ("6.11.7", "#1 SMP", true),
            ("6.12.0", "#1 SMP", true),
            ("7.0.1", "#1 SMP", true),
            ("", "", false),
        ] {
            assert_eq!(
                has_fsfreeze_deadlock_fix(release, build),
                is_fixed,
                "{release}"
            );
        }
    }
}
