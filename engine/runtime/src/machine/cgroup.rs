//! Reads the memory limit and the CPU quota of the process's control group, in cgroup v1 and v2.
//!
//! The limits of all ancestors apply too, such as those of a Kubernetes pod or a systemd slice.

use std::fs;
use std::path::{Path, PathBuf};

/// cgroup v1 shows the absence of a memory limit as a number near 2^63.
const NO_LIMIT_THRESHOLD_BYTES: u64 = 1 << 60;

/// Returns the memory limit of this process's control group in bytes, if it has one. An application
/// can compare the limit with the largest size of its state.
#[must_use]
pub fn memory_limit() -> Option<u64> {
    ControlGroups::for_current_process().memory_limit()
}

/// The directories of the control groups that limit a process.
pub(super) struct ControlGroups(Vec<PathBuf>);

impl ControlGroups {
    /// Finds the control groups of this process.
    pub(super) fn for_current_process() -> Self {
        let membership = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        Self::with_ancestors(Path::new("/sys/fs/cgroup"), &membership)
    }

    /// Lists each group with its ancestors. A container may see its own group at the mount point,
    /// which is the last ancestor.
    fn with_ancestors(mounts: &Path, membership: &str) -> Self {
        let groups = membership
            .lines()
            .filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let directories = groups.flat_map(|(controllers, path)| {
            let ancestors = Path::new(path.trim_start_matches('/')).ancestors();
            ancestors.map(move |group| mounts.join(controllers).join(group))
        });
        Self(directories.collect())
    }

    fn read_control_files<'a>(&'a self, names: &'a [&str]) -> impl Iterator<Item = String> + 'a {
        let paths = self
            .0
            .iter()
            .flat_map(move |dir| names.iter().map(move |name| dir.join(name)));
        paths.filter_map(|path| fs::read_to_string(path).ok())
    }

    /// Returns the lowest memory limit in bytes, if there is one.
    pub(super) fn memory_limit(&self) -> Option<u64> {
        self.read_control_files(&["memory.max", "memory.limit_in_bytes"])
            .filter_map(|text| text.trim().parse().ok())
            .filter(|bytes| *bytes < NO_LIMIT_THRESHOLD_BYTES)
            .min()
    }

    pub(super) fn has_cpu_quota(&self) -> bool {
        self.read_control_files(&["cpu.max", "cpu.cfs_quota_us"])
            .any(|text| text.starts_with(|first: char| first.is_ascii_digit()))
    }

    /// Returns the lowest CPU quota in thousandths of a CPU, if there is one.
    pub(super) fn cpu_quota_millicpus(&self) -> Option<u32> {
        let quota_of = |dir: &PathBuf| {
            let read = |name| fs::read_to_string(dir.join(name)).ok();
            let text = read("cpu.max")
                .or_else(|| Some(read("cpu.cfs_quota_us")? + " " + &read("cpu.cfs_period_us")?))?;
            let mut numbers = text.split_whitespace().map(str::parse::<u64>);
            let (quota_us, period_us) = (numbers.next()?.ok()?, numbers.next()?.ok()?);
            u32::try_from(quota_us.saturating_mul(1000).checked_div(period_us)?).ok()
        };
        self.0.iter().filter_map(quota_of).min()
    }

    /// Returns how often a CPU quota has suspended the groups so far.
    pub(super) fn throttled_periods(&self) -> u64 {
        self.read_control_files(&["cpu.stat"])
            .filter_map(|text| parse_named_number(&text, "nr_throttled"))
            .sum()
    }
}

/// Returns the number that follows the word `name` in one of the kernel's tables.
pub(super) fn parse_named_number(table: &str, name: &str) -> Option<u64> {
    table
        .split_whitespace()
        .skip_while(|word| *word != name)
        .nth(1)?
        .parse()
        .ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(membership: &str, files: &[(&str, &str)]) -> (Option<u64>, bool, u64) {
        let mounts = tempfile::tempdir().unwrap();
        for (name, content) in files {
            let path = mounts.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        let groups = ControlGroups::with_ancestors(mounts.path(), membership);
        (
            groups.memory_limit(),
            groups.has_cpu_quota(),
            groups.throttled_periods(),
        )
    }

    #[test]
    fn lowest_cpu_quota_is_read_in_both_versions() {
        let mounts = tempfile::tempdir().unwrap();
        for (name, content) in [
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/node/cpu.max", "max 100000\n"),
            ("cpu/old/cpu.cfs_quota_us", "5000\n"),
            ("cpu/old/cpu.cfs_period_us", "20000\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
        ] {
            let path = mounts.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, content).unwrap();
        }
        for (membership, quota) in [
            ("0::/pod/node", Some(500)),
            ("3:cpu:/old", Some(250)),
            ("3:cpu:/", None),
        ] {
            let groups = ControlGroups::with_ancestors(mounts.path(), membership);
            assert_eq!(groups.cpu_quota_millicpus(), quota, "{membership}");
        }
    }

    #[test]
    fn limits_of_ancestor_cgroups_apply() {
        let files = [
            ("memory.max", "max\n"),
            ("pod/memory.max", "1000\n"),
            ("pod/node/memory.max", "2000\n"),
            ("pod/cpu.max", "50000 100000\n"),
            ("pod/cpu.stat", "nr_periods 9\nnr_throttled 4\n"),
            ("other/cpu.max", "max 100000\n"),
        ];
        assert_eq!(limits("0::/pod/node\n", &files), (Some(1000), true, 4));
        assert_eq!(limits("0::/other\n", &files), (None, false, 0));
    }

    #[test]
    fn cgroup_v1_container_finds_its_cgroup_at_the_mount_point() {
        let membership = "5:memory:/docker/a\n3:cpu,cpuacct:/docker/a\n";
        let files = |memory, quota| {
            [
                ("memory/memory.limit_in_bytes", memory),
                ("cpu,cpuacct/cpu.cfs_quota_us", quota),
            ]
        };
        assert_eq!(
            limits(membership, &files("4096\n", "20000\n")),
            (Some(4096), true, 0)
        );
        assert_eq!(
            limits(membership, &files("9223372036854771712\n", "-1\n")),
            (None, false, 0)
        );
    }
}
