//! Chooses the CPUs for `quorate.pin.cpus=auto` from the topology in sysfs.
//!
//! Each loop gets a physical core of its own, because two hardware threads of one core slow each
//! other down. All loops stay on one NUMA node, because they exchange every record through memory.
//! At least one allowed core stays free for the other threads.

use rustix::thread::{CpuSet, sched_getaffinity};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

/// A physical core of which the process may use at least one hardware thread.
#[derive(Debug)]
struct Core {
    /// The hardware threads that the process may use, in ascending order.
    cpus: Vec<usize>,
    numa_node: usize,
    /// The relative speed on ARM, and then whether the core has several hardware threads, which
    /// tells Intel's performance cores from its efficiency cores.
    speed: (u64, bool),
}

/// Picks a core for each of up to `loops` loops, and returns the allowed CPUs of each core.
///
/// # Errors
/// Fails if the kernel does not show its topology.
pub(crate) fn dedicated_cores(loops: usize) -> io::Result<Vec<Vec<usize>>> {
    let cores = read_cores(Path::new("/sys/devices/system/cpu"), allowed_cpus()?)?;
    Ok(pick(cores, loops))
}

/// Returns the CPUs that the calling thread may use, in ascending order.
pub(crate) fn allowed_cpus() -> io::Result<impl Iterator<Item = usize>> {
    let affinity = sched_getaffinity(None)?;
    Ok((0..CpuSet::MAX_CPU).filter(move |cpu| affinity.is_set(*cpu)))
}

fn read_cores(root: &Path, allowed: impl Iterator<Item = usize>) -> io::Result<Vec<Core>> {
    let mut by_siblings = BTreeMap::<String, Core>::new();
    for cpu in allowed {
        let dir = root.join(format!("cpu{cpu}"));
        let path = dir.join("topology/thread_siblings_list");
        let siblings = fs::read_to_string(&path)
            .map_err(|error| io::Error::other(format!("{}: {error}", path.display())))?;
        // A kernel without NUMA support has no link to a node.
        let numa_node = fs::read_dir(&dir)?.flatten().find_map(|entry| {
            let name = entry.file_name();
            name.to_str()?.strip_prefix("node")?.parse().ok()
        });
        let capacity = fs::read_to_string(dir.join("cpu_capacity")).unwrap_or_default();
        let core = Core {
            cpus: Vec::new(),
            numa_node: numa_node.unwrap_or(0),
            speed: (
                capacity.trim().parse().unwrap_or(0),
                siblings.contains([',', '-']),
            ),
        };
        by_siblings.entry(siblings).or_insert(core).cpus.push(cpu);
    }
    Ok(by_siblings.into_values().collect())
}

fn pick(mut cores: Vec<Core>, loops: usize) -> Vec<Vec<usize>> {
    let count = loops.min(cores.len().saturating_sub(1));
    let size_of = |node| cores.iter().filter(|core| core.numa_node == node).count();
    let nodes = cores.iter().map(|core| core.numa_node);
    let largest = nodes.min_by_key(|node| (Reverse(size_of(*node)), *node));
    cores.retain(|core| Some(core.numa_node) == largest);
    // CPU 0 comes last among equals, because it serves the interrupts that cannot be moved.
    cores.sort_by_key(|core| (Reverse(core.speed), core.cpus[0] == 0, core.cpus[0]));
    cores.truncate(count);
    cores.into_iter().map(|core| core.cpus).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recreates the sysfs files of a host, and picks cores among its `allowed` CPUs. `host` has
    /// `SIBLINGS/NODE/CAPACITY` for each CPU, and an empty field stands for a missing file.
    fn picked(host: &str, allowed: impl IntoIterator<Item = usize>, loops: usize) -> String {
        let root = tempfile::tempdir().unwrap();
        for (cpu, fields) in host.split_whitespace().enumerate() {
            let dir = root.path().join(format!("cpu{cpu}"));
            let fields = Vec::from_iter(fields.split('/'));
            fs::create_dir_all(dir.join("topology")).unwrap();
            let write = |name, text| fs::write(dir.join(name), format!("{text}\n")).unwrap();
            write("topology/thread_siblings_list", fields[0]);
            if !fields[1].is_empty() {
                fs::create_dir(dir.join(format!("node{}", fields[1]))).unwrap();
            }
            if !fields[2].is_empty() {
                write("cpu_capacity", fields[2]);
            }
        }
        match read_cores(root.path(), allowed.into_iter()) {
            Ok(cores) => format!("{:?}", pick(cores, loops)),
            Err(error) => error.to_string(),
        }
    }

    /// Two sockets with alternating CPU numbers, and the second hardware threads at the end.
    const TWO_SOCKETS: &str = "0,8/0/ 1,9/1/ 2,10/0/ 3,11/1/ 4,12/0/ 5,13/1/ 6,14/0/ 7,15/1/
                               0,8/0/ 1,9/1/ 2,10/0/ 3,11/1/ 4,12/0/ 5,13/1/ 6,14/0/ 7,15/1/";

    #[test]
    fn loops_get_separate_cores_of_one_numa_node() {
        assert_eq!(picked(TWO_SOCKETS, 0..16, 2), "[[2, 10], [4, 12]]");
        assert_eq!(
            picked(TWO_SOCKETS, 0..16, 6),
            "[[2, 10], [4, 12], [6, 14], [0, 8]]"
        );
    }

    #[test]
    fn only_allowed_cpus_are_picked_and_one_core_stays_free() {
        assert_eq!(picked(TWO_SOCKETS, [2, 3, 10, 13], 2), "[[3], [13]]");
        assert_eq!(picked(TWO_SOCKETS, [2, 4, 10, 12], 2), "[[2, 10]]");
        assert_eq!(picked(TWO_SOCKETS, [2, 10], 2), "[]");
    }

    #[test]
    fn the_fast_cores_of_a_hybrid_processor_come_first() {
        let intel = "0-1/0/ 0-1/0/ 2-3/0/ 2-3/0/ 4/0/ 5/0/ 6/0/ 7/0/";
        assert_eq!(picked(intel, 0..8, 3), "[[2, 3], [0, 1], [4]]");
        let arm = "0//400 1//400 2//400 3//400 4//1024 5//1024";
        assert_eq!(picked(arm, 0..6, 2), "[[4], [5]]");
    }

    #[test]
    fn a_missing_topology_is_an_error_that_names_the_file() {
        assert!(picked("", 0..2, 1).contains("cpu0/topology/thread_siblings_list"));
    }
}
