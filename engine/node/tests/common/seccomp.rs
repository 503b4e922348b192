//! Restrictions that a host can place on a node: seccomp filters like those of container runtimes,
//! and limits on locked memory and file size.

#![allow(unsafe_code)] // set between fork and exec

use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The system calls of io_uring.
pub const IO_URING: [libc::c_long; 3] = [
    libc::SYS_io_uring_setup,
    libc::SYS_io_uring_enter,
    libc::SYS_io_uring_register,
];

/// A seccomp filter that denies selected system calls.
#[derive(Clone, Debug)]
pub struct Filter {
    program: Vec<libc::sock_filter>,
}

/// Builds a BPF instruction. A failed comparison jumps over `skip` instructions.
fn statement(code: u32, skip: u8, k: u32) -> libc::sock_filter {
    libc::sock_filter {
        code: code as u16,
        jt: 0,
        jf: skip,
        k,
    }
}

impl Filter {
    /// Creates a filter that fails `calls` with `errno` and allows all other system calls.
    pub fn forbid(calls: &[libc::c_long], errno: i32) -> Self {
        let refused = libc::SECCOMP_RET_ERRNO | errno as u32;
        Self::new(calls, refused, libc::SECCOMP_RET_ALLOW)
    }

    /// Creates a filter that allows only `calls`. Any other system call kills the process, so that
    /// no fallback can hide it.
    pub fn kill_unless(calls: &[libc::c_long]) -> Self {
        Self::new(
            calls,
            libc::SECCOMP_RET_ALLOW,
            libc::SECCOMP_RET_KILL_PROCESS,
        )
    }

    /// Creates a filter that fails `call` with `errno` if its first argument is `least` or more.
    pub fn forbid_from(call: libc::c_long, least: u32, errno: i32) -> Self {
        /// The byte offset of the first argument's lower half in `seccomp_data`.
        const FIRST_ARGUMENT: u32 = 16;
        let load = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
        let program = vec![
            statement(load, 0, 0),
            statement(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, 3, call as u32),
            statement(load, 0, FIRST_ARGUMENT),
            statement(libc::BPF_JMP | libc::BPF_JGE | libc::BPF_K, 1, least),
            statement(
                libc::BPF_RET | libc::BPF_K,
                0,
                libc::SECCOMP_RET_ERRNO | errno as u32,
            ),
            statement(libc::BPF_RET | libc::BPF_K, 0, libc::SECCOMP_RET_ALLOW),
        ];
        Self { program }
    }

    fn new(calls: &[libc::c_long], to_them: u32, to_others: u32) -> Self {
        // The system call number is the first word of `seccomp_data`. Each call has its own return
        // instruction, because a jump can skip only 255 instructions.
        let mut program = vec![statement(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0)];
        for call in calls {
            let jump = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
            program.push(statement(jump, 1, *call as u32));
            program.push(statement(libc::BPF_RET | libc::BPF_K, 0, to_them));
        }
        program.push(statement(libc::BPF_RET | libc::BPF_K, 0, to_others));
        Self { program }
    }

    /// Applies the filter to the process that `command` spawns, and to its descendants.
    pub fn apply_to(&self, command: &mut Command) {
        let filter = self.clone();
        // SAFETY: between fork and exec only system calls are made: no allocation, no lock.
        unsafe { command.pre_exec(move || filter.install()) };
    }

    fn install(&self) -> io::Result<()> {
        let filter = libc::sock_fprog {
            len: self.program.len() as u16,
            // The kernel does not write through this pointer.
            filter: self.program.as_ptr().cast_mut(),
        };
        // SAFETY: takes no pointers.
        let no_privileges = unsafe { libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) };
        // SAFETY: the filter and its program outlive the call, which copies them.
        let filtered = unsafe {
            libc::prctl(
                libc::PR_SET_SECCOMP,
                libc::SECCOMP_MODE_FILTER,
                &raw const filter,
            )
        };
        match (no_privileges, filtered) {
            (0, 0) => Ok(()),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

/// Limits the locked memory of the process that `command` spawns.
pub fn limit_locked_memory(command: &mut Command, bytes: u64) {
    limit(command, rustix::process::Resource::Memlock, bytes);
}

/// Limits the size of the files that the process of `command` may write.
pub fn limit_file_size(command: &mut Command, bytes: u64) {
    limit(command, rustix::process::Resource::Fsize, bytes);
}

fn limit(command: &mut Command, what: rustix::process::Resource, bytes: u64) {
    use rustix::process::{Rlimit, setrlimit};
    let limit = Rlimit {
        current: Some(bytes),
        maximum: Some(bytes),
    };
    let set = move || Ok(setrlimit(what, limit)?);
    // SAFETY: between fork and exec only a system call is made: no allocation, no lock.
    unsafe { command.pre_exec(set) };
}
