//! Tests the switch to expiry, and fleets of workers, together with release 0.7.0.

use super::{SEVENTH, release, switch};
use crate::common::keys::{client_of, offset_of, restore, with_conditions};
use crate::common::{
    FailureDetection, QUORATE, RawClient, TestResult, WAIT_TIMEOUT, assert_refused, fixed_voter,
    quorate, run, s, voter, voters, wait_for,
};
use crate::quorum::client_members::{record_members, wait_for_count};
use crate::quorum::client_services::until;
use crate::quorum::expiry::{
    TTL, assert_ttls_are_refused, batch_with_header, outlast_short_ttls, switch_expiry_on,
};
use crate::quorum::transfer::ensure_leader;
use quorate_client::{Member, Offset, Renewal, Write};
use quorate_testbed::{Process, Voters};
use std::io::{BufRead, BufReader, Write as _};
use std::path::Path;
use std::process::{Command, Stdio};
use tokio::time::{sleep, timeout};

/// A running `member_program.rs` of release 0.7.0. Dropping this value kills it.
struct OldWorker(Process);

impl OldWorker {
    fn start(voters: &Voters, id: &str) -> TestResult<Self> {
        let mut command = Command::new(format!("{}-member", release(SEVENTH).display()));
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
async fn switch_waits_for_all_voters_and_ignores_earlier_headers() -> TestResult {
    let old = voters(3).program(release(SEVENTH));
    let mut voters = old.failure_detection(FailureDetection::Fixed).start()?;
    assert_ttls_are_refused(&voters).await?;
    let stored = wait_for("an append", || {
        let address = voters.address(voters.try_leader()?.leader_id);
        let batch = batch_with_header(Some("early"), "quorate.ttl.ms", "100");
        let produced = RawClient::connect(&address).ok()?.produce(&batch).ok()?;
        (produced.error == 0).then_some(Offset(produced.offset))
    });
    for id in [1, 2] {
        switch(&mut voters, id, Path::new(QUORATE))?;
    }
    ensure_leader(&voters, 1);
    let server = format!("--bootstrap-server={}", voters.bootstrap());
    let arguments = ["quorum", "policy", "--set", "expiry=on", &server];
    assert_refused(&quorate(&arguments, "", WAIT_TIMEOUT), &[": 3."]);
    switch(&mut voters, 3, Path::new(QUORATE))?;
    assert_ttls_are_refused(&voters).await?;

    switch_expiry_on(&voters);
    let client = client_of(&voters).await?;
    // A node that restarts builds its index from the whole log.
    voters.stop(2)?;
    voters.restart(2)?;
    for leader in [1, 2] {
        ensure_leader(&voters, leader);
        outlast_short_ttls(&client).await?;
        assert_eq!(offset_of(&client, "early").await?, Some(stored));
    }
    assert_eq!(client.renew(&[("early", stored)]).await?, [Renewal::NoTtl]);

    voters.stop(3)?;
    voters.set_node_binary(3, &release(SEVENTH));
    voters.start(3)?;
    assert_eq!(voters.wait_for_end(3)?.code(), Some(1));
    voters.wait_for_log(3, &["version 4"]);
    Ok(())
}

#[tokio::test]
async fn new_quorum_with_an_older_founder_has_conditions_but_no_expiry() -> TestResult {
    let old = release(SEVENTH);
    let start = move |config: &Path| {
        let mut command = Command::new(&old);
        command.args(["start", "--config"]).arg(config);
        command
    };
    let voters = voters(3).other_program(3, start).start()?;
    voters.wait_until_caught_up(3)?;
    assert_ttls_are_refused(&voters).await?;
    voters.wait_until_caught_up(3)?;
    Ok(())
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

    // The older follower sees a key expire, and the newer one buries the older worker.
    let dead = [("lock", ""), ("heartbeat", "6000 id expiring")];
    let put = |(key, value)| Write::put(format!("workers/x/{key}"), value).with_ttl(TTL);
    client.write(&dead.map(put)).await?;
    old_rival.wait_for_members(&wait_for_count(&mut history, 3).await?);
    old_rival.wait_for_members(&swapped);
    drop(old_rival);
    assert_eq!(wait_for_count(&mut history, 1).await?, swapped[1..]);
    assert_eq!(client.list("workers/new").await?.entries, []);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn fleet_returns_to_heartbeats_if_an_older_backup_has_lost_the_switch() -> TestResult {
    let voter = fixed_voter().failure_detection(FailureDetection::Fixed);
    let mut voter = with_conditions(voter.start()?);
    switch_expiry_on(&voter);
    let client = client_of(&voter).await?;
    let _registration = client.register("workers/", "live", "", TTL).await?;
    let dead = [("lock", ""), ("heartbeat", "6000 id expiring")];
    let put = |(key, value)| Write::put(format!("workers/x/{key}"), value).with_ttl(s(600));
    client.write(&dead.map(put)).await?;
    let mut history = record_members(&client);
    wait_for_count(&mut history, 2).await?;
    let backup = voter.directory().join("backup");
    let mut save = Command::new(release(SEVENTH));
    save.args(["snapshot", "save", "--bootstrap-server", &voter.bootstrap()]);
    save.arg(&backup);
    run(save, "", WAIT_TIMEOUT).expect_success();

    restore(&mut voter, &backup)?;
    assert_eq!(wait_for_count(&mut history, 1).await?[0].id, "live");
    let mut heartbeats = client.watch("workers/live/heartbeat", None).await?;
    let changes = timeout(WAIT_TIMEOUT, heartbeats.next()).await??;
    assert!(changes[0].value.is_some());
    Ok(())
}
