//! Tests that `.commit` reveals the loss of the newest files, and raises no false alarm.

use crate::{LARGE, Place, Run, TestResult, only};
use quorate_archive::{Catalog, Moment};
use quorate_testbed::{Fate, Minio};

#[test]
fn loss_of_the_newest_files_is_named_and_refuses_the_newest_moment() -> TestResult {
    let minio = Minio::start()?;
    for (prefix, last_size, lost_count) in [("small", 10, 2), ("large", LARGE, 1), ("all", 10, 3)] {
        let place = Place(&minio, prefix);
        let last = Run::piece(3).with_size(last_size);
        let runs = [
            place.add(Run::base(1))?,
            place.add(Run::piece(2))?,
            place.add(last)?,
        ];
        let lost = &runs[3 - lost_count..];
        for run in lost {
            place.request("DELETE", &run.path(), "");
        }
        let (restorable, faults) = place.verify()?;
        assert_eq!(restorable.len(), 3 - lost_count, "{prefix}");
        assert!(faults[0].ends_with(&format!("{} is missing", lost[0].path())));
        let catalog = Catalog::read_from(place.open_with(&[])?, None, false)?;
        let refusal = catalog.plan(Moment::Newest, None).unwrap_err();
        assert!(refusal.to_string().contains("is missing"), "{refusal}");
        let next = place.add(Run::piece(4))?;
        assert_eq!((next.chain, next.upkeep.damage_ms), (2, next.ended_ms));
    }
    Ok(())
}

#[test]
fn file_of_a_run_that_ended_after_its_commit_is_restorable_and_no_fault() -> TestResult {
    let minio = Minio::start()?;
    for (prefix, size) in [("small", 100_000), ("large", LARGE)] {
        let place = Place(&minio, prefix);
        place.add(Run::base(1))?;
        let failed = place.through(only("-1-2.piece", Fate::DENIED), |place| {
            place.add(Run::piece(2).with_size(size))
        });
        assert!(failed.is_err());
        let (restorable, faults) = place.verify()?;
        assert_eq!((restorable.len(), faults.len()), (2, 0), "{faults:?}");
        assert!(!place.objects().contains(&restorable[1]));
        assert_eq!(place.add(Run::piece(3))?.run, 2);
        assert!(place.objects().contains(&restorable[1]));
    }
    Ok(())
}

#[test]
fn commit_that_is_outdated_damaged_or_unreadable_stops_no_restore() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "stale");
    let old = place.add(Run::base(1))?;
    let runs = [place.add(Run::base(2))?, place.add(Run::piece(50))?];
    assert_eq!(place.prune(10)?.len(), 1);
    place.through(only(".commit", Fate::DENIED), |place| {
        place.assert_has(&runs)
    });
    let outdated = format!("{{\"id\":\"1\",\"name\":\"{}\"}}\n", old.path());
    for commit in [outdated.as_str(), "damaged", ""] {
        place.request("PUT", ".commit", commit);
        place.assert_has(&runs);
    }
    Ok(())
}
