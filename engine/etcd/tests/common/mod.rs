//! Members as processes, and clients for them.
#![allow(dead_code)] // each test program uses a part

pub mod frames;
pub mod members;
pub mod random;
pub mod script;

use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use std::cell::RefCell;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

pub const PROGRAM: &str = env!("CARGO_BIN_EXE_quorate-etcd");

pub fn block_on<T>(work: impl Future<Output = T>) -> T {
    static RUNTIME: LazyLock<tokio::runtime::Runtime> =
        LazyLock::new(|| tokio::runtime::Runtime::new().unwrap());
    RUNTIME.block_on(work)
}

pub fn pause(ms: u64) {
    std::thread::sleep(Duration::from_millis(ms));
}

thread_local! {
    /// The members that the test on this thread has started, and not ended.
    static MEMBERS: RefCell<Vec<Pid>> = const { RefCell::new(Vec::new()) };
}

/// A member that has ended, and whose end the test has not asked for.
fn ended_member() -> Option<Pid> {
    let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    let has_ended = |pid: &Pid| matches!(waitid(WaitId::Pid(*pid), look), Ok(Some(_)));
    MEMBERS.with_borrow(|members| members.iter().copied().find(has_ended))
}

/// Fails at once if a member ends meanwhile, unless `find` waits for just that.
#[track_caller]
pub fn until<T>(what: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    while start.elapsed() < Duration::from_secs(90) {
        let ended = ended_member();
        if let Some(found) = find() {
            return found;
        }
        assert!(
            ended.is_none(),
            "a member has ended during the wait for {what}"
        );
        pause(50);
    }
    panic!("waited in vain for {what}");
}

/// The standard output of a command, or all output of its failure.
pub fn output(command: &mut Command) -> Result<String, String> {
    let done = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [out, errors] =
        [done.stdout, done.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    if done.status.success() {
        Ok(out)
    } else {
        Err(out + &errors)
    }
}

#[track_caller]
pub fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}
