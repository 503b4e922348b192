//! Checks that `quorate start --from-archive` restores its moment once, and never again.
#![allow(clippy::disallowed_methods)] // the flags need the time of the wall clock

use super::Archive;
use super::users::{WITH_ACLS, WITHOUT_LOGINS, add_user, voter_with_users};
use crate::common::{Started, TestResult};
use crate::quorum::restoring_at_start::wipe;
use quorate_format::wall_clock::unix_secs;
use rustix::process::Signal;
use std::net::TcpListener;

const ALL: [u16; 3] = [1, 2, 3];

/// Returns the flags that restore the newest state which `archive` has now.
fn flags_for_now(archive: &Archive, nodes: &Started) -> [String; 2] {
    let begun = unix_secs();
    let later = nodes.wait_for("the next second", || {
        Some(unix_secs()).filter(|now| *now > begun)
    });
    let place = format!("--from-archive={}", archive.dir);
    [place, format!("--time=@{later}")]
}

fn start(nodes: &mut Started, ids: &[u16], flags: &[&str]) {
    ids.iter().for_each(|id| nodes.start_with(*id, flags));
}

fn put_everywhere(nodes: &Started, color: &str) {
    nodes.put("color", color);
    nodes.wait_for_voters();
    ALL.into_iter().for_each(|id| nodes.wait_for_bootstrap(id));
}

#[test]
fn flag_that_stays_set_restores_only_once() -> TestResult {
    let (mut nodes, archive) = (Started::new(3)?, Archive::new());
    ALL.into_iter().for_each(|id| nodes.start_new(id, &[]));
    nodes.put("color", "old");
    archive.update_from(&nodes, &[]);
    let flags = flags_for_now(&archive, &nodes);
    let flags = flags.each_ref().map(String::as_str);
    nodes.put("color", "wrong");
    archive.update_from(&nodes, &[]);
    wipe(&mut nodes, &ALL);
    start(&mut nodes, &ALL, &flags);
    assert_eq!(nodes.get("color"), "old");
    assert!(!nodes.dir(1).join("quorate-restoring.dir").exists());
    put_everywhere(&nodes, "new");

    // A voter that lost its disk cannot reach the others at first.
    wipe(&mut nodes, &[1]);
    [2, 3].into_iter().for_each(|id| nodes.pause(id));
    start(&mut nodes, &[1], &flags);
    nodes.wait_for_log(1, "have restored the same backup");
    for id in [2, 3] {
        nodes.signal(id, Signal::CONT);
    }
    nodes.wait_for_bootstrap(1);
    assert_eq!(nodes.get("color"), "new");
    put_everywhere(&nodes, "new");
    archive.update_from(&nodes, &[]);

    // Voters with data need neither the archive nor a valid time.
    let broken = ["--from-archive=missing", "--time=2999-01-01T00:00:00Z"];
    start(&mut nodes, &ALL, &broken);
    assert_eq!(nodes.get("color"), "new");

    wipe(&mut nodes, &ALL);
    let refusal = nodes.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains("already been replaced"), "{refusal}");
    let mut words = refusal.split(' ');
    let consent = words.find(|word| word.starts_with("--replace-cluster="));
    let flags = [&flags[..], &[consent.ok_or("no advice")?]].concat();
    start(&mut nodes, &ALL, &flags);
    assert_eq!(nodes.get("color"), "old");

    // That consent does not cover the next cluster.
    archive.update_from(&nodes, &[]);
    let newest = flags_for_now(&archive, &nodes);
    wipe(&mut nodes, &ALL);
    let refusal = nodes.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains("already been replaced"), "{refusal}");
    start(&mut nodes, &ALL, &newest.each_ref().map(String::as_str));
    assert_eq!(nodes.get("color"), "old");
    Ok(())
}

#[test]
fn archive_id_does_not_pass_over_the_archive_of_the_restored_quorum() -> TestResult {
    let (original, off_site, next) = (super::single_voter()?, Archive::new(), Archive::new());
    off_site.update_from(&original, &[]);
    let chain = std::fs::read_dir(&off_site.dir)?
        .flatten()
        .map(|one| one.file_name());
    let chain = chain.max().expect("a chain").display().to_string();
    let (_, id) = chain.rsplit_once('-').expect("an id");
    let [place, time] = flags_for_now(&off_site, &original);
    let flags = [&*place, &time, "--archive-id", id];
    let mut restored = Started::new(1)?;
    restored.start_with(1, &flags);
    restored.put("key", "newer");
    next.update_from(&restored, &[]);
    super::copy_tree(next.dir.as_ref(), off_site.dir.as_ref())?;

    wipe(&mut restored, &[1]);
    let refusal = restored.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains("already been replaced"), "{refusal}");
    Ok(())
}

