//! Tests when a followed prefix or a list continues, and when it must start again.

use super::archives::copy_tree;
use super::last_release::last_release;
use super::make_leader;
use super::restoring::SMALL;
use crate::common::keys::{client_of, set_policy};
use crate::common::reads::{Reads, SeenFetch};
use crate::common::{
    Deadline, TestResult, WAIT_TIMEOUT, fault_voters, scrape, scratch_dir, voter, voters, wait_for,
};
use quorate_client::{Bytes, Client, Entry, FollowedKeys, Offset, OffsetSpec, Write};
use quorate_testbed::Voters;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{sleep, timeout};

type Values = BTreeMap<Bytes, Bytes>;

/// Writes keys below `app/`, and remembers each state that they have had.
struct Model {
    client: Client,
    /// The state after each write, by the offset at which that write ends.
    states: BTreeMap<Offset, Values>,
}

impl Model {
    async fn new(voters: &Voters) -> TestResult<Self> {
        set_policy(voters, &["cleanup.policy=compact"]).expect_success();
        Ok(Self {
            client: client_of(voters).await?,
            states: [(Offset(0), Values::new())].into(),
        })
    }

    /// Atomically sets the keys with these numbers to `value`, or deletes them.
    async fn write(
        &mut self,
        numbers: impl IntoIterator<Item = usize>,
        value: Option<&[u8]>,
    ) -> TestResult {
        let mut state = self.states.values().next_back().expect("a state").clone();
        let mut writes = Vec::new();
        for key in numbers.into_iter().map(|number| format!("app/{number}")) {
            writes.push(value.map_or(Write::delete(&key), |value| Write::put(&key, value)));
            match value {
                Some(value) => state.insert(key.into(), Bytes::copy_from_slice(value)),
                None => state.remove(key.as_bytes()),
            };
        }
        let first = self.client.write(&writes).await?;
        self.states.insert(first + writes.len() as i64, state);
        Ok(())
    }

    /// Writes 100 values of 50 kB, so that a list needs several responses.
    async fn fill(&mut self) -> TestResult {
        for number in 0..100 {
            self.write([number], Some(&vec![0; 50_000])).await?;
        }
        Ok(())
    }

    fn end(&self) -> Offset {
        *self.states.keys().next_back().expect("a state")
    }

    #[track_caller]
    fn assert_state<'a>(&self, entries: impl IntoIterator<Item = &'a Entry>, at: Offset) {
        let pairs = entries.into_iter().map(|one| (&one.key, &one.value));
        let (_, expected) = self.states.range(..=at).next_back().expect("a state");
        assert!(pairs.eq(expected), "the log had another state at {at}");
    }

    /// Advances `copy` to the last write, and checks each state on the way.
    async fn catch_up(&self, copy: &mut FollowedKeys) -> TestResult {
        while copy.position() < self.end() {
            timeout(WAIT_TIMEOUT, copy.next()).await??;
            self.assert_state(copy.entries(), copy.position());
        }
        Ok(())
    }

    /// Writes other keys until the leader serves all writes so far from its snapshot.
    async fn compact(&self) -> TestResult {
        let mut client = self.client.clone();
        let end = client.put("filler", "").await?;
        let deadline = Deadline::after(WAIT_TIMEOUT);
        while client.list_offsets(OffsetSpec::FirstSegment).await? <= end {
            deadline.check("a compaction");
            client.put("filler", vec![0; 100_000]).await?;
            sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }
}

async fn reader(voters: &Voters, uses_replicas: bool) -> TestResult<Client> {
    let mut builder = Reads::client(voters);
    if uses_replicas {
        builder = builder.read_from_replicas(None);
    }
    Ok(builder.connect().await?)
}

fn has_listed(reads: &Reads) -> bool {
    reads.take().iter().any(|fetch| fetch.is_list)
}

