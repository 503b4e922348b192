//! Tests that an unfit store fails its first run, and that no run reports a file that is not there.

use crate::{LARGE, Place, Run, TestResult, only, update};
use quorate_testbed::{Fate, Minio};
use std::time::Duration;

const NOT_IMPLEMENTED: Fate = Fate::Respond(501, "<Error><Code>NotImplemented</Code></Error>");

fn refusal(place: Place<'_>, fate: impl FnMut(&str) -> Fate, run: Run) -> String {
    let result = place.through(fate, |place| place.add(run));
    result.expect_err("a refusal").to_string()
}

#[test]
fn store_that_lacks_what_later_runs_need_fails_the_first_run() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "unfit");
    let always_false = Fate::Respond(412, "<Error><Code>PreconditionFailed</Code></Error>");
    for (request, fate, expected) in [
        ("\nif-", NOT_IMPLEMENTED, "conditional writes"),
        (
            "\nif-none-match:",
            Fate::Respond(200, ""),
            "conditional writes",
        ),
        ("\nif-match:", Fate::Respond(200, ""), "conditional writes"),
        ("\nif-match:", always_false, "conditional writes"),
        ("?uploads", NOT_IMPLEMENTED, "(NotImplemented)"),
        ("?delete", Fate::DENIED, "cannot delete"),
    ] {
        let text = refusal(place, only(request, fate), Run::base(1).keeping(60));
        assert!(text.contains(expected), "{request}: {text}");
        assert!(!place.objects().contains(&".commit".to_owned()));
    }
    // This store refuses a tag with quotes, and ignores one without.
    let fate = |head: &str| match head.split_once("\nif-match: ") {
        Some((_, tag)) if tag.starts_with('"') => always_false,
        Some(_) => Fate::Respond(200, ""),
        None => Fate::Forward,
    };
    assert!(refusal(place, fate, Run::base(1)).contains("conditional writes"));

    // An archiver that never prunes can do without deletions.
    let base = place.through(only("?delete", Fate::DENIED), |place| {
        place.add(Run::base(1))
    })?;
    place.assert_has(&[base]);
    Ok(())
}

#[test]
fn store_that_refuses_checksums_gets_none() -> TestResult {
    let minio = Minio::start()?;
    let fate = |head: &str| match head.starts_with("put") && head.contains("x-amz-checksum") {
        true => NOT_IMPLEMENTED,
        false => Fate::Forward,
    };
    let place = Place(&minio, "plain");
    place.assert_has(&[place.through(fate, |place| place.add(Run::base(1)))?]);
    Ok(())
}

#[test]
fn refused_commit_keeps_the_words_of_the_store_and_leaves_no_upload() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "refused");
    place.add(Run::base(1))?;
    let before = place.objects();
    let conflict = Fate::Respond(409, "<Code>OperationAborted</Code><Message>Busy</Message>");
    let fate = only("put /backups/refused/.commit", conflict);
    let text = refusal(place, fate, Run::piece(2).with_size(LARGE));
    assert!(text.ends_with("(OperationAborted: Busy)"), "{text}");
    assert_eq!((place.objects(), minio.open_upload_count()), (before, 0));
    Ok(())
}

#[test]
fn file_that_the_store_does_not_return_or_list_fails_its_run() -> TestResult {
    let minio = Minio::start()?;
    let empty = "<ListBucketResult><Name>backups</Name></ListBucketResult>";
    for (prefix, request, body, expected) in [
        ("lost", "put /backups/lost/0", "", "does not return it"),
        ("unlisted", "list-type", empty, "does not list it"),
    ] {
        let fate = only(request, Fate::Respond(200, body));
        let text = refusal(Place(&minio, prefix), fate, Run::base(1));
        assert!(text.contains(expected), "{text}");
    }
    Ok(())
}

#[test]
fn virtual_host_without_the_bucket_is_refused_before_any_write() -> TestResult {
    let minio = Minio::start()?;
    // The store takes the prefix for the name of the bucket.
    let place = Place(&minio, "backups/inner");
    let archive = place.open_with(&[("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", "true")])?;
    let text = update(archive, Run::base(1)).unwrap_err().to_string();
    assert!(text.contains("AWS_VIRTUAL_HOSTED_STYLE_REQUEST"), "{text}");
    assert!(minio.objects("inner")?.is_empty());
    Ok(())
}

#[test]
fn role_that_gives_no_credentials_is_named_with_the_words_of_its_server() -> TestResult {
    let (minio, token) = (Minio::start()?, tempfile::NamedTempFile::new()?);
    let refuse = |_: &str| Fate::Respond(403, "this pod has no role");
    let opened = Place(&minio, "role").through(refuse, |place| {
        let url = format!("http://{}/role", place.0.address());
        let token = token.path().to_string_lossy();
        place.open_with(&[
            ("AWS_ACCESS_KEY_ID", ""),
            ("AWS_SECRET_ACCESS_KEY", ""),
            ("AWS_CONTAINER_CREDENTIALS_FULL_URI", &url),
            ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", &token),
        ])
    });
    let text = opened.unwrap_err().to_string();
    assert!(
        text.contains("FULL_URI") && text.ends_with("this pod has no role"),
        "{text}"
    );
    Ok(())
}

#[test]
#[allow(clippy::disallowed_methods)] // the duration of the upload is the input of the test
fn upload_may_take_longer_than_the_read_timeout() -> TestResult {
    let (minio, mut commit_count) = (Minio::start()?, 0);
    let fate = |head: &str| {
        if head.starts_with("put /backups/slow/.commit") {
            commit_count += 1;
            std::thread::sleep(Duration::from_secs(6));
        }
        Fate::Forward
    };
    Place(&minio, "slow").through(fate, |place| {
        let archive = place.open_with(&[("AWS_READ_TIMEOUT", "5s")])?;
        update(archive, Run::base(1).with_size(100_000))
    })?;
    assert_eq!(commit_count, 1);
    Ok(())
}

#[test]
fn download_that_makes_no_progress_fails_without_blaming_the_file() -> TestResult {
    let minio = Minio::start()?;
    let place = Place(&minio, "stuck");
    place.add(Run::base(1))?;
    let verified = place.through(only(".base ", Fate::BreakAfter(0)), |place| place.verify());
    assert!(verified.unwrap_err().to_string().contains("no response"));
    Ok(())
}
