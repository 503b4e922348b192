//! Tests disk operations in a process that may start no more threads.
//!
//! Each case runs in a child process, because the limit applies to all threads.

#![allow(unsafe_code)] // setuid and _exit

use crate::common::{ring, run, shared};
use quorate_ring::{AlignedBuf, CompletionKind, Engine};
use rustix::process::{Resource, Rlimit, setrlimit};
use std::process::Command;

const CASE: &str = "QUORATE_RING_LIMITED_ENGINE";

/// Writes and flushes at the limit, and exits, if this process is a test's child.
pub fn serve_as_child() {
    let engine = match std::env::var(CASE).as_deref() {
        Ok("threads") => Engine::Threads,
        Ok(_) => Engine::Uring,
        Err(_) => return,
    };
    let file = shared(tempfile::tempfile().unwrap());
    let mut ring = ring(engine, 8);
    ring.offload_writes_to_workers();
    ring.prestart_disk_thread().unwrap();
    // The limit does not apply to root. For any other user, this call fails and changes nothing.
    // SAFETY: takes no pointer.
    unsafe { libc::setuid(65_534) };
    let none = Rlimit {
        current: Some(0),
        maximum: Some(0),
    };
    setrlimit(Resource::Nproc, none).unwrap();
    // The host's root is exempt under any id that a user namespace gives it.
    let is_limited = std::thread::Builder::new().spawn(|| ()).is_err();
    for _ in 0..3 {
        ring.write(&file, 0, AlignedBuf::zeroed(4096), 1, false);
        ring.fdatasync(&file, 2);
        for done in run(&mut ring, 2) {
            match done.kind {
                CompletionKind::Wrote { result, .. } => assert_eq!(result.unwrap(), 4096),
                CompletionKind::Flushed(result) => result.unwrap(),
                other => panic!("{other:?}"),
            }
        }
    }
    let was_cancelled = is_limited && engine == Engine::Uring;
    assert_eq!(
        ring.rerouted_disk_op_count(),
        if was_cancelled { 2 } else { 0 }
    );
    // The leak check of AddressSanitizer would need another thread.
    // SAFETY: takes no pointer.
    unsafe { libc::_exit(0) }
}

fn writes_and_flushes_succeed_at_a_thread_limit(engine: Engine) {
    let mut child = Command::new(std::env::current_exe().unwrap());
    let output = child.env(CASE, engine.to_string()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

pub fn all() -> Vec<crate::harness::Trial> {
    on_both_engines![writes_and_flushes_succeed_at_a_thread_limit]
}
