//! Tests of the files in docs/deploy. A node must run under the seccomp profile with either I/O
//! engine, and systemd must accept the unit files.

#![allow(clippy::disallowed_methods)] // deadlines of the harness

use crate::common::{
    Filter, QUORATE, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voter, get, run, scratch_dir,
    skip, voter_list,
};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub fn deploy(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../docs/deploy")
        .join(name)
}

macro_rules! numbers {
    ($($name:ident),* $(,)?) => {
        [$((stringify!($name).trim_start_matches("SYS_"), libc::$name)),*]
    };
}

/// Returns the number of each system call in the seccomp profile that this architecture has.
fn numbers() -> BTreeMap<&'static str, libc::c_long> {
    let everywhere = numbers![
        SYS_accept,
        SYS_accept4,
        SYS_bind,
        SYS_brk,
        SYS_capget,
        SYS_capset,
        SYS_chdir,
        SYS_clock_getres,
        SYS_clock_gettime,
        SYS_clock_nanosleep,
        SYS_clone,
        SYS_clone3,
        SYS_close,
        SYS_connect,
        SYS_dup,
        SYS_dup3,
        SYS_epoll_create1,
        SYS_epoll_ctl,
        SYS_epoll_pwait,
        SYS_eventfd2,
        SYS_execve,
        SYS_exit,
        SYS_exit_group,
        SYS_faccessat,
        SYS_faccessat2,
        SYS_fadvise64,
        SYS_fallocate,
        SYS_fchdir,
        SYS_fchmod,
        SYS_fchown,
        SYS_fcntl,
        SYS_fdatasync,
        SYS_flock,
        SYS_fstat,
        SYS_fstatfs,
        SYS_fsync,
        SYS_ftruncate,
        SYS_futex,
        SYS_get_robust_list,
        SYS_getcpu,
        SYS_getcwd,
        SYS_getdents64,
        SYS_getegid,
        SYS_geteuid,
        SYS_getgid,
        SYS_getpeername,
        SYS_getpid,
        SYS_getppid,
        SYS_getpriority,
        SYS_getrandom,
        SYS_getrusage,
        SYS_getsockname,
        SYS_getsockopt,
        SYS_gettid,
        SYS_gettimeofday,
        SYS_getuid,
        SYS_io_uring_enter,
        SYS_io_uring_register,
        SYS_io_uring_setup,
        SYS_ioctl,
        SYS_ioprio_get,
        SYS_ioprio_set,
        SYS_kill,
        SYS_linkat,
        SYS_listen,
        SYS_lseek,
        SYS_madvise,
        SYS_membarrier,
        SYS_memfd_create,
        SYS_mkdirat,
        SYS_mmap,
        SYS_mprotect,
        SYS_mremap,
        SYS_munmap,
        SYS_nanosleep,
        SYS_newfstatat,
        SYS_openat,
        SYS_pidfd_open,
        SYS_ppoll,
        SYS_prctl,
        SYS_pread64,
        SYS_prlimit64,
        SYS_pwrite64,
        SYS_pwritev2,
        SYS_read,
        SYS_readlinkat,
        SYS_recvfrom,
        SYS_recvmsg,
        SYS_renameat,
        SYS_renameat2,
        SYS_restart_syscall,
        SYS_rseq,
        SYS_rt_sigaction,
        SYS_rt_sigprocmask,
        SYS_rt_sigreturn,
        SYS_rt_sigtimedwait,
        SYS_sched_getaffinity,
        SYS_sched_setaffinity,
        SYS_sched_setscheduler,
        SYS_sched_yield,
        SYS_sendmmsg,
        SYS_sendmsg,
        SYS_sendto,
        SYS_set_robust_list,
        SYS_set_tid_address,
        SYS_setgid,
        SYS_setgroups,
        SYS_setpriority,
        SYS_setsockopt,
        SYS_setuid,
        SYS_shutdown,
        SYS_sigaltstack,
        SYS_socket,
        SYS_socketpair,
        SYS_statfs,
        SYS_statx,
        SYS_sync_file_range,
        SYS_sysinfo,
        SYS_tgkill,
        SYS_times,
        SYS_umask,
        SYS_uname,
        SYS_unlinkat,
        SYS_write,
        SYS_writev,
    ];
    #[cfg(target_arch = "x86_64")]
    let here = numbers![
        SYS_access,
        SYS_arch_prctl,
        SYS_dup2,
        SYS_epoll_wait,
        SYS_getpgrp,
        SYS_getrlimit,
        SYS_lstat,
        SYS_mkdir,
        SYS_open,
        SYS_poll,
        SYS_readlink,
        SYS_rename,
        SYS_rmdir,
        SYS_stat,
        SYS_unlink,
    ];
    #[cfg(not(target_arch = "x86_64"))]
    let here = [];
    everywhere.into_iter().chain(here).collect()
}

/// Legacy system calls that exist on x86-64 but not on newer architectures.
const X86_ONLY: &[&str] = &[
    "access",
    "arch_prctl",
    "dup2",
    "epoll_wait",
    "getpgrp",
    "getrlimit",
    "lstat",
    "mkdir",
    "open",
    "poll",
    "readlink",
    "rename",
    "stat",
    "unlink",
];

fn profile() -> Value {
    let text = fs::read_to_string(deploy("seccomp.json")).expect("the profile");
    serde_json::from_str(&text).expect("JSON")
}

