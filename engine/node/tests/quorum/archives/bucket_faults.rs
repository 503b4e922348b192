//! Tests archives in MinIO, with faults at each request of a run.

use super::{Archive, single_voter};
use crate::common::{QUORATE, Started, TestResult};
use quorate_testbed::{Fate, Minio};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};

fn setup() -> TestResult<(Started, Minio, Archive)> {
    let (nodes, minio) = (single_voter()?, Minio::start()?);
    let archive = Archive::in_bucket(&minio, "site/one");
    Ok((nodes, minio, archive))
}

fn update(archive: &Archive, nodes: &Started, flags: &[&str]) -> String {
    archive.update_with(nodes, flags, &[]).expect_success()
}

/// Returns the number of runs, and asserts that each file is one of them.
fn count_runs(archive: &Archive, minio: &Minio) -> usize {
    let chains = archive.chains();
    let count: u64 = chains.iter().flat_map(|one| one["runs"].as_u64()).sum();
    let mut objects = archive.objects(minio);
    objects.retain(|name| name != ".commit" && name != ".probe");
    assert_eq!(objects.len() as u64, count, "{objects:?}");
    objects.len()
}

#[test]
fn run_that_ends_after_any_request_leaves_a_valid_archive_and_spares_its_neighbours() -> TestResult
{
    let (nodes, minio, archive) = setup()?;
    let neighbours = ["site", "site/one-more"].map(|prefix| Archive::in_bucket(&minio, prefix));
    for one in neighbours.iter().chain([&archive; 3]) {
        update(one, &nodes, &["--keep=1ms"]);
    }
    // Each run adds a piece and a base, and prunes. Only its writes and deletions change anything.
    for change_count in 2.. {
        let (value, mut seen) = (change_count.to_string(), 0);
        nodes.put("key", &value);
        let (result, _) =
            archive.update_through((&nodes, &minio), &["--keep=1ms"], |_, head| {
                let is_over = seen >= change_count;
                seen += usize::from(!head.starts_with("get"));
                if is_over { Fate::DENIED } else { Fate::Forward }
            })?;
        archive.verify().expect_success();
        assert!(!update(&archive, &nodes, &["--keep=1ms"]).contains("cannot be restored"));
        assert_eq!(archive.restored(&[]).1["key"].1, value);
        assert!(count_runs(&archive, &minio) <= 8);
        if result.status.success() {
            assert!(result.stdout.contains("pruned"), "{result:?}");
            break;
        }
    }
    assert!(neighbours.iter().all(|one| one.chains().len() == 1));
    Ok(())
}

#[test]
fn lost_response_to_any_request_still_adds_exactly_one_file() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    // The first five runs lose the response to one of their writes, and the others to any request.
    for round in 0..20 {
        let mut write_count = 0;
        let (result, _) = archive.update_through((&nodes, &minio), &[], |index, head| {
            let is_write = head.starts_with("put");
            write_count += usize::from(is_write);
            match is_write && write_count == 5 - round.min(5) || index + 5 == round {
                true => Fate::LoseResponse,
                false => Fate::Forward,
            }
        })?;
        result.expect_success();
        assert_eq!(count_runs(&archive, &minio), round + 1);
    }
    Ok(())
}

#[test]
fn rival_before_any_request_leaves_one_archive_without_twin_runs() -> TestResult {
    let (nodes, minio, _) = setup()?;
    for earlier_runs in 0..2 {
        let mut outcomes = BTreeSet::new();
        for overtaken in 0.. {
            let archive = Archive::in_bucket(&minio, &format!("{earlier_runs}-{overtaken}"));
            for _ in 0..earlier_runs {
                update(&archive, &nodes, &[]);
            }
            let (result, count) = archive.update_through((&nodes, &minio), &[], |index, _| {
                if index == overtaken {
                    nodes.put("key", &overtaken.to_string());
                    update(&archive, &nodes, &[]);
                }
                Fate::Forward
            })?;
            if count <= overtaken {
                break;
            }
            let has_added = result.status.success();
            assert!(
                has_added || result.stderr.contains("another run"),
                "{result:?}"
            );
            let expected = earlier_runs + 1 + usize::from(has_added);
            assert_eq!(count_runs(&archive, &minio), expected);
            assert_eq!(archive.restored(&[]).1["key"].1, overtaken.to_string());
            outcomes.insert(has_added);
        }
        assert_eq!(outcomes.len(), 2);
    }
    Ok(())
}

