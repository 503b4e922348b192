//! Tests on restricted hosts: an unprivileged user, low resource limits, and different sector
//! sizes.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Filter, Kind, LoopDisk, QUORATE, REFUSAL_LIMIT, RawClient, TestResult, WAIT_TIMEOUT,
    assert_refused, batch, fault_voters, fixed_voter, limit_file_size, limit_locked_memory,
    read_all, run, scratch_dir, server_command, skip, succeeds, voter,
};
use quorate_storage::check_data_dir;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The id of an unprivileged user, which is `nobody` on most systems.
const NOBODY: u32 = 65_534;
/// The default `RLIMIT_MEMLOCK` of most systems.
const LOCKED_BYTES: u64 = 8 << 20;

const SEGMENT: u64 = 1 << 20;

/// Creates a world-writable directory on a disk. It tries several places, because other users may
/// have no access to the build directory.
fn public_dir() -> Option<TempDir> {
    for root in [env!("CARGO_TARGET_TMPDIR"), "/var/tmp", "/tmp"] {
        let open = |dir: &Path| {
            let mode = fs::metadata(dir).map_or(0, |found| found.permissions().mode());
            mode & 0o001 != 0
        };
        if !Path::new(root).ancestors().all(open) {
            continue;
        }
        let dir = tempfile::tempdir_in(root).ok()?;
        fs::set_permissions(dir.path(), fs::Permissions::from_mode(0o777)).ok()?;
        if check_data_dir(dir.path()).is_ok() {
            return Some(dir);
        }
    }
    None
}

/// Returns the rest of the line in `/proc/<pid>/<file>` that begins with `start`.
fn proc_line(pid: u32, file: &str, start: &str) -> String {
    let text = fs::read_to_string(format!("/proc/{pid}/{file}")).expect("a process");
    let line = text.lines().find(|line| line.starts_with(start));
    line.expect("a line of it")[start.len()..].trim().to_owned()
}

pub fn three_unprivileged_servers_run_with_8_mib_of_locked_memory() -> TestResult {
    if !rustix::process::getuid().is_root() {
        return skip("only root can become another user");
    }
    let Some(dir) = public_dir() else {
        return skip("no directory on a disk in which another user may work");
    };
    let copy = dir.path().join("quorate");
    // Copy in a separate process. Otherwise a concurrent test's child could inherit the open file,
    // and a file cannot be executed while it is open for writing.
    succeeds(Command::new("cp").arg(QUORATE).arg(&copy))?;
    let mut voters = fault_voters(3)
        .program(copy)
        .directory(dir.path())
        .setting("io.engine=uring\nquorate.cores=split\nquorate.client.loops=2")
        .prepare(|command| {
            command.uid(NOBODY).gid(NOBODY);
            limit_locked_memory(command, LOCKED_BYTES);
        })
        .start()?;
    // The client runs with the same limits as the nodes.
    voters.append("a line\n")?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
        let pid = voters.process(id).expect("it runs");
        let limit = proc_line(pid, "limits", "Max locked memory");
        assert!(limit.starts_with("8388608 "), "{limit}");
        assert!(proc_line(pid, "status", "Uid:").starts_with("65534"));
        assert_eq!(proc_line(pid, "status", "CapEff:"), "0".repeat(16));
        let rings = fs::read_dir(format!("/proc/{pid}/fd"))?;
        let rings = rings.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        let count = rings.filter(|to| to.to_string_lossy().contains("io_uring"));
        assert!(count.count() >= 4, "four loops, four rings");
    }
    let before = voters.leader()?;
    voters.kill(before.leader_id)?;
    voters.leader_after(before.leader_epoch)?;
    Ok(())
}