/// Returns the names of the system calls that the seccomp profile allows.
fn allowed_syscalls(profile: &Value) -> Vec<&str> {
    let groups = profile["syscalls"].as_array().expect("groups");
    let names = groups.iter().flat_map(|group| {
        assert_eq!(group["action"], "SCMP_ACT_ALLOW");
        group["names"].as_array().expect("names")
    });
    names.map(|name| name.as_str().expect("a name")).collect()
}

pub fn seccomp_profile_is_well_formed_and_lists_real_syscalls_once() -> TestResult {
    let profile = profile();
    assert_eq!(profile["defaultAction"], "SCMP_ACT_ERRNO");
    let names = allowed_syscalls(&profile);
    let numbers = numbers();
    for name in &names {
        let is_known = numbers.contains_key(name) || X86_ONLY.contains(name);
        assert!(is_known, "{name} is not in this test's table");
    }
    let mut sorted = names.clone();
    sorted.sort_unstable();
    sorted.dedup();
    assert_eq!(sorted.len(), names.len(), "a call stands there twice");
    for dangerous in [
        "ptrace",
        "mount",
        "bpf",
        "unshare",
        "setns",
        "init_module",
        "kexec_load",
    ] {
        assert!(!names.contains(&dangerous), "{dangerous}");
    }
    Ok(())
}

/// Builds a seccomp filter that kills the process on any system call outside the profile.
pub fn filter() -> Filter {
    let profile = profile();
    let numbers = numbers();
    let names = allowed_syscalls(&profile);
    let calls: Vec<_> = names
        .iter()
        .filter_map(|name| numbers.get(name).copied())
        .collect();
    Filter::kill_unless(&calls)
}

pub fn nodes_run_under_the_seccomp_profile_on_either_io_engine() -> TestResult {
    let filter = filter();
    // This covers `format` and `server`. The Kubernetes test runs `start` under the profile.
    let mut voters = fault_voters(3)
        .preformatted_static_voters()
        .setting("internal.metadata.log.segment.bytes=262144")
        .setting_of(
            1,
            "io.engine=uring\nquorate.cores=split\nquorate.wait=adaptive",
        )
        .setting_of(1, "quorate.client.loops=1")
        .setting_of(
            2,
            "io.engine=threads\nquorate.cores=split\nquorate.pin.cpus=0",
        )
        .prepare(move |command| filter.apply_to(command))
        .format()?;
    // Use host names, so that the C library's resolver also runs under the profile.
    let list = voter_list(&voters, &[1, 2, 3]).replace("127.0.0.1", "localhost");
    for id in 1..=3 {
        voters.set(id, &format!("controller.quorum.voters={list}"))?;
    }
    voters.start_all()?;
    // Append enough to preallocate, seal and rename several segments.
    for round in 0..4 {
        voters.append(&format!("{round} {}\n", "x".repeat(1000)).repeat(300))?;
    }
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
    }
    let has_ring = |id| {
        let pid = voters.process(id).expect("it runs");
        let files = fs::read_dir(format!("/proc/{pid}/fd")).expect("its files");
        let mut files = files.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        files.any(|to| to.to_string_lossy().contains("io_uring"))
    };
    assert_eq!([1, 2, 3].map(has_ring), [true, false, true]);
    assert_eq!(get(&voters.admin_address(1), "/metrics")?.status, 200);

    let before = voters.leader()?;
    voters.kill(before.leader_id)?;
    voters.leader_after(before.leader_epoch)?;
    voters.restart(before.leader_id)?;
    Ok(voters.stop_all()?)
}

pub fn users_file_can_be_replaced_under_the_seccomp_profile() -> TestResult {
    let voter = fixed_voter().format()?;
    for name in ["first", "second"] {
        let mut add = Command::new(QUORATE);
        add.args(["user", "add", name, "--file"])
            .arg(voter.data_dir(1).join("users.txt"));
        filter().apply_to(&mut add);
        run(add, "a password\n", WAIT_TIMEOUT).expect_success();
    }
    let users = fs::read_to_string(voter.data_dir(1).join("users.txt"))?;
    assert!(users.contains("first") && users.contains("second"));
    Ok(())
}

pub fn systemd_understands_the_unit() -> TestResult {
    let tool = Command::new("systemd-analyze")
        .arg("--version")
        .stdout(Stdio::null())
        .status();
    if tool.is_err() {
        return skip("systemd-analyze is not here");
    }
    for (name, drop_in) in [
        ("quorate", None),
        ("quorate", Some("voter.conf")),
        ("quorate-etcd", None),
    ] {
        let file = format!("{name}.service");
        let dir = scratch_dir();
        let unit = fs::read_to_string(deploy(&file)).expect("the unit");
        let installed = unit.replace(&format!("/usr/bin/{name}"), QUORATE);
        assert_ne!(installed, unit);
        let path = dir.path().join(&file);
        fs::write(&path, installed).expect("a unit");
        if let Some(drop_in) = drop_in {
            let drop_ins = dir.path().join(format!("{file}.d"));
            fs::create_dir(&drop_ins)?;
            let text = fs::read_to_string(deploy(drop_in))?.replace("/usr/bin/quorate", QUORATE);
            fs::write(drop_ins.join(drop_in), text)?;
        }
        let mut verify = Command::new("systemd-analyze");
        verify.args(["verify", "--man=no"]).arg(&path);
        let verified = run(verify, "", WAIT_TIMEOUT);
        assert!(verified.status.success(), "{verified:?}");
        let complaints = verified.stderr.lines().filter(|line| line.contains(&file));
        assert_eq!(complaints.collect::<Vec<_>>(), [""; 0]);
    }
    Ok(())
}
