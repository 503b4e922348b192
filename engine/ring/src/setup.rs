//! Opens an io_uring and diagnoses failures.
//!
//! Setup flags, features and opcodes are checked in order, and the error names what is missing and
//! how to fix it. Falling back to another engine is the caller's decision.

use io_uring::{Builder, IoUring, Probe, opcode};
use rustix::process::{Resource, getrlimit};
use std::{fmt, fs, io};

/// Minimum submission queue size, enough for a short linked chain and the internal operations.
pub(crate) const SUBMISSION_ENTRIES_MIN: u32 = 8;

/// Largest submission queue the kernel grants (IORING_MAX_ENTRIES).
const SUBMISSION_ENTRIES_MAX: u32 = 32_768;

/// Completion queue entries per submission queue entry. One connection has up to two operations
/// in flight, and all may end at once; beyond this the kernel keeps completions on a slower list.
const CQ_ENTRIES_PER_SQ_ENTRY: u32 = 4;

/// The mechanism that performs a ring's I/O.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Engine {
    /// Uses Linux's io_uring.
    #[default]
    Uring,
    /// Uses epoll for sockets and threads for files, on hosts that forbid io_uring. Slower but
    /// equally durable.
    Threads,
}

impl fmt::Display for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Uring => "io_uring",
            Self::Threads => "threads",
        })
    }
}

/// An io_uring optimization that can be disabled without changing behaviour.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Facility {
    /// Defers completion processing until the loop enters the kernel (`DEFER_TASKRUN`).
    DeferTaskrun,
    /// Registers the log file, saving a descriptor lookup per operation.
    RegisteredFile,
    /// Registers the log's buffers, saving page lookups per write.
    RegisteredBuffers,
}

/// The engine, size and options of a ring.
#[derive(Clone, Debug)]
pub struct RingConfig {
    /// The I/O engine to use. There is no automatic fallback.
    pub engine: Engine,
    /// Submission queue size, rounded up to a power of two within 8..=32768. The completion queue
    /// is four times as large. Ignored by the thread engine.
    pub entries: u32,
    /// Whether disk operations use a blocking thread pool even on io_uring. The thread engine
    /// always does.
    pub disk_threads: bool,
    /// An optimization to disable, for benchmarks or to avoid a kernel bug.
    pub without: Option<Facility>,
}

impl Default for RingConfig {
    fn default() -> Self {
        RingConfig {
            engine: Engine::Uring,
            entries: 256,
            disk_threads: false,
            without: None,
        }
    }
}

impl RingConfig {
    /// Returns the locked memory that the ring's queues need. It counts against `RLIMIT_MEMLOCK`,
    /// summed over all of the user's processes.
    #[must_use]
    pub fn locked_bytes(&self) -> u64 {
        match self.engine {
            Engine::Uring => queue_memory_bytes(self.effective_queue_entries()),
            Engine::Threads => 0,
        }
    }

    fn effective_queue_entries(&self) -> u32 {
        self.entries
            .clamp(SUBMISSION_ENTRIES_MIN, SUBMISSION_ENTRIES_MAX)
            .next_power_of_two()
    }
}

/// Returns the size of the two areas shared with the kernel. One holds 64-byte submissions, and the
/// other a header, 16-byte completions and 4-byte indexes.
fn queue_memory_bytes(entries: u32) -> u64 {
    const PAGE: u64 = 4096;
    const HEAD: u64 = 320;
    let entries = u64::from(entries);
    let completions = entries * u64::from(CQ_ENTRIES_PER_SQ_ENTRY);
    let submissions = (entries * 64).next_multiple_of(PAGE);
    submissions + (HEAD + completions * 16 + entries * 4).next_multiple_of(PAGE)
}

/// An error from opening a ring, with advice for the operator.
#[derive(Debug, thiserror::Error)]
pub enum RingError {
    /// io_uring is disabled or blocked for this process.
    #[error(
        "io_uring is not allowed here ({call}: {}): {hint}",
        io::Error::from_raw_os_error(*errno)
    )]
    Forbidden {
        /// The system call that was refused.
        call: &'static str,
        /// EPERM, EACCES or ENOSYS.
        errno: i32,
        /// Cause and remedy.
        hint: &'static str,
    },
    /// The kernel is too old.
    #[error("io_uring of this kernel lacks {feature}. Use Linux 6.1 or later")]
    Unsupported {
        /// The missing flag, feature or opcode, and the Linux version that added it.
        feature: &'static str,
    },
    /// The locked memory limit is too low for the ring's queues.
    #[error(
        "cannot open a ring of {needed} bytes: this user may lock {limit} bytes of memory, all \
         processes together. Raise RLIMIT_MEMLOCK (`ulimit -l`, systemd's LimitMEMLOCK=)"
    )]
    LockedMemory {
        /// The value of `RLIMIT_MEMLOCK`, in bytes.
        limit: u64,
        /// The locked memory that this ring needs, in bytes.
        needed: u64,
    },
    /// Another OS error, such as running out of file descriptors.
    #[error("cannot open a ring: {0}")]
    Os(#[from] io::Error),
}

