//! Tests a fleet in which some workers have the client of the last release.

use super::last_release_program;
use crate::common::keys::client_of;
use crate::common::{TestResult, WAIT_TIMEOUT, s, voter, wait_for};
use crate::quorum::client_members::{record_members, wait_for_count};
use crate::quorum::client_services::until;
use crate::quorum::expiry::TTL;
use quorate_client::{Member, Write};
use quorate_testbed::{Process, Voters};
use std::io::{BufRead, BufReader, Write as _};
use std::process::{Command, Stdio};
use tokio::time::{sleep, timeout};

/// A running `member_program.rs` of the last release. Dropping this value kills it.
struct OldWorker(Process);

impl OldWorker {
    fn start(voters: &Voters, id: &str) -> TestResult<Self> {
        let mut command = Command::new(last_release_program("-member"));
        command.arg(voters.bootstrap());
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut worker = Self(Process::spawn(&mut command)?);
        worker.execute(&format!("register {id} {}", TTL.as_millis()));
        Ok(worker)
    }

    fn execute(&mut self, command: &str) -> String {
        writeln!(self.0.stdin.as_mut().expect("piped"), "{command}").expect("a reader");
        let mut lines = BufReader::new(self.0.stdout.as_mut().expect("piped")).lines();
        lines.next().expect("a result").expect("text")
    }

    fn wait_for_members(&mut self, members: &[Member]) {
        let describe = |one: &Member| format!("{}@{}", one.id.escape_ascii(), one.token);
        let expected = Vec::from_iter(members.iter().map(describe)).join(" ");
        wait_for(&expected, || {
            (self.execute("members") == expected).then_some(())
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_of_both_releases_see_each_other_and_never_share_an_id() -> TestResult {
    let voter = voter().start()?;
    let client = client_of(&voter).await?;
    let registration = client.register("workers/", "new", "", TTL).await?;
    let mut old = OldWorker::start(&voter, "old")?;
    let mut history = record_members(&client);
    let both = wait_for_count(&mut history, 2).await?;
    old.wait_for_members(&both);

    // Each release waits for the id of the other one, for longer than its TTL.
    let mut old_rival = OldWorker::start(&voter, "new")?;
    let other = client.clone();
    let new_rival = tokio::spawn(async move { other.register("workers/", "old", "", TTL).await });
    let reports = history.borrow().len();
    sleep(TTL + s(2)).await;
    assert_eq!(old.execute("try-lock workers/new"), "false");
    assert_eq!(old_rival.execute("is-live"), "false");
    assert!(!new_rival.is_finished() && registration.is_live());
    assert_eq!(history.borrow().len(), reports);
    old.wait_for_members(&both);

    drop((old, registration));
    let _successor = timeout(WAIT_TIMEOUT, new_rival).await???;
    let is_live = async || Ok(old_rival.execute("is-live") == "true");
    until("the older rival has the id", is_live).await?;
    let swapped = client.follow_members("workers/").next().await?;
    assert_eq!([&swapped[0].value, &swapped[1].value], ["old", ""]);

    // Each follower sees a worker's keys expire.
    let dead = [
        ("lock", ""),
        ("heartbeat", "6000 0123456789abcdef-1 expiring"),
    ];
    let put = |(key, value)| Write::put(format!("workers/x/{key}"), value).with_ttl(TTL);
    client.write(&dead.map(put)).await?;
    old_rival.wait_for_members(&wait_for_count(&mut history, 3).await?);
    old_rival.wait_for_members(&swapped);
    drop(old_rival);
    assert_eq!(wait_for_count(&mut history, 1).await?, swapped[1..]);
    assert_eq!(client.list("workers/new").await?.entries, []);
    Ok(())
}
