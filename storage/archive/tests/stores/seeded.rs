//! Compares random runs with a model, in each store and with each quirk.

use crate::{LARGE, Place, Run, TestResult, directory_of};
use fastrand::Rng;
use quorate_archive::Manifest;
use quorate_testbed::{Minio, Quirk, QuirkyStore, S3Endpoint, SeaweedFs};

const KEEP_MINUTES: i64 = 100;

fn seed() -> TestResult<u64> {
    Ok(std::env::var("SEED").map_or(Ok(1), |seed| seed.parse())?)
}

/// Runs the archiver through `endpoint`, and looks at the result in `store`.
fn compare_with_model(store: &S3Endpoint, endpoint: &S3Endpoint, prefix: &str) -> TestResult {
    let (place, direct) = (Place(endpoint, prefix), Place(store, prefix));
    let (mut rng, mut runs) = (Rng::with_seed(seed()?), Vec::<Manifest>::new());
    let (mut minute, large_round) = (1, rng.usize(6..9));
    for round in 0..10 {
        let size = [0, 100, 70_000, 1_500_000][rng.usize(..4)];
        let run = Run {
            minute,
            size: if round == large_round { LARGE } else { size },
            is_base: round == 2 || rng.u8(..4) == 0,
            ..Run::default()
        };
        let (added, pruned) = place.update(run.keeping(KEEP_MINUTES.cast_unsigned()))?;
        let kept_from_ms = runs.last().map_or(0, |last| last.ended_ms) - KEEP_MINUTES * 60_000;
        let first_kept =
            (runs.iter()).rposition(|run| run.run == 0 && run.ended_ms <= kept_from_ms);
        let expired = runs.drain(..first_kept.unwrap_or(0));
        let mut expired = Vec::from_iter(expired.map(|run| directory_of(&run)));
        expired.dedup();
        assert_eq!(pruned, expired, "{prefix}, round {round}");
        assert_eq!(added.run == 0, run.is_base || round == 0, "{prefix}");
        runs.push(added);
        minute += rng.i64(20..50);
    }
    assert!(runs[0].chain > 1);
    place.assert_has(&runs);
    let mut objects = direct.objects();
    objects.retain(|name| name != ".commit" && name != ".probe");
    assert_eq!(objects, Vec::from_iter(runs.iter().map(Manifest::path)));
    Ok(())
}

/// Tests `store` directly, and then with all quirks at once.
fn compare_in_store(store: &S3Endpoint) -> TestResult {
    compare_with_model(store, store, "direct")?;
    let proxy = QuirkyStore::start(store, &Quirk::ALL, seed()?)?;
    compare_with_model(store, &proxy, "quirks")
}

fn compare_with_each_quirk(other: Option<Quirk>) -> TestResult {
    let minio = Minio::start()?;
    for quirk in Quirk::ALL.into_iter().filter(|quirk| Some(*quirk) != other) {
        let quirks = Vec::from_iter(other.into_iter().chain([quirk]));
        let proxy = QuirkyStore::start(&minio, &quirks, seed()?)?;
        compare_with_model(&minio, &proxy, &format!("{quirk:?}"))?;
    }
    Ok(())
}

#[test]
fn runs_in_minio_equal_the_model() -> TestResult {
    compare_in_store(&*Minio::start()?)
}

#[test]
fn runs_in_a_versioned_bucket_equal_the_model() -> TestResult {
    compare_in_store(&*Minio::start_versioned()?)
}

#[test]
fn runs_in_seaweedfs_equal_the_model() -> TestResult {
    compare_in_store(&*SeaweedFs::start()?)
}

#[test]
fn runs_with_each_quirk_equal_the_model() -> TestResult {
    compare_with_each_quirk(None)
}

#[test]
fn runs_with_each_quirk_and_lost_responses_equal_the_model() -> TestResult {
    compare_with_each_quirk(Some(Quirk::LostResponses))
}