const BLOCKED_BY_SYSCTL_HINT: &str = "the sysctl kernel.io_uring_disabled forbids it. Set it to \
                           0, or to 1 for processes with CAP_SYS_ADMIN and members of \
                           kernel.io_uring_group";
const BLOCKED_BY_SECCOMP_HINT: &str = "a seccomp filter forbids it, as the default profiles of \
                            Docker and containerd do. Use a profile that allows io_uring_setup, \
                            io_uring_enter and io_uring_register (docker run --security-opt \
                            seccomp=PROFILE or unconfined)";
const UNSUPPORTED_KERNEL_HINT: &str = "the kernel was built without io_uring or is too old. Use \
                           Linux 6.1 or later with CONFIG_IO_URING";
const SECURITY_MODULE_HINT: &str = "a security module (SELinux, AppArmor) probably forbids it. \
                           Look at the audit log";

/// Opens an io_uring and checks for the features that this crate needs.
pub(crate) fn open_uring(config: &RingConfig) -> Result<IoUring, RingError> {
    let entries = config.effective_queue_entries();
    let defers = config.without != Some(Facility::DeferTaskrun);
    let uring =
        build_uring(entries, defers).map_err(|error| diagnose_unsupported_flag(entries, error))?;
    check_features(&uring)?;
    check_opcodes(&uring)?;
    Ok(uring)
}

fn build_uring(entries: u32, defers: bool) -> io::Result<IoUring> {
    let mut builder: Builder = IoUring::builder();
    builder
        .setup_cqsize(entries * CQ_ENTRIES_PER_SQ_ENTRY)
        .setup_clamp()
        .setup_submit_all()
        .setup_coop_taskrun()
        .setup_taskrun_flag()
        .setup_single_issuer();
    if defers {
        builder.setup_defer_taskrun();
    }
    builder.build(entries)
}

/// Diagnoses a setup failure. `EINVAL` does not identify the unsupported flag, so the flags are
/// tried from oldest to newest.
fn diagnose_unsupported_flag(entries: u32, error: io::Error) -> RingError {
    match error.raw_os_error() {
        Some(libc::EINVAL) => {}
        Some(libc::ENOMEM) => return diagnose_out_of_memory(entries, error),
        _ => return diagnose_syscall_error("io_uring_setup", error),
    }
    let mut builder: Builder = IoUring::builder();
    if builder.setup_submit_all().build(entries).is_err() {
        return RingError::Unsupported {
            feature: "IORING_SETUP_SUBMIT_ALL (Linux 5.18)",
        };
    }
    if builder
        .setup_coop_taskrun()
        .setup_taskrun_flag()
        .build(entries)
        .is_err()
    {
        return RingError::Unsupported {
            feature: "IORING_SETUP_COOP_TASKRUN (Linux 5.19)",
        };
    }
    if builder.setup_single_issuer().build(entries).is_err() {
        return RingError::Unsupported {
            feature: "IORING_SETUP_SINGLE_ISSUER (Linux 6.0)",
        };
    }
    RingError::Unsupported {
        feature: "IORING_SETUP_DEFER_TASKRUN (Linux 6.1)",
    }
}

/// Attributes `ENOMEM` to `RLIMIT_MEMLOCK` if a limit is set. The kernel uses the same errno for
/// real memory exhaustion.
fn diagnose_out_of_memory(entries: u32, error: io::Error) -> RingError {
    match getrlimit(Resource::Memlock).current {
        Some(limit) => RingError::LockedMemory {
            limit,
            needed: queue_memory_bytes(entries),
        },
        None => RingError::Os(error),
    }
}

fn check_features(uring: &IoUring) -> Result<(), RingError> {
    let params = uring.params();
    let needed = [
        (params.is_feature_nodrop(), "IORING_FEAT_NODROP (Linux 5.5)"),
        (
            params.is_feature_submit_stable(),
            "IORING_FEAT_SUBMIT_STABLE (Linux 5.5)",
        ),
        (
            params.is_feature_fast_poll(),
            "IORING_FEAT_FAST_POLL (Linux 5.7)",
        ),
        (
            params.is_feature_ext_arg(),
            "IORING_FEAT_EXT_ARG (Linux 5.11)",
        ),
    ];
    require_all_supported(&needed)
}

