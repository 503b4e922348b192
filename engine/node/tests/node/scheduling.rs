//! Tests that every thread of a node gets its share of a busy CPU.

use crate::common::keys::client_of;
use crate::common::{TestResult, scrape, voter, wait_for};
use std::collections::BTreeMap;
use std::fs;

const SCHED_BATCH: i32 = 3;
const SCHED_IDLE: i32 = 5;

/// Returns the nice value and the scheduling policy of each thread, by its id and name.
fn scheduling_of_threads(process: u32) -> BTreeMap<(u32, String), (i32, i32)> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).expect("a process");
    let parse = |stat: String| {
        let (id, rest) = stat.split_once(" (")?;
        let (name, rest) = rest.rsplit_once(") ")?;
        // proc_pid_stat(5) numbers the fields, and the one after the name is the third.
        let field = |number: usize| rest.split(' ').nth(number - 3)?.parse().ok();
        Some((
            (id.parse().ok()?, name.to_owned()),
            (field(19)?, field(41)?),
        ))
    };
    threads
        .filter_map(|thread| parse(fs::read_to_string(thread.ok()?.path().join("stat")).ok()?))
        .collect()
}

#[tokio::test]
async fn background_threads_do_not_preempt_commits_but_keep_their_share_of_the_cpu() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    client.put("key", vec![7; 500_000]).await?;
    assert_eq!(client.list("").await?.entries.len(), 1);
    scrape(&voter.admin_address(1));
    let process = voter.process(1).expect("it runs");
    wait_for("the workers have set their policy", || {
        let threads = scheduling_of_threads(process);
        let main_thread = threads.iter().find(|((id, _), _)| *id == process);
        let (_, (process_nice, _)) = main_thread.expect("a main thread");
        for ((_, name), (nice, policy)) in &threads {
            assert_eq!(nice, process_nice, "{name}");
            assert_ne!(*policy, SCHED_IDLE, "{name}");
        }
        let is_batch = |wanted: &str| {
            let mut all = threads.iter();
            all.any(|((_, name), (_, policy))| name == wanted && *policy == SCHED_BATCH)
        };
        let workers = ["admin", "catch-up", "filters", "reads", "scans"];
        workers.into_iter().all(is_batch).then_some(())
    });
    Ok(())
}
