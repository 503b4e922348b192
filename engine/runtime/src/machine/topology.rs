//! Chooses the CPUs for `quorate.pin.cpus=auto` from the topology in sysfs.
//!
//! Each loop gets a physical core of its own, because two hardware threads of one core slow each
//! other down. All loops stay on one NUMA node, because they exchange every record through memory.
//! At least one allowed core stays free for the other threads.
//!
//! Within those rules, isolated cores (`isolcpus=`) come first, then fast cores, and then cores
//! that share an L3 cache, of which one NUMA node can have several.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{fs, io};

/// The directory in which the kernel describes the CPUs.
pub(crate) const SYSFS_CPU_DIR: &str = "/sys/devices/system/cpu";

/// A physical core of which the process may use at least one hardware thread.
#[derive(Debug)]
struct Core {
    /// The hardware threads that the process may use, the isolated ones first.
    cpus: Vec<usize>,
    /// Whether any hardware thread in `cpus` is isolated, and whether the whole core is.
    isolation_rank: (bool, bool),
    /// The lowest CPU that shares the core's L3 cache, if the kernel shows one.
    l3_cache_id: Option<usize>,
    numa_node: usize,
    /// The relative speed on ARM, and then whether the core has several hardware threads, which
    /// tells Intel's performance cores from its efficiency cores.
    speed_rank: (u64, bool),
}

/// Picks a core for each of up to `loops` loops, and returns the allowed CPUs of each core.
///
/// # Errors
/// Fails if the kernel does not show its topology.
pub(crate) fn pick_dedicated_cores(
    root: &Path,
    allowed: &[usize],
    loops: usize,
) -> io::Result<Vec<Vec<usize>>> {
    Ok(pick_best_cores(&read_cores(root, allowed)?, loops))
}

/// Returns the CPUs that the scheduler leaves out when it balances the load.
pub(crate) fn isolated_cpus(root: &Path) -> Vec<usize> {
    parse_cpu_list(&fs::read_to_string(root.join("isolated")).unwrap_or_default())
}

/// Returns the CPUs among `cpus` to which the calling thread could pin itself. That depends on its
/// cpuset and not on its affinity, so the function tries it out.
pub(crate) fn pinnable_cpus(cpus: &[usize]) -> io::Result<Vec<usize>> {
    let before = sched_getaffinity(None)?;
    let mut wider = before;
    let known = cpus.iter().filter(|cpu| **cpu < CpuSet::MAX_CPU);
    known.for_each(|cpu| wider.set(*cpu));
    if wider == before {
        return Ok(allowed_cpus()?.filter(|cpu| cpus.contains(cpu)).collect());
    }
    sched_setaffinity(None, &wider)?;
    let granted = allowed_cpus();
    sched_setaffinity(None, &before)?;
    Ok(granted?.filter(|cpu| cpus.contains(cpu)).collect())
}

/// Returns the CPUs that the calling thread may use, in ascending order.
pub(crate) fn allowed_cpus() -> io::Result<impl Iterator<Item = usize>> {
    let affinity = sched_getaffinity(None)?;
    Ok((0..CpuSet::MAX_CPU).filter(move |cpu| affinity.is_set(*cpu)))
}

/// Parses one of the kernel's CPU lists, such as `0-3,8`.
fn parse_cpu_list(text: &str) -> Vec<usize> {
    let ranges = text.trim().split(',').filter_map(|range| {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        Some(first.parse::<usize>().ok()?..=last.parse().ok()?)
    });
    ranges.flatten().collect()
}

fn l3_cache_id(cpu_dir: &Path) -> Option<usize> {
    fs::read_dir(cpu_dir.join("cache"))
        .ok()?
        .flatten()
        .find_map(|cache| {
            let read = |name| fs::read_to_string(cache.path().join(name)).ok();
            read("level").filter(|level| level.trim() == "3")?;
            parse_cpu_list(&read("shared_cpu_list")?).first().copied()
        })
}

fn read_cores(root: &Path, allowed: &[usize]) -> io::Result<Vec<Core>> {
    let isolated = isolated_cpus(root);
    let mut allowed = allowed.to_vec();
    allowed.sort_by_key(|cpu| !isolated.contains(cpu));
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
            isolation_rank: (
                isolated.contains(&cpu),
                parse_cpu_list(&siblings)
                    .iter()
                    .all(|cpu| isolated.contains(cpu)),
            ),
            l3_cache_id: l3_cache_id(&dir),
            numa_node: numa_node.unwrap_or(0),
            speed_rank: (
                capacity.trim().parse().unwrap_or(0),
                siblings.contains([',', '-']),
            ),
        };
        by_siblings.entry(siblings).or_insert(core).cpus.push(cpu);
    }
    Ok(by_siblings.into_values().collect())
}

