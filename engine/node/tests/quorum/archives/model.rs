//! Archives a quorum under load and faults, and compares random moments with a model.

use super::{Archive, Keys};
use crate::common::keys::{client_with, set_policy};
use crate::common::{TestResult, fault_voters, pause, s, wait_for};
use crate::quorum::restoring::{SMALL, log_start};
use fastrand::Rng;
use quorate_archive::{Catalog, format_time};
use quorate_client::{Client, ClientOptions, Write};
use quorate_testbed::{Minio, Process, Quirk, QuirkyStore, S3Endpoint, SeaweedFs};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

/// The first offset of an atomic write, with its keys and their new values.
type Written = (i64, Vec<(String, Option<String>)>);

#[derive(Default)]
struct Load {
    write_count: AtomicUsize,
    is_over: AtomicBool,
}

impl Load {
    async fn run(self: Arc<Self>, client: Client, mut rng: Rng) -> Vec<Written> {
        let mut history = Vec::new();
        while !self.is_over.load(SeqCst) {
            let mut changes = Vec::new();
            for _ in 0..rng.usize(1..5) {
                let value = (rng.u8(..4) > 0).then(|| format!("{:0100}", rng.u64(..)));
                changes.push((format!("key/{}", rng.u8(..100)), value));
            }
            let writes = changes.iter().map(|(key, value)| match value {
                Some(value) => Write::put(key, value),
                None => Write::delete(key),
            });
            let offset = client.write(&Vec::from_iter(writes)).await;
            history.push((offset.expect("a result").0, changes));
            self.write_count.fetch_add(1, SeqCst);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        history
    }

    fn wait_for_writes(&self) {
        let wanted = self.write_count.load(SeqCst) + 10;
        wait_for("more writes", || {
            (self.write_count.load(SeqCst) >= wanted).then_some(())
        });
    }
}

/// Returns the keys after all writes that end by `end`.
fn model_before(history: &[Written], end: i64) -> Keys {
    let mut keys = Keys::new();
    let is_included = |(first, changes): &&Written| first + changes.len() as i64 <= end;
    for (first, changes) in history.iter().take_while(is_included) {
        for (offset, (key, value)) in (*first..).zip(changes) {
            match value {
                Some(value) => keys.insert(key.clone(), (offset, value.clone())),
                None => keys.remove(key),
            };
        }
    }
    keys
}

#[tokio::test(flavor = "multi_thread")]
async fn random_moments_equal_the_model_after_failovers_compaction_and_killed_runs() -> TestResult {
    compare_with_model(None).await
}

#[tokio::test(flavor = "multi_thread")]
async fn random_moments_of_a_bucket_equal_the_model() -> TestResult {
    compare_with_model(Some(&*Minio::start()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn random_moments_of_a_versioned_bucket_equal_the_model() -> TestResult {
    compare_with_model(Some(&*Minio::start_versioned()?)).await
}

#[tokio::test(flavor = "multi_thread")]
async fn random_moments_in_seaweedfs_equal_the_model() -> TestResult {
    compare_with_model(Some(&*SeaweedFs::start()?)).await
}

/// The tests of `quorate-archive` play each quirk on its own.
#[tokio::test(flavor = "multi_thread")]
async fn random_moments_of_a_store_with_all_quirks_equal_the_model() -> TestResult {
    let minio = Minio::start()?;
    compare_with_model(Some(&*QuirkyStore::start(&minio, &Quirk::ALL, seed()?)?)).await
}

fn seed() -> TestResult<u64> {
    Ok(std::env::var("SEED").map_or(Ok(1), |seed| seed.parse())?)
}

async fn compare_with_model(store: Option<&S3Endpoint>) -> TestResult {
    let mut rng = Rng::with_seed(seed()?);
    let mut voters = fault_voters(3).setting(SMALL).start()?;
    let options = ClientOptions {
        deadline: s(600),
        ..ClientOptions::default()
    };
    let load = Arc::<Load>::default();
    let client = client_with(&voters, options).await?;
    let writer = tokio::spawn(Arc::clone(&load).run(client, rng.fork()));
    let archive = store.map_or_else(Archive::new, |store| Archive::in_bucket(store, "model"));
    for round in 0..40 {
        if round == 15 {
            set_policy(&voters, &["cleanup.policy=compact"]).expect_success();
        }
        load.wait_for_writes();
        let mut command = voters.client(&["archive", "update", &archive.dir]);
        command.envs(archive.environment.clone());
        let rival = Process::spawn(command.stdout(Stdio::null()).stderr(Stdio::null()))?;
        // A run takes longer with a bucket.
        for _ in 0..if store.is_some() { 4 } else { 1 } {
            pause(Duration::from_millis(rng.u64(..50)));
        }
        let killed = (round % 8 == 7).then(|| voters.leader()).transpose()?;
        if let Some(leader) = &killed {
            voters.kill(leader.leader_id)?;
        }
        // Dropping the other run kills it. Otherwise both compete for the lock.
        let rival = rng.bool().then_some(rival);
        let updated = archive.update(&voters, &[]);
        assert!(
            super::has_newest_state(&updated) || updated.stderr.contains("another run"),
            "{updated:?}"
        );
        assert!(!updated.stdout.contains("rolled back"), "{updated:?}");
        drop(rival);
        if let Some(leader) = killed {
            voters.restart(leader.leader_id)?;
        }
        if round > 15 && round % 12 == 0 {
            // Each voter compacts records that the archive lacks, and loses them from its memory.
            let last = archive.restored(&[]).0;
            for id in 1..=3 {
                wait_for("a compaction", || {
                    (log_start(&voters, id)? > last).then_some(())
                });
                voters.kill(id)?;
                voters.restart(id)?;
                load.wait_for_writes();
            }
        }
    }
    load.is_over.store(true, SeqCst);
    let history = writer.await?;
    let updated = archive.update(&voters, &[]);
    assert!(super::has_newest_state(&updated), "{updated:?}");
    assert!(archive.chains().len() >= 3);

    let variables = archive.environment.clone();
    let place = quorate_archive::Archive::with_variables(Path::new(&archive.dir), variables)?;
    let catalog = Catalog::read_from(place, None, false)?;
    let runs = Vec::from_iter(catalog.chains.iter().flat_map(|chain| &chain.runs));
    for _ in 0..40 {
        let run = runs[rng.usize(..runs.len())];
        let offset = rng.i64(run.start_offset..=run.end_offset);
        let (end, keys) = archive.restored(&[&format!("--before-offset={offset}")]);
        assert!(
            end <= offset && keys == model_before(&history, offset),
            "offset {offset}"
        );
        let (end, keys) = archive.restored(&["--time", &format_time(run.ended_ms)]);
        assert!(
            end == run.end_offset && keys == model_before(&history, end),
            "{run:?}"
        );
    }
    assert!(archive.restored(&[]).1 == model_before(&history, i64::MAX));
    let gap = runs
        .windows(2)
        .find(|pair| pair[0].end_offset + 1 < pair[1].start_offset);
    let lost = format!("--before-offset={}", gap.expect("a gap")[0].end_offset + 1);
    assert!(archive.restore(&[&lost]).stderr.contains("cannot restore"));
    Ok(())
}
