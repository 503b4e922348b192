//! `quorate lock`, which runs a command while it holds a lock.

mod command;

use super::args::{BootstrapAddresses, LockArgs};
use super::connect::{connect_reader, run_client_command};
use super::error::Failure;
use super::shell_word;
use crate::host::signals;
use command::LockedCommand;
pub(super) use command::execute;
use quorate_client::{Client, Lock};
use rustix::process::Signal;
use signal_hook::consts::SIGCHLD;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::timeout;

/// The part of the TTL that a command gets between SIGTERM and SIGKILL. The loss of a lock is
/// reported a tenth of the TTL before another owner can have it.
const GRACE_TTL_DIVISOR: u32 = 20;

/// The interval at which the command's remaining processes are killed.
const KILL_INTERVAL: Duration = Duration::from_millis(10);

pub(super) fn run(args: &LockArgs) -> Result<(), Failure> {
    let BootstrapAddresses(bootstrap) = &args.quorum.bootstrap_servers()?;
    run_client_command(async |search| {
        let client = connect_reader(bootstrap, &args.quorum.topic, None, search).await?;
        let mut signals = signals::receive_stops_and_child_exits()?;
        let outcome = tokio::select! {
            biased;
            signal = next_stop_signal(&mut signals) => {
                Err(Failure::Exit(signals::exit_code(signal)))
            }
            acquired = acquire(&client, args) => acquired,
        };
        let outcome = match outcome {
            Ok(lock) => run_with_lock(args, lock, &mut signals).await,
            Err(failure) => Err(failure),
        };
        // A waiter leaves the queue, so that it does not delay the next one.
        let _ = client.shutdown(args.ttl).await;
        Ok(outcome)
    })?
}

/// Passes over SIGCHLD, because a process that has replaced a shell can inherit children.
async fn next_stop_signal(signals: &mut UnboundedReceiver<i32>) -> i32 {
    loop {
        match signals.recv().await.expect("the signal thread never ends") {
            SIGCHLD => {}
            signal => return signal,
        }
    }
}

async fn acquire(client: &Client, args: &LockArgs) -> Result<Lock, Failure> {
    let host = rustix::system::uname()
        .nodename()
        .to_string_lossy()
        .into_owned();
    let default_owner = OsString::from(format!("{host}:{}", std::process::id()));
    let owner = args.owner.as_ref().unwrap_or(&default_owner).as_bytes();
    let name = args.name.as_bytes();
    let lock = match args.timeout {
        None if args.no_wait => client.try_lock(name, owner, args.ttl).await?,
        None => Some(client.lock(name, owner, args.ttl).await?),
        Some(limit) => {
            let acquired = timeout(limit, client.lock(name, owner, args.ttl)).await;
            acquired.ok().transpose()?
        }
    };
    lock.ok_or_else(|| Failure::LockTaken(shell_word(&args.name)))
}

async fn run_with_lock(
    args: &LockArgs,
    lock: Lock,
    signals: &mut UnboundedReceiver<i32>,
) -> Result<(), Failure> {
    let mut command = LockedCommand::spawn(&args.command, &lock)?;
    let code = tokio::select! {
        biased;
        () = lock.lost() => None,
        code = wait_for_exit(&mut command, signals) => Some(code?),
    };
    let Some(code) = code else {
        command.signal_all(Signal::TERM)?;
        let grace = args.ttl / GRACE_TTL_DIVISOR;
        let _ = timeout(grace, async {
            while command.has_processes().unwrap_or(false) {
                signals.recv().await;
            }
        })
        .await;
        while command.signal_all(Signal::KILL)? {
            let _ = timeout(KILL_INTERVAL, signals.recv()).await;
        }
        // The fence of a lock whose heartbeat was replaced holds until a release. A loss that is
        // still in doubt may come from an outage, for whose end the command must not wait.
        if timeout(Duration::ZERO, lock.regained()).await == Ok(false) {
            drop(timeout(args.ttl, lock.release()).await);
        }
        return Err(Failure::LockLost(shell_word(&args.name)));
    };
    if let Err(error) = lock.release().await {
        tracing::warn!(%error, "cannot release the lock, so it expires after its TTL");
    }
    match code {
        0 => Ok(()),
        code => Err(Failure::Exit(code)),
    }
}

/// Passes signals on until the command exits, and returns its code. After a signal it also waits
/// for the command's other processes, because a shell ends before its children have stopped.
async fn wait_for_exit(
    command: &mut LockedCommand,
    signals: &mut UnboundedReceiver<i32>,
) -> std::io::Result<i32> {
    let mut is_stopping = false;
    loop {
        let signal = signals.recv().await.filter(|signal| *signal != SIGCHLD);
        if let Some(signal) = signal.and_then(Signal::from_named_raw) {
            command.signal_all(signal)?;
            is_stopping = true;
        }
        let is_awaited = is_stopping && command.has_processes()?;
        if let Some(code) = command.exit_code().filter(|_| !is_awaited) {
            return Ok(code);
        }
    }
}
