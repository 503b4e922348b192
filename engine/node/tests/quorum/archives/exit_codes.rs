//! Checks that only a complete backup gets the exit code 0, and that harmless routines do get it.

use super::users::{WITH_ACLS, WITHOUT_LOGINS, voter_with_users};
use super::{Archive, LACKS_USERS, LOST_MOMENTS, single_voter};
use crate::common::{Started, TestResult};
use crate::quorum::restoring_at_start::wipe;
use std::fs;

#[test]
fn run_that_finds_damage_fails_after_a_new_base_and_later_runs_still_mention_it() -> TestResult {
    let nodes = single_voter()?;
    // The second archive is left without any manifest.
    for run_count in [2, 1] {
        let archive = Archive::new();
        for _ in 0..run_count {
            archive.update_from(&nodes, &[]);
        }
        fs::write(&archive.files()[0], "damaged")?;
        let failed = archive.update_with(&nodes, &[], &[]);
        assert_eq!(failed.status.code(), LOST_MOMENTS, "{failed:?}");
        assert_eq!(archive.restored(&[]).1["key"].1, "first");

        let retry = archive.update_with(&nodes, &["--fail-on-gap"], &[]);
        assert!(retry.stderr.contains("has found a bad file"), "{retry:?}");
        retry.expect_success();
    }
    Ok(())
}

#[test]
fn restore_fails_no_run_unless_it_repeats_the_previous_one_without_consent() -> TestResult {
    let (mut nodes, archive) = (single_voter()?, Archive::new());
    archive.update_from(&nodes, &[]);
    let restore_and_update = |nodes: &mut Started, has_consent: bool| {
        wipe(nodes, &[1]);
        nodes.start_new(1, &["--from", &archive.backup]);
        nodes.put("key", "later");
        let consent = format!("--accept-cluster={}", super::undo::cluster_id(nodes));
        let flags = Vec::from_iter(has_consent.then_some(consent.as_str()));
        archive.update_with(nodes, &flags, &[])
    };
    // Each of these backups is newer than the last one.
    for _ in 0..2 {
        archive.restore(&[]).expect_success();
        restore_and_update(&mut nodes, false).expect_success();
    }
    let repeated = restore_and_update(&mut nodes, false);
    assert_eq!(repeated.status.code(), LOST_MOMENTS, "{repeated:?}");
    assert!(repeated.stderr.contains("the same backup"), "{repeated:?}");
    restore_and_update(&mut nodes, true).expect_success();
    Ok(())
}

#[test]
fn backup_without_the_users_is_written_but_succeeds_only_with_the_flag() -> TestResult {
    let (mut nodes, archive) = (voter_with_users(&["alice"])?, Archive::new());
    for rule in ["READ,DESCRIBE_CONFIGS topic", "DESCRIBE cluster"] {
        nodes.until_done(&["acl", "add", &format!("allow {rule} * User:ANONYMOUS")]);
    }
    let flags = [WITH_ACLS[0], "--set=super.users=User:admin", WITHOUT_LOGINS];
    nodes.stop(1);
    nodes.start_with(1, &flags);
    nodes.get("key");
    let metrics = archive.scratch.path().join("archive.prom");
    let metrics_flag = format!("--metrics-file={}", metrics.display());
    for (flags, code, sample) in [
        (&[][..], LACKS_USERS, 1),
        (&["--without-users"], Some(0), 0),
    ] {
        let _ = fs::remove_file(&archive.backup);
        let saved = nodes.run_client(&[&["snapshot", "save", &archive.backup], flags].concat());
        assert_eq!(saved.status.code(), code, "{saved:?}");
        assert_eq!(super::read_backup(&archive.backup).1["key"].1, "value");

        let updated = archive.update_with(&nodes, &[flags, &[&metrics_flag]].concat(), &[]);
        assert_eq!(updated.status.code(), code, "{updated:?}");
        assert_eq!(archive.verify().status.code(), code);
        assert_eq!(archive.restored(&[]).1["key"].1, "value");
        let line = format!("lacks_users{{archive=\"{}\"}} {sample}\n", archive.dir);
        assert!(fs::read_to_string(&metrics)?.contains(&line));
    }
    Ok(())
}