fn check_opcodes(uring: &IoUring) -> Result<(), RingError> {
    let mut probe = Probe::new();
    uring
        .submitter()
        .register_probe(&mut probe)
        .map_err(|error| diagnose_syscall_error("io_uring_register", error))?;
    let needed = [
        (opcode::Accept::CODE, "IORING_OP_ACCEPT (Linux 5.5)"),
        (opcode::Connect::CODE, "IORING_OP_CONNECT (Linux 5.5)"),
        (opcode::Fsync::CODE, "IORING_OP_FSYNC (Linux 5.1)"),
        (opcode::Read::CODE, "IORING_OP_READ (Linux 5.6)"),
        (opcode::Write::CODE, "IORING_OP_WRITE (Linux 5.6)"),
        (opcode::Recv::CODE, "IORING_OP_RECV (Linux 5.6)"),
        (opcode::Send::CODE, "IORING_OP_SEND (Linux 5.6)"),
    ];
    require_all_supported(&needed.map(|(code, name)| (probe.is_supported(code), name)))
}

fn require_all_supported(needed: &[(bool, &'static str)]) -> Result<(), RingError> {
    match needed.iter().find(|(there, _)| !there) {
        Some(&(_, feature)) => Err(RingError::Unsupported { feature }),
        None => Ok(()),
    }
}

pub(crate) fn diagnose_syscall_error(call: &'static str, error: io::Error) -> RingError {
    let errno = error.raw_os_error().unwrap_or(0);
    let sysctl = fs::read_to_string("/proc/sys/kernel/io_uring_disabled").unwrap_or_default();
    match blocked_uring_hint(errno, sysctl.trim(), is_seccomp_filter_active()) {
        Some(hint) => RingError::Forbidden { call, errno, hint },
        None => RingError::Os(error),
    }
}

/// Returns advice on what blocks io_uring, or `None` if the error does not indicate a block.
fn blocked_uring_hint(errno: i32, sysctl: &str, filtered: bool) -> Option<&'static str> {
    match errno {
        libc::EPERM | libc::EACCES if !matches!(sysctl, "" | "0") => Some(BLOCKED_BY_SYSCTL_HINT),
        libc::EPERM | libc::EACCES | libc::ENOSYS if filtered => Some(BLOCKED_BY_SECCOMP_HINT),
        libc::EPERM | libc::EACCES => Some(SECURITY_MODULE_HINT),
        libc::ENOSYS => Some(UNSUPPORTED_KERNEL_HINT),
        _ => None,
    }
}

fn is_seccomp_filter_active() -> bool {
    let status = fs::read_to_string("/proc/thread-self/status").unwrap_or_default();
    status
        .lines()
        .any(|line| line.split_whitespace().eq(["Seccomp:", "2"]))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    fn hint_names_what_blocks_io_uring() {
        // Setting the sysctl would take io_uring from everything on the machine, so it is not
        // tried out.
        for (errno, sysctl, filtered, expected) in [
            (libc::EPERM, "1", true, Some(BLOCKED_BY_SYSCTL_HINT)),
            (libc::EPERM, "2", false, Some(BLOCKED_BY_SYSCTL_HINT)),
            (libc::EPERM, "0", true, Some(BLOCKED_BY_SECCOMP_HINT)),
            (libc::ENOSYS, "0", true, Some(BLOCKED_BY_SECCOMP_HINT)),
            (libc::EACCES, "0", false, Some(SECURITY_MODULE_HINT)),
            (libc::EPERM, "", false, Some(SECURITY_MODULE_HINT)),
            (libc::ENOSYS, "", false, Some(UNSUPPORTED_KERNEL_HINT)),
            (libc::EMFILE, "2", true, None),
        ] {
            let hint = blocked_uring_hint(errno, sysctl, filtered);
            assert_eq!(hint, expected, "{errno} {sysctl} {filtered}");
        }
        assert!(BLOCKED_BY_SYSCTL_HINT.contains("kernel.io_uring_disabled"));
        assert!(BLOCKED_BY_SECCOMP_HINT.contains("--security-opt seccomp="));
    }

    pub(crate) fn all() -> Vec<crate::harness::Trial> {
        tests![NOTHING:
            hint_names_what_blocks_io_uring,
        ]
    }
}