/// Emulates a kernel that charges rings to an `RLIMIT_MEMLOCK` of 64 KiB, so that only small rings
/// can be created. It needs a seccomp filter because not every kernel charges them.
pub fn low_memlock_limit_is_reported_and_the_node_falls_back_to_threads() -> TestResult {
    let small = 64 << 10;
    let large = 1024;
    let lacks_memory = Filter::forbid_from(libc::SYS_io_uring_setup, large, libc::ENOMEM);
    let mut voter = voter()
        .setting("quorate.cores=split\nquorate.client.loops=2")
        .prepare(move |command| {
            limit_locked_memory(command, small);
            lacks_memory.apply_to(command);
        })
        .start()?;
    voter.wait_for_log(1, &["io.engine=threads"]);
    let log = voter.log(1);
    let mut warnings = log
        .lines()
        .filter(|line| line.contains("io.engine=threads"));
    let warning = warnings.next().expect("a warning about the engine");
    for words in [
        "may lock 65536 bytes",
        "RLIMIT_MEMLOCK",
        "together need 1642496 bytes",
    ] {
        assert!(warning.contains(words), "{words:?} is not in {warning}");
    }
    assert_eq!(warnings.next(), None, "once for all rings");
    voter.stop(1)?;

    // With `io.engine=uring`, the node must name the same limit and refuse to start.
    voter.set(1, "io.engine=uring")?;
    voter.start(1)?;
    assert_eq!(voter.wait_for_end(1)?.code(), Some(1));
    let log = voter.log(1);
    let last = log.lines().last().expect("a line");
    assert!(last.starts_with("quorate: cannot open a ring"), "{last}");
    assert!(last.contains("RLIMIT_MEMLOCK"), "{last}");
    Ok(())
}

/// Covers `RLIMIT_FSIZE`, at which the kernel by default kills a process silently with SIGXFSZ.
pub fn file_size_limit_below_the_segment_size_is_reported_without_data_loss() -> TestResult {
    let segment = format!("internal.metadata.log.segment.bytes={SEGMENT}");
    let mut voter = fixed_voter().setting(segment).format()?;
    let config = voter.config(1).to_owned();
    let start_limited = || {
        let mut command = server_command(&config);
        limit_file_size(&mut command, SEGMENT / 2);
        run(command, "", REFUSAL_LIMIT)
    };
    assert_refused(&start_limited(), &["RLIMIT_FSIZE", "524288"]);

    voter.start_all()?;
    let mut client = RawClient::connect(&voter.address(1))?;
    client.wait_for_responses(WAIT_TIMEOUT)?;
    let mut append = || client.produce(&batch(b"a value"));
    assert_eq!(append()?.error, 0);
    let pid = Pid::from_raw(voter.process(1).expect("it runs") as i32);
    let limit = Rlimit {
        current: Some(SEGMENT / 2),
        maximum: None,
    };
    prlimit(pid, Resource::Fsize, limit)?;
    while append().is_ok_and(|answered| answered.error == 0) {}
    let status = voter.wait_for_end(1)?;
    let log = voter.log(1);
    assert_eq!(status.code(), Some(1), "{log}");
    let last = log.lines().last().expect("a line");
    assert!(last.starts_with("quorate: the host lacks"), "{log}");
    assert!(last.contains("RLIMIT_FSIZE"), "{log}");

    assert_refused(&start_limited(), &["RLIMIT_FSIZE"]);
    voter.start_all()?;
    assert!(!read_all(&voter.bootstrap()).is_empty());
    Ok(voter.stop(1)?)
}

pub fn a_directory_moves_between_disks_with_sectors_of_512_and_4096_bytes() -> TestResult {
    let dir = scratch_dir();
    let disk = |sector_bytes: u32| {
        let name = format!("sectors-{sector_bytes}");
        LoopDisk::with_sectors(dir.path(), &name, Kind::Ext4, sector_bytes)
    };
    let disks = disk(512).and_then(|small| Ok((small, disk(4096)?)));
    let (small, large) = match disks {
        Ok(disks) => disks,
        Err(reason) => return skip(&format!("no disk can be made here ({reason})")),
    };
    let align = |disk: &LoopDisk| check_data_dir(disk.at()).expect("a disk").alignment;
    assert_eq!((align(&small), align(&large)), (512, 4096));

    let segment = "internal.metadata.log.segment.bytes=1048576";
    let at = small.data_dir();
    let mut voter = voter().setting(segment).data_dir(1, &at).start()?;
    let mut expected = Vec::new();
    for (round, disk) in [&small, &large, &small].into_iter().enumerate() {
        if round > 0 {
            voter.stop(1)?;
            let next = disk.at().join(format!("data-{round}"));
            let old = voter.data_dir(1);
            succeeds(Command::new("cp").arg("-a").arg(&old).arg(&next))?;
            fs::remove_dir_all(old)?;
            voter.set(1, &format!("log.dirs={}", next.display()))?;
            voter.start_all()?;
        }
        let line = format!("{round} {}", "x".repeat(1000 + 777 * round));
        voter.append(&format!("{line}\n"))?;
        expected.push(Some(line.into_bytes()));
        let read = read_all(&voter.bootstrap()).into_iter();
        assert_eq!(
            read.map(|record| record.value).collect::<Vec<_>>(),
            expected
        );
    }
    Ok(voter.stop(1)?)
}