async fn check_lag_at_compactions(uses_replicas: bool) -> TestResult {
    let (mut voters, reads) = Reads::start(fault_voters(3).setting(SMALL))?;
    let mut model = Model::new(&voters).await?;
    model.fill().await?;
    let mut copy = reader(&voters, uses_replicas).await?.follow("app/");
    model.catch_up(&mut copy).await?;
    assert!(has_listed(&reads));

    // Compaction keeps only a part of each of these writes, which need several responses.
    for number in 0..40 {
        (model.write([number, number + 1], Some(&vec![1; 50_000]))).await?;
    }
    model.write([0, 99], None).await?;
    model.compact().await?;
    reads.let_pass(Some(1));
    // A replica compacts at its own time, and so may still serve some of the writes whole.
    let end = model.end();
    let task = tokio::spawn(async move {
        let mut states = Vec::new();
        while copy.position() < end {
            let changes = copy.next().await.expect("no refusal");
            assert!(changes.is_sorted_by_key(|change| change.offset));
            states.push((Vec::from_iter(copy.entries().cloned()), copy.position()));
        }
        (states, copy)
    });
    let held = reads.wait_until_held();
    // The rest comes from another node and a newer snapshot, in which the first part is outdated.
    model.write([1, 39, 40], Some(b"newest")).await?;
    model.write([2, 38], None).await?;
    model.compact().await?;
    voters.kill(held.node)?;
    reads.let_pass(None);
    let (states, mut copy) = timeout(WAIT_TIMEOUT, task).await??;
    for (entries, position) in &states {
        model.assert_state(entries, *position);
    }
    model.catch_up(&mut copy).await?;
    let fetches = reads.take();
    assert!(fetches.iter().all(|fetch| !fetch.is_list));
    let bytes: usize = fetches.iter().map(|fetch| fetch.record_bytes).sum();
    assert!(bytes < 4_500_000, "{bytes} bytes");

    voters.restart(held.node)?;
    make_leader(&voters, held.node);
    model.write([7], Some(b"after the restart")).await?;
    model.catch_up(&mut copy).await?;
    assert!(!has_listed(&reads));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_behind_compactions_gets_only_differences_although_the_leader_dies() -> TestResult {
    check_lag_at_compactions(false).await
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_behind_compactions_gets_only_differences_although_its_replica_dies() -> TestResult {
    check_lag_at_compactions(true).await
}

/// Changes keys and kills the serving node in the middle of a list. Returns how often the list has
/// begun.
async fn interrupt_list(mut voters: Voters, reads: &Reads, replicas: bool) -> TestResult<usize> {
    let mut model = Model::new(&voters).await?;
    // Without a snapshot, only the skipped values make the list read on.
    if !replicas {
        set_policy(&voters, &["cleanup.policy=keep"]).expect_success();
    }
    model.fill().await?;
    let client = reader(&voters, replicas).await?;
    reads.let_pass(Some(1));
    let task = tokio::spawn(async move { client.list("app/").await });
    let held = reads.wait_until_held();
    // This record keeps the list from reading the next writes together with its last values.
    model.client.put("filler", vec![0; 2 << 20]).await?;
    // The list has the first key of each pair already, and will skip the second one.
    model.write([0, 98], Some(b"new")).await?;
    model.write([1, 99], None).await?;
    voters.kill(held.node)?;
    if replicas {
        model.compact().await?;
    }
    reads.let_pass(None);
    let listing = timeout(WAIT_TIMEOUT, task).await???;
    model.assert_state(&listing.entries, listing.end);
    let mut fetches = reads.take();
    fetches.retain(|one| one.is_list && one.record_bytes > 0);
    assert!(fetches.iter().any(|one| one.node != held.node));
    Ok(fetches.iter().filter(|one| one.from < held.from).count())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_continues_at_another_node_if_its_node_dies() -> TestResult {
    for uses_replicas in [false, true] {
        let (voters, reads) = Reads::start(fault_voters(3).setting(SMALL))?;
        assert_eq!(interrupt_list(voters, &reads, uses_replicas).await?, 1);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_continues_if_a_node_of_the_last_release_dies() -> TestResult {
    let voters = fault_voters(3).program(last_release());
    let (voters, reads) = Reads::start(voters.setting(SMALL))?;
    assert_eq!(interrupt_list(voters, &reads, true).await?, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn list_waits_for_the_commit_of_a_large_write_that_has_hidden_values() -> TestResult {
    let (voters, reads) = Reads::start(voters(3))?;
    let mut model = Model::new(&voters).await?;
    model.fill().await?;
    let client = reader(&voters, false).await?;
    reads.let_pass(Some(1));
    let list = tokio::spawn(async move { client.list("app/").await });
    let leader = reads.wait_until_held().node;
    let followers = voters.others(leader);
    followers.iter().try_for_each(|id| voters.pause(*id))?;
    // The index cannot undo so many changes, and so hides the old values before the commit.
    let write = tokio::spawn(async move { (model.write(50..40_000, Some(b"")).await, model) });
    wait_for("the leader indexes the write", || {
        (scrape(&voters.admin_address(leader))["quorate_keys"] >= 40_000.0).then_some(())
    });
    reads.take();
    reads.let_pass(None);
    wait_for("the list skips those values", || {
        let has_skipped = |one: &SeenFetch| one.record_bytes < 1_000_000;
        reads.take().iter().any(has_skipped).then_some(())
    });
    followers.iter().try_for_each(|id| voters.resume(*id))?;
    let (listing, (_, model)) = (list.await??, write.await?);
    model.assert_state(&listing.entries, listing.end);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_is_listed_again_if_a_tombstone_has_expired() -> TestResult {
    let (voter, reads) = Reads::start(voter().setting(SMALL))?;
    let mut model = Model::new(&voter).await?;
    set_policy(&voter, &["delete.retention.ms=0"]).expect_success();
    model.write(0..2, Some(b"old")).await?;
    let mut copy = reader(&voter, false).await?.follow("app/");
    model.catch_up(&mut copy).await?;
    model.write([0], None).await?;
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let from = Some(copy.position());
    while (model
        .client
        .watch("app/", from)
        .await?
        .allow_skips()
        .next()
        .await)
        .is_ok()
    {
        deadline.check("the tombstone expires");
        model.compact().await?;
    }
    reads.take();
    model.catch_up(&mut copy).await?;
    assert!(has_listed(&reads));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_survives_a_restart_but_is_listed_again_after_a_rollback() -> TestResult {
    let (mut voter, reads) = Reads::start(voter().setting(SMALL))?;
    let mut model = Model::new(&voter).await?;
    model.write(0..2, Some(b"old")).await?;
    let client = reader(&voter, false).await?;
    let mut copy = client.follow("app/");
    model.catch_up(&mut copy).await?;
    for is_compacted in [false, true] {
        let volume = scratch_dir();
        voter.stop(1)?;
        copy_tree(&voter.data_dir(1), volume.path())?;
        voter.restart(1)?;
        reads.take();
        let kept_states = model.states.clone();
        let mut watch = client.watch("app/", None).await?;
        let mut records = client.records(quorate_client::Start::Latest).await?;
        model.write([0], Some(b"rolled back")).await?;
        records.next().await.expect("an open stream")?;
        model.catch_up(&mut copy).await?;
        watch.next().await?;
        assert!(!has_listed(&reads));

        // The voter uses the same epoch again, and its log grows beyond the copy's position.
        voter.stop(1)?;
        std::fs::remove_dir_all(voter.data_dir(1))?;
        copy_tree(volume.path(), &voter.data_dir(1))?;
        voter.restart(1)?;
        (model.states, model.client) = (kept_states, client_of(&voter).await?);
        model.write(10..20, Some(&[is_compacted.into()])).await?;
        if is_compacted {
            // After this restart, nothing tells the two uses of that epoch apart.
            model.compact().await?;
            voter.stop(1)?;
            voter.restart(1)?;
        } else {
            assert!(watch.next().await.is_err());
            let ended = records.next().await.expect("an open stream").unwrap_err();
            assert!(ended.to_string().contains("rollback"), "{ended}");
        }
        model.catch_up(&mut copy).await?;
        assert!(has_listed(&reads));
    }
    Ok(())
}
