//! Tests pruning in replicas, full buckets and versioned ones, and among other programs' objects.

use crate::{Place, Run, TestResult, directory_of, only};
use quorate_archive::Manifest;
use quorate_testbed::{Fate, Minio, SeaweedFs};

/// Adds two chains of three runs. A period of up to an hour needs only the second.
fn two_chains(place: Place<'_>) -> TestResult<Vec<Manifest>> {
    let run = |index: i64| match index % 3 {
        0 => Run::base(1 + index * 30),
        _ => Run::piece(1 + index * 30),
    };
    Ok((0..6)
        .map(|index| place.add(run(index)))
        .collect::<Result<_, _>>()?)
}

#[test]
fn old_marker_in_a_replica_hides_and_deletes_nothing() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "replica");
    let mut runs = two_chains(place)?;
    place.request("PUT", &format!(".pruned-{}", directory_of(&runs[0])), "");
    assert!(place.prune(10_000)?.is_empty());
    runs.push(place.add(Run::piece(160).keeping(10_000))?);
    place.assert_has(&runs);
    assert_eq!(place.prune(60)?, [directory_of(&runs[0])]);
    assert_eq!(place.objects().len(), 2 + runs[3..].len());
    Ok(())
}

#[test]
fn chain_without_a_base_goes_early_only_if_release_0_8_0_has_begun_to_prune_it() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "begun");
    let runs = two_chains(place)?;
    place.request("DELETE", &runs[0].path(), "");
    assert!(place.prune(10_000)?.is_empty());
    place.request("PUT", &format!(".pruned-{}", directory_of(&runs[0])), "");
    assert_eq!(place.prune(10_000)?, [directory_of(&runs[0])]);
    place.assert_has(&runs[3..]);
    assert_eq!(place.objects().len(), 2 + 3);
    Ok(())
}

#[test]
fn interrupted_prune_leaves_a_restorable_chain_and_is_finished_later() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "interrupted");
    let mut runs = two_chains(place)?;
    let mut deletions = [Fate::Forward, Fate::DENIED].into_iter();
    let fate = |head: &str| match head.starts_with("post") {
        true => deletions.next().expect("two deletions"),
        false => Fate::Forward,
    };
    let failed = place.through(fate, |place| place.add(Run::piece(160).keeping(60)));
    assert!(failed.unwrap_err().to_string().contains("cannot delete"));
    let (restorable, faults) = place.verify()?;
    assert_eq!(
        (&restorable[0], restorable.len(), faults.len()),
        (&runs[0].path(), 5, 0)
    );

    // The same state is a loss if the archiver is to keep that chain.
    runs.push(place.add(Run::piece(161).keeping(10_000))?);
    assert!(place.verify()?.1[0].contains(&runs[2].path()));
    assert_eq!(place.prune(60)?, [directory_of(&runs[0])]);
    assert!(place.verify()?.1.is_empty());
    Ok(())
}

#[test]
fn old_commit_in_a_copy_does_not_bring_a_pruned_piece_back() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "copy");
    let mut runs = two_chains(place)?;
    place.prune(60)?;
    let commit = format!("{{\"id\":\"old\",\"name\":\"{}\"}}\npiece", runs[2].path());
    place.request("PUT", ".commit", &commit);
    runs.push(place.add(Run::piece(160))?);
    place.assert_has(&runs[3..]);
    Ok(())
}

#[test]
fn full_bucket_says_so_and_can_be_pruned() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "full");
    let runs = two_chains(place)?;
    let full = Fate::Respond(400, "<Code>XMinioAdminBucketQuotaExceeded</Code>");
    let (updated, pruned) = place.through(only("put /", full), |place| {
        (place.add(Run::piece(160)), place.prune(60))
    });
    assert!(updated.unwrap_err().to_string().contains("archive prune"));
    assert_eq!(pruned?, [directory_of(&runs[0])]);
    place.assert_has(&runs[3..]);
    Ok(())
}

#[test]
fn chains_that_are_gone_but_still_listed_cause_no_growing_cost() -> TestResult {
    let (minio, mut counts) = (Minio::start_versioned()?, Vec::new());
    let place = Place(&minio, "versioned");
    for round in 0..8 {
        let minute = 1 + round * 100;
        let base = place.add(Run::base(minute).with_size(100_000))?;
        // Some tools represent a directory by an object, which outlasts its files.
        place.request("PUT", &format!("{}/", directory_of(&base)), "");
        place.add(Run::piece(minute + 35))?;
        place.add(Run::piece(minute + 70))?;
        assert_eq!(place.prune(60)?.len(), usize::from(round > 0));
        let mut heads = Vec::new();
        let record = |head: &str| {
            heads.push(head.to_owned());
            Fate::Forward
        };
        assert!(place.through(record, |place| place.prune(60))?.is_empty());
        assert!(!heads.iter().any(|head| head.contains("range: bytes=0-")));
        counts.push(heads.len());
    }
    assert_eq!(counts[2], counts[7], "{counts:?}");
    Ok(())
}

#[test]
fn objects_of_other_programs_are_neither_read_nor_deleted() -> TestResult {
    let (minio, seaweed) = (Minio::start()?, SeaweedFs::start()?);
    for place in [Place(&minio, "shared"), Place(&seaweed, "shared")] {
        let mut runs = two_chains(place)?;
        let (old, new) = (directory_of(&runs[0]), directory_of(&runs[3]));
        let foreign = [
            ".pruned-photos".to_owned(),
            ".staging/photo".to_owned(),
            "2027-report".to_owned(),
            "photos/one".to_owned(),
            format!("{old}/00000/notes"),
            format!("{new}.txt"),
            format!("{new}/00000/00000002-5-6-copy.piece"),
        ];
        // The library cannot represent the last two keys.
        let odd = ["line%0Abreak", "tab%09/one"];
        for name in foreign.iter().map(String::as_str).chain(odd) {
            place.request("PUT", name, "foreign");
        }
        let leftover = format!(".staging/{:032}", 1);
        place.request("PUT", &leftover, "the upload of a killed run");
        for (minute, expected) in [(160, vec![old]), (161, vec![])] {
            let (added, pruned) = place.update(Run::piece(minute).keeping(60))?;
            assert_eq!((added.chain, pruned), (2, expected));
            runs.push(added);
        }
        place.assert_has(&runs[3..]);
        let objects = place.objects();
        assert!(!objects.contains(&leftover));
        assert!(
            foreign.iter().all(|name| objects.contains(name)),
            "{objects:?}"
        );
    }
    Ok(())
}