/// Builds the best selection around each cache of each NUMA node, and returns the best of those.
fn pick_best_cores(cores: &[Core], loops: usize) -> Vec<Vec<usize>> {
    let count = loops.min(cores.len().saturating_sub(1));
    let places: BTreeSet<_> = cores
        .iter()
        .map(|core| (core.numa_node, core.l3_cache_id))
        .collect();
    let quality = |core: &Core| (core.isolation_rank, core.speed_rank);
    // CPU 0 comes last among equals, because it serves the interrupts that cannot be moved.
    let has_cpu_0 = |core: &Core| core.cpus.contains(&0);
    let selections = places.into_iter().map(|(node, cache)| {
        let mut picked: Vec<_> = cores.iter().filter(|core| core.numa_node == node).collect();
        let node_size = picked.len();
        picked.sort_by_key(|core| {
            let distance = (core.l3_cache_id != cache, Reverse(core.l3_cache_id));
            (
                Reverse(quality(core)),
                distance,
                has_cpu_0(core),
                core.cpus[0],
            )
        });
        picked.truncate(count);
        let qualities: Vec<_> = picked.iter().map(|core| quality(core)).collect();
        let caches: BTreeSet<_> = picked.iter().map(|core| core.l3_cache_id).collect();
        let rank = (
            Reverse((picked.len(), qualities)),
            caches.len(),
            Reverse(node_size),
            node,
            picked.iter().any(|core| has_cpu_0(core)),
        );
        (rank, picked.iter().map(|core| core.cpus.clone()).collect())
    });
    selections.min().map_or_else(Vec::new, |(_, cpus)| cpus)
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Recreates the sysfs files of a host. `host` has `SIBLINGS/NODE/CAPACITY[/L3]` for each CPU,
    /// and an empty field stands for a missing file.
    pub(crate) fn sysfs(host: &str, isolated: &str) -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        fs::write(root.path().join("isolated"), format!("{isolated}\n")).unwrap();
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
            if let Some(shared) = fields.get(3) {
                fs::create_dir_all(dir.join("cache/index2")).unwrap();
                write("cache/index2/level", "2");
                write("cache/index2/shared_cpu_list", fields[0]);
                fs::create_dir_all(dir.join("cache/index3")).unwrap();
                write("cache/index3/level", "3");
                write("cache/index3/shared_cpu_list", shared);
            }
        }
        root
    }

    fn picked(host: &str, allowed: impl IntoIterator<Item = usize>, loops: usize) -> String {
        picked_with(host, "", allowed, loops)
    }

    fn picked_with(
        host: &str,
        isolated: &str,
        allowed: impl IntoIterator<Item = usize>,
        loops: usize,
    ) -> String {
        match pick_dedicated_cores(
            sysfs(host, isolated).path(),
            &Vec::from_iter(allowed),
            loops,
        ) {
            Ok(cores) => format!("{cores:?}"),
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

    /// Returns the layout of two EPYC 7451: 48 cores, with six for each NUMA node and three for
    /// each L3 cache.
    fn epyc() -> String {
        let cpus = (0..48).chain(0..48).map(|core| {
            let first = core / 3 * 3;
            let cache = format!("{first}-{},{}-{}", first + 2, first + 48, first + 50);
            format!("{core},{}/{}//{cache}", core + 48, core / 6)
        });
        cpus.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn loops_share_an_l3_cache_if_one_has_enough_cores() {
        assert_eq!(picked(&epyc(), 0..96, 3), "[[3, 51], [4, 52], [5, 53]]");
        assert_eq!(picked(&epyc(), 0..48, 4), "[[3], [4], [5], [1]]");
        assert_eq!(picked(&epyc(), [2, 3, 6, 7], 2), "[[6], [7]]");
        assert_eq!(picked_with(&epyc(), "8-10,56-58", 0..48, 2), "[[9], [10]]");
    }

    #[test]
    fn isolated_cores_are_preferred_only_within_the_affinity_mask() {
        assert_eq!(
            picked_with(TWO_SOCKETS, "5,7,13,15", 0..16, 2),
            "[[5, 13], [7, 15]]"
        );
        assert_eq!(picked_with(TWO_SOCKETS, "5,7,13,15", 0..5, 2), "[[2], [4]]");
        assert_eq!(
            picked_with(TWO_SOCKETS, "6,12,14", 0..16, 2),
            "[[6, 14], [12, 4]]"
        );
    }

    #[test]
    fn isolated_cores_sharing_a_cache_are_picked_from_the_sysfs_fixture() {
        let sysfs = crate::machine::recorded_sysfs::unpack_sysfs_fixture();
        let root = sysfs.path().join("devices/system/cpu");
        let among = |cpus| pick_dedicated_cores(&root, &Vec::from_iter(0..cpus), 2).unwrap();
        assert_eq!(among(8), [[6], [7]]);
        assert_eq!(among(5), [[2], [3]]);
    }

    #[test]
    fn a_cpu_outside_the_affinity_is_usable_if_it_exists() {
        let all: Vec<_> = allowed_cpus().unwrap().collect();
        quorate_ring::pin_to_cpu(all[0]).unwrap();
        assert_eq!(
            pinnable_cpus(&[&all[..], &[1023, 5000]].concat()).unwrap(),
            all
        );
        assert!(allowed_cpus().unwrap().eq([all[0]]));
    }

    #[test]
    fn a_missing_topology_is_an_error_that_names_the_file() {
        assert!(picked("", 0..2, 1).contains("cpu0/topology/thread_siblings_list"));
    }
}