#[test]
fn requests_of_a_small_run_do_not_grow_with_the_archive() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    for chain_count in 1..=2 {
        for _ in 0..25 {
            let forward = |_, _: &str| Fate::Forward;
            let (result, count) =
                archive.update_through((&nodes, &minio), &["--keep=7d"], forward)?;
            assert!(
                result.status.success() && count <= 40,
                "{count}: {result:?}"
            );
        }
        assert_eq!(archive.chains().len(), chain_count);
        update(&archive, &nodes, &["--new-base"]);
    }
    Ok(())
}

#[test]
fn failed_request_starts_no_chain_but_proven_damage_does() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    for _ in 0..3 {
        update(&archive, &nodes, &[]);
    }
    let bodies = ["<html>no route</html>", "<Code>NoSuchBucket</Code>"];
    for (file, body) in ["/00000000-", "/00000001-"].into_iter().zip(bodies) {
        let (result, _) =
            archive.update_through((&nodes, &minio), &[], |_, head| match head.contains(file) {
                true => Fate::Respond(404, body),
                false => Fate::Forward,
            })?;
        assert!(!result.status.success(), "{result:?}");
    }
    // The second of those runs could add its piece.
    assert_eq!(
        (archive.chains().len(), count_runs(&archive, &minio)),
        (1, 4)
    );

    let mut objects = archive.objects(&minio).into_iter();
    let piece = objects
        .find(|name| name.ends_with(".piece"))
        .expect("a piece");
    minio.request("PUT", &format!("/site/one/{piece}"), "")?;
    assert!(
        archive
            .update_with(&nodes, &[], &[])
            .stdout
            .contains(&format!("{piece} is damaged"))
    );
    assert_eq!(archive.restored(&[]).1["key"].1, "first");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn large_file_is_uploaded_in_parts_and_a_killed_upload_is_removed() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    let client = quorate_client::connect(nodes.client(1)).await?;
    for index in 0..36 {
        client
            .put(&format!("large/{index}"), &"x".repeat(500_000))
            .await?;
    }
    let cut_off_at = |text: &'static str, flags: &[&str]| {
        let mut is_over = false;
        let fate = |_, head: &str| {
            is_over |= head.contains(text);
            if is_over { Fate::DENIED } else { Fate::Forward }
        };
        let (result, _) = archive
            .update_through((&nodes, &minio), flags, fate)
            .expect("a proxy");
        assert!(!result.status.success(), "{result:?}");
    };
    cut_off_at("partnumber=2", &[]);
    assert_eq!(minio.open_upload_count(), 1);
    // This run commits its base, so the next one must give the base its name.
    cut_off_at("x-amz-copy-source", &[]);
    assert!(update(&archive, &nodes, &[]).contains(".piece"));
    assert_eq!(
        (minio.open_upload_count(), count_runs(&archive, &minio)),
        (0, 2)
    );

    // S3 refuses to copy more than 5 GiB.
    let (result, _) = archive.update_through((&nodes, &minio), &["--new-base"], |_, head| {
        match head.contains("x-amz-copy-source") {
            true => Fate::Respond(400, "<Error><Code>InvalidRequest</Code></Error>"),
            false => Fate::Forward,
        }
    })?;
    result.expect_success();
    assert_eq!(
        (minio.open_upload_count(), count_runs(&archive, &minio)),
        (0, 4)
    );
    assert_eq!(archive.restored(&[]).1.len(), 37);
    Ok(())
}

