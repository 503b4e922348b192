//! Compares lists and followed prefixes with a plain map, through faults and restores.

use crate::common::keys::{client_of, client_with, restore, set_policy, with_conditions};
use crate::common::{
    Deadline, TestResult, WAIT_TIMEOUT, fault_voters, fixed_voter, run, s, scratch_dir, voters,
    wait_for,
};
use fastrand::Rng;
use quorate_client::{Bytes, Client, ClientOptions, Entry, KeyError, Write};
use quorate_testbed::{Network, SKIP_BOOTSTRAP_WAIT, Voters};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;

type Map = BTreeMap<Bytes, Bytes>;

fn map_of<'a>(entries: impl IntoIterator<Item = &'a Entry>) -> Map {
    let pair = |entry: &Entry| (entry.key.clone(), entry.value.clone());
    entries.into_iter().map(pair).collect()
}

/// Makes random writes below a few of 40 directories, so that a list can skip most of the log.
async fn write_randomly(client: &Client, random: &mut Rng, model: &mut Map) -> TestResult {
    for _ in 0..12 {
        let directory = random.u8(..40);
        let mut writes = Vec::new();
        for _ in 0..random.usize(1..300) {
            let key = Bytes::from(format!("app/{directory}/{}", random.u8(..200)));
            if random.u8(..4) == 0 {
                writes.push(Write::delete(&key));
                model.remove(&key);
            } else {
                let value = Bytes::from(format!("{:0200}", random.u64(..)));
                writes.push(Write::put(&key, &value));
                model.insert(key, value);
            }
        }
        client.write(&writes).await?;
    }
    Ok(())
}

/// Cuts the leader off and sends it overwrites, which it has to truncate. Then lets it lead again.
async fn truncate_leader(voters: &Voters, model: &Map) -> TestResult {
    let doomed = client_of(voters).await?;
    let old = voters.leader()?;
    let id = old.leader_id;
    voters.network().cut_off(id, voters.others(id));
    // The same values and the condition keep the model right, even if the write is stored.
    let mut writes: Vec<_> = model
        .iter()
        .step_by(3)
        .map(|(key, value)| Write::put(key, value))
        .collect();
    let end = quorate_client::Condition::End(old.high_watermark);
    writes[0] = writes[0].clone().only_if(end);
    let _ = timeout(Duration::from_millis(200), doomed.write(&writes)).await;
    drop(doomed);
    voters.leader_after(old.leader_epoch)?;
    voters.network().heal();
    voters.wait_until_caught_up(id)?;
    make_leader(voters, id);
    Ok(())
}

fn make_leader(voters: &Voters, id: i32) {
    wait_for("the transfer", || {
        run(voters.transfer(id), "", WAIT_TIMEOUT)
            .status
            .success()
            .then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn key_listing_stays_correct_across_compaction_truncation_and_restarts() -> TestResult {
    let mut voters = fault_voters(3)
        .network(Network::default())
        .setting("internal.metadata.log.segment.bytes=524288")
        .setting("metadata.log.max.record.bytes.between.snapshots=524288")
        .start()?;
    set_policy(
        &voters,
        &["cleanup.policy=compact", "delete.retention.ms=0"],
    )
    .expect_success();
    let client = client_of(&voters).await?;
    let mut random = Rng::with_seed(std::env::var("SEED").map_or(Ok(1), |seed| seed.parse())?);
    let mut model = Map::new();
    let mut followed = client.follow("app/");
    for round in 0..6 {
        write_randomly(&client, &mut random, &mut model).await?;
        if round % 3 == 1 {
            truncate_leader(&voters, &model).await?;
        } else if round % 3 == 2 {
            let id = random.i32(1..=3);
            voters.wait_for_log(id, &["made a snapshot"]);
            voters.kill(id)?;
            voters.restart(id)?;
            make_leader(&voters, id);
        }
        for directory in 0..40 {
            let prefix = format!(
                "app/{directory}{}",
                ["", "/", "/1", "/17"][random.usize(..4)]
            );
            let mut expected = model.clone();
            expected.retain(|key, _| key.starts_with(prefix.as_bytes()));
            let listed = map_of(&client.list(&prefix).await?.entries);
            assert!(listed == expected, "{prefix} differs in round {round}");
        }
        while map_of(followed.entries()) != model {
            timeout(WAIT_TIMEOUT, followed.next()).await??;
        }
    }
    Ok(())
}

#[tokio::test]
async fn prefix_subscription_survives_an_outage_and_reports_restored_keys() -> TestResult {
    let mut voter = with_conditions(fixed_voter().start()?);
    let writer = client_of(&voter).await?;
    let options = ClientOptions {
        deadline: s(3),
        ..ClientOptions::default()
    };
    let mut config = client_with(&voter, options).await?.follow("config/");
    assert_eq!(config.next().await?, []);
    writer
        .write(&["config/same", "config/back"].map(|key| Write::put(key, "old")))
        .await?;
    assert_eq!(config.next().await?.len(), 2);
    let dir = scratch_dir();
    let backup = dir.path().join("backup");
    let save = voter.client(&["snapshot", "save", &backup.to_string_lossy()]);
    run(save, "", WAIT_TIMEOUT).expect_success();
    writer
        .write(&["config/lost", "config/back"].map(|key| Write::put(key, "new")))
        .await?;
    assert_eq!(config.next().await?.len(), 2);

    voter.pause(1)?;
    assert!(timeout(s(5), config.next()).await.is_err());
    voter.resume(1)?;
    restore(&mut voter, &backup)?;
    let deadline = Deadline::after(WAIT_TIMEOUT);
    let changes = loop {
        deadline.check("the differences arrive");
        if let Ok(changes) = timeout(Duration::ZERO, config.next()).await {
            break changes?;
        }
    };
    let changes: Vec<_> = changes
        .into_iter()
        .map(|one| (one.key, one.value))
        .collect();
    let expected: [(Bytes, Option<Bytes>); 2] = [
        ("config/back".into(), Some("old".into())),
        ("config/lost".into(), None),
    ];
    assert_eq!(changes, expected);
    assert_eq!(
        map_of(config.entries()),
        map_of(&writer.list("").await?.entries)
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_do_not_write_to_a_different_cluster_that_reuses_the_addresses() -> TestResult {
    let mut voters = voters(3).start()?;
    let mut writers = Vec::new();
    for _ in 0..10 {
        let client = client_of(&voters).await?;
        writers.push(tokio::spawn(async move {
            loop {
                match client.put("old", "").await {
                    Err(error @ KeyError::Failed(_)) if !error.is_retriable() => return error,
                    _ => {}
                }
            }
        }));
    }
    let (key, value) = SKIP_BOOTSTRAP_WAIT;
    for id in 1..=3 {
        voters.kill(id)?;
        voters.set(id, &format!("{key}={value}"))?;
        std::fs::remove_dir_all(voters.data_dir(id))?;
    }
    voters.start_all()?;
    for writer in writers {
        let error = timeout(WAIT_TIMEOUT, writer).await??.to_string();
        assert!(error.contains("it belongs to cluster"), "{error}");
    }
    assert_eq!(client_of(&voters).await?.get("old").await?.entry, None);
    Ok(())
}