#[test]
fn late_chains_of_the_lost_quorum_do_not_replace_its_successor() -> TestResult {
    let (original, first, off_site) = (super::single_voter()?, Archive::new(), Archive::new());
    first.update_from(&original, &[]);
    super::copy_tree(first.dir.as_ref(), off_site.dir.as_ref())?;
    original.put("key", "not copied");
    first.update_from(&original, &["--new-base"]);
    let flags = flags_for_now(&off_site, &original);
    let flags = flags.each_ref().map(String::as_str);
    let mut restored = Started::new(1)?;
    restored.start_with(1, &flags);
    restored.put("key", "live");
    let id = super::undo::cluster_id(&restored);
    off_site.update_from(&restored, &[&format!("--accept-cluster={id}")]);

    // The old site was only cut off, and its files now arrive.
    first.update_from(&original, &["--new-base"]);
    super::copy_tree(first.dir.as_ref(), off_site.dir.as_ref())?;
    assert_eq!(off_site.restored(&[]).1["key"].1, "live");
    off_site.update_from(&restored, &[]);
    assert_eq!(off_site.chains().len(), 4);

    wipe(&mut restored, &[1]);
    let refusal = restored.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains(&format!("by cluster {id}")), "{refusal}");
    let prune = ["archive", "prune", &off_site.dir, "--keep=1ms", "--yes"];
    crate::common::quorate(&prune, "", crate::common::WAIT_TIMEOUT).expect_success();
    assert_eq!(off_site.restored(&[]).1["key"].1, "live");
    Ok(())
}

#[test]
fn copy_that_has_an_archive_of_its_own_refuses_its_first_moment() -> TestResult {
    let (original, archive, own) = (super::single_voter()?, Archive::new(), Archive::new());
    archive.update_from(&original, &[]);
    let [place, time] = flags_for_now(&archive, &original);
    let flags = [&*place, &time, "--own-archive", &own.dir];
    let mut copy = Started::new(1)?;
    let refusal = copy.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains("cannot tell whether"), "{refusal}");

    // An archive of the original is no obstacle, as after a restore from an off-site copy.
    super::copy_tree(archive.dir.as_ref(), own.dir.as_ref())?;
    copy.start_with(1, &flags);
    assert_eq!(copy.get("key"), "first");
    wipe(&mut copy, &[1]);
    std::fs::remove_dir_all(&own.dir)?;
    std::fs::create_dir(&own.dir)?;
    copy.start_with(1, &flags);
    copy.put("key", "own");
    own.update_from(&copy, &[]);

    wipe(&mut copy, &[1]);
    let refusal = copy.expect_refused_start(1, &flags).stderr;
    assert!(refusal.contains(&own.dir), "{refusal}");
    let consent = refusal
        .split(' ')
        .find(|word| word.starts_with("--replace-cluster="));
    copy.start_with(1, &[&flags[..], &[consent.ok_or("no advice")?]].concat());
    assert_eq!(copy.get("key"), "first");
    Ok(())
}

#[test]
fn empty_voter_joins_its_quorum_while_the_archive_hangs() -> TestResult {
    let mut nodes = Started::new(3)?;
    ALL.into_iter().for_each(|id| nodes.start_new(id, &[]));
    put_everywhere(&nodes, "new");
    wipe(&mut nodes, &[1]);
    [2, 3].into_iter().for_each(|id| nodes.pause(id));

    let bucket = TcpListener::bind("127.0.0.1:0")?;
    bucket.set_nonblocking(true)?;
    let flags = ["--from-archive=s3://bucket/prefix", "--before-offset=1"];
    let mut command = nodes.command(1, &flags);
    let endpoint = format!("http://{}", bucket.local_addr()?);
    command.envs([
        ("AWS_ENDPOINT_URL", endpoint.as_str()),
        ("AWS_ENDPOINT_URL_S3", ""),
        ("NO_PROXY", "127.0.0.1"),
        ("AWS_ACCESS_KEY_ID", "user"),
        ("AWS_SECRET_ACCESS_KEY", "password"),
    ]);
    nodes.spawn(1, command);
    let _unanswered = nodes.wait_for("a request to the bucket", || bucket.accept().ok());

    for id in [2, 3] {
        nodes.signal(id, Signal::CONT);
    }
    nodes.wait_for_log(1, "does not restore the backup");
    nodes.wait_for_bootstrap(1);
    assert_eq!(nodes.get("color"), "new");
    assert!(!nodes.dir(1).join("quorate-restoring.dir").exists());
    Ok(())
}

#[test]
fn voters_that_got_different_users_of_one_moment_begin_no_quorum() -> TestResult {
    let (original, archive) = (voter_with_users(&["alice"])?, Archive::new());
    archive.update_from(&original, &[]);
    let moment = flags_for_now(&archive, &original);
    let moment = moment.each_ref().map(String::as_str);
    let flags = [&moment[..], &WITH_ACLS, &[WITHOUT_LOGINS]].concat();
    let mut copy = Started::new(3)?;
    start(&mut copy, &[1], &flags);
    copy.wait_for_log(1, "restored the users");

    add_user(&original, "bob");
    archive.update_from(&original, &[]);
    start(&mut copy, &[2, 3], &flags);
    copy.wait_for_log(1, "different backups");
    start(&mut copy, &[1], &flags);
    assert_eq!(copy.get("key"), "value");
    Ok(())
}