#[test]
fn wrong_setting_gets_one_line_that_names_it_and_shows_no_secret() -> TestResult {
    let (nodes, minio, mut archive) = setup()?;
    let assert_named = |archive: &Archive, variables: &[_], expected: &str| {
        let result = archive.update_with(&nodes, &[], variables);
        let line = &result.stderr;
        assert_eq!(
            (result.status.code(), line.lines().count()),
            (Some(1), 1),
            "{line}"
        );
        assert!(line.contains(expected), "{line}");
        assert!(
            !line.contains("hush") && !line.contains("secret-of"),
            "{line}"
        );
    };
    for (name, value) in [
        ("AWS_ACCESS_KEY_ID", "hush"),
        ("AWS_SECRET_ACCESS_KEY", "hush"),
        ("AWS_SECRET_ACCESS_KEY", "hush\nhush"),
        ("AWS_SESSION_TOKEN", "hush"),
        ("AWS_REGION", "us-west-2"),
        ("AWS_ENDPOINT_URL", "127.0.0.1:1"),
        ("AWS_ENDPOINT_URL", "http://user:hush@127.0.0.1:1"),
        ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
        ("AWS_CA_BUNDLE", "/dev/null"),
        ("AWS_SSE_CUSTOMER_KEY_BASE64", "hush"),
    ] {
        assert_named(&archive, &[(name, value)], name);
    }
    let no_keys = [("AWS_ACCESS_KEY_ID", ""), ("AWS_SECRET_ACCESS_KEY", "")];
    assert_named(&archive, &no_keys, "no credentials");

    // A secret that was made from a file ends with a line break.
    for (_, value) in &mut archive.environment {
        value.push('\n');
    }
    update(&archive, &nodes, &[]);
    archive.dir = minio.url("").replace("s3://", "s3://other-");
    assert_named(&archive, &[], "the bucket does not exist");
    Ok(())
}

#[test]
fn run_finishes_after_sigterm_only_if_it_was_asked_to() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    for ignores_sigterm in [false, true] {
        // The run waits for this store's first response, and has its signal handlers by then.
        let store = TcpListener::bind("127.0.0.1:0")?;
        let server = format!("--bootstrap-server={}", nodes.client(1));
        let mut run = Command::new(QUORATE)
            .args(["archive", "update", &archive.dir, &server])
            .envs(minio.environment())
            .env(
                "AWS_ENDPOINT_URL",
                format!("http://{}", store.local_addr()?),
            )
            .env("QUORATE_IGNORE_SIGTERM", ignores_sigterm.to_string())
            .stderr(Stdio::null())
            .spawn()?;
        let (mut stream, _) = store.accept()?;
        stream.read_exact(&mut [0])?;
        kill_process(Pid::from_child(&run), Signal::TERM)?;
        // A killed run may already have closed the connection.
        let _ = stream.write_all(b"HTTP/1.1 403 X\r\ncontent-length: 0\r\n\r\n");
        assert_eq!(run.wait()?.code(), ignores_sigterm.then_some(1));
    }
    Ok(())
}

#[test]
fn unreadable_base_ends_its_chain_only_if_the_operator_says_so() -> TestResult {
    let (nodes, minio, archive) = setup()?;
    for _ in 0..2 {
        update(&archive, &nodes, &[]);
    }
    let fate = |_, head: &str| match head.contains("/000001-") && head.contains(".base ") {
        true => Fate::Respond(403, "<Error><Code>InvalidObjectState</Code></Error>"),
        false => Fate::Forward,
    };
    let (failed, _) = archive.update_through((&nodes, &minio), &[], fate)?;
    assert!(failed.stderr.contains("--new-base"), "{failed:?}");
    assert_eq!(archive.chains().len(), 1);
    let (renewed, _) = archive.update_through((&nodes, &minio), &["--new-base"], fate)?;
    assert_eq!(renewed.status.code(), super::LOST_MOMENTS, "{renewed:?}");
    assert_eq!(archive.chains().len(), 2);
    Ok(())
}
