//! Tests the stored data of three voters, with their consumer groups, TTLs, backups and archives.
//!
//! In each fixture, voter 1 was killed as the leader, voter 2 stopped cleanly, and voter 3 was
//! killed so early that it lacks records. The file `contents.json` says what the quorum had.

use super::fixtures;
use crate::common::keys::{client_of, set_policy};
use crate::common::{
    FailureDetection, TestResult, WAIT_TIMEOUT, commit_offset, committed_offset, fixed_voter,
    fixed_voters, format, quorate, read_all, voters, wait_for,
};
use crate::quorum::archives::copy_tree;
use crate::quorum::expiry::{assert_ttls_are_refused, outlast_short_ttls, switch_expiry_on};
use crate::quorum::group_members::Member;
use crate::quorum::histories::replace_voters_by_bootstrap_servers;
use crate::quorum::last_release::last_release;
use crate::quorum::restoring::{SMALL, compact_past, put, run_client, save};
use crate::quorum::run_until_success;
use crate::quorum::transfer::ensure_leader;
use quorate_client::{ErrorCode, Offset, Renewal};
use quorate_testbed::{CLUSTER_ID, Voters, VotersBuilder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::Command;

const GROUP: &str = "stored";
/// The key whose TTL ends soon after a fixture is opened.
const SHORT_LIVED: &str = "short-lived";
/// The key whose TTL outlasts any test.
const LONG_LIVED: &str = "long-lived";

/// The offset and the value of each key.
pub type Keys = BTreeMap<String, (i64, String)>;

/// The state that a quorum had acknowledged when its fixture was made.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Contents {
    pub keys: Keys,
    /// The settings of `quorate quorum policy`, as `NAME=VALUE`.
    policy: Vec<String>,
    /// The committed offset of [`GROUP`].
    group_offset: Option<i64>,
    group_member: Option<Member>,
    /// The state in the file `backup`, which is older than that of the voters.
    backup: Option<Box<Contents>>,
}

impl Contents {
    /// Sets the keys with these numbers, and deletes the first of them again.
    fn write_keys(&mut self, voters: &Voters, numbers: Range<u32>) -> TestResult {
        let deleted = format!("key {}", numbers.start);
        for number in numbers {
            let (key, value) = (
                format!("key {number}"),
                format!("after {deleted}: {number}"),
            );
            let offset = put(voters, &key, Some(value.as_bytes()))?;
            self.keys.insert(key, (offset, value));
        }
        put(voters, &deleted, None)?;
        self.keys.remove(&deleted);
        Ok(())
    }

    fn commit_group_offset(&mut self, voters: &Voters, offset: i64) {
        assert!(commit_offset(voters.port(1), GROUP, offset).is_none());
        self.group_offset = Some(offset);
    }

    fn save_backup(&mut self, voters: &Voters, fixture: &Path) {
        save(voters, &fixture.join("backup"));
        self.backup = Some(Box::new(self.without_member()));
    }

    /// Returns the part of the state that a backup or an archive has.
    fn without_member(&self) -> Self {
        Self {
            group_member: None,
            ..self.clone()
        }
    }

    /// Ends voters 2 and 1, and copies all directories into the fixture.
    fn store(&self, mut voters: Voters, fixture: &Path) -> TestResult {
        voters.wait_until_caught_up(2)?;
        voters.stop(2)?;
        voters.kill(1)?;
        for id in 1..=3 {
            copy_tree(&voters.data_dir(id), &fixture.join(format!("voter-{id}")))?;
        }
        let json = serde_json::to_vec(self)?;
        Ok(fs::write(fixture.join("contents.json"), json)?)
    }

    /// Moves the directories of a fixture to the voters, and returns what they must have.
    pub fn load(fixture: &Path, voters: &Voters) -> TestResult<Self> {
        for id in 1..=3 {
            fs::rename(fixture.join(format!("voter-{id}")), voters.data_dir(id))?;
        }
        let json = fs::read(fixture.join("contents.json"))?;
        Ok(serde_json::from_slice(&json)?)
    }

    /// Asserts that the current leader serves exactly this state.
    fn assert_served_by(&self, voters: &Voters) -> TestResult {
        assert_eq!(keys_in_log(voters), self.keys);
        assert_eq!(committed_offset(voters, GROUP), self.group_offset);
        if let Some(member) = &self.group_member {
            assert_eq!(member.heartbeat(voters), ErrorCode::NONE);
        }
        let policy = run_until_success(voters, &["quorum", "policy"]);
        for setting in &self.policy {
            assert!(policy.lines().any(|line| line == setting), "{policy}");
        }
        if self.policy.iter().any(|setting| setting == "conditions=on") {
            let listed = run_until_success(voters, &["list", "key "]);
            let keys = self.keys.iter().filter(|(key, _)| key.starts_with("key "));
            let lines = keys.map(|(key, (offset, value))| format!("{offset}: {key} = {value}\n"));
            assert_eq!(listed, String::from_iter(lines));
        }
        if let Some((offset, _)) = self.keys.get(LONG_LIVED) {
            assert_ttls_apply(voters, Offset(*offset))?;
        }
        Ok(())
    }

    /// Restores `backup` as a single voter, which must serve this state and accept writes.
    fn assert_restored_from(&self, backup: &Path) -> TestResult {
        let mut voter = fixed_voter().configure()?;
        let flags = [
            "--cluster-id",
            CLUSTER_ID,
            "--from",
            &backup.to_string_lossy(),
        ];
        format(voter.config(1), &flags).expect_success();
        voter.start_all()?;
        self.assert_served_by(&voter)?;
        self.clone().write_keys(&voter, 0..1)
    }
}

/// Reads the whole log with librdkafka, and returns its keys without the temporary ones.
pub fn keys_in_log(voters: &Voters) -> Keys {
    let text = |bytes| String::from_utf8(bytes).expect("text");
    let mut keys = Keys::new();
    for record in read_all(&voters.bootstrap()) {
        let key = text(record.key.expect("a key"));
        match record.value {
            Some(value) => keys.insert(key, (record.offset, text(value))),
            None => keys.remove(&key),
        };
    }
    keys.retain(|key, _| key != "filler" && key != SHORT_LIVED);
    keys
}

/// Asserts that the leader deletes [`SHORT_LIVED`], and knows the TTL of [`LONG_LIVED`].
fn assert_ttls_apply(voters: &Voters, long_lived: Offset) -> TestResult {
    wait_for("the tombstone of the expired key", || {
        let mut records = read_all(&voters.bootstrap());
        records.retain(|record| record.key.as_deref() == Some(SHORT_LIVED.as_bytes()));
        records.last()?.value.is_none().then_some(())
    });
    quorate_client::run(async {
        let client = client_of(voters).await?;
        let renewals = client.renew(&[(LONG_LIVED, long_lived)]).await?;
        assert_eq!(renewals, [Renewal::Renewed]);
        Ok(())
    })?
}

/// Gives the voters the addresses that all fixtures have, and lets the test choose their leader.
pub fn as_in_fixtures(voters: VotersBuilder) -> VotersBuilder {
    voters
        .ports_of_fixtures()
        .failure_detection(FailureDetection::Fixed)
}

/// Starts the voters of a fixture, and checks its contents with each voter as the leader. Then
/// restores its backup.
fn assert_opens_whole(fixture: &Path, voters: &mut Voters) -> TestResult<Contents> {
    let mut contents = Contents::load(fixture, voters)?;
    voters.start_all()?;
    for id in 1..=3 {
        voters.wait_until_caught_up(id)?;
        ensure_leader(voters, id);
        contents.assert_served_by(voters)?;
    }
    if let Some(backup) = contents.backup.take() {
        backup.assert_restored_from(&fixture.join("backup"))?;
    }
    Ok(contents)
}

/// Stores static voters whose log has version 0, so it has only records.
fn write_static_voters(fixture: &Path) -> TestResult {
    let voters = as_in_fixtures(fixed_voters(3)).program(last_release());
    let (mut voters, mut contents) = (voters.start()?, Contents::default());
    ensure_leader(&voters, 1);
    contents.write_keys(&voters, 0..20)?;
    voters.wait_until_caught_up(3)?;
    voters.kill(3)?;
    contents.write_keys(&voters, 10..40)?;
    contents.store(voters, fixture)
}

#[test]
fn static_voters_open_whole_and_accept_writes() -> TestResult {
    for fixture in fixtures("static-voters").unpack_each(|to| write_static_voters(to).unwrap()) {
        let mut voters = as_in_fixtures(fixed_voters(3)).configure()?;
        let mut contents = assert_opens_whole(fixture.path(), &mut voters)?;
        contents.write_keys(&voters, 30..50)?;
        contents.assert_served_by(&voters)?;
    }
    Ok(())
}

/// Stores a quorum that began with one voter and added the others, with a group and a backup.
fn write_added_voters(fixture: &Path) -> TestResult {
    let voters = as_in_fixtures(fixed_voters(3)).program(last_release());
    let (mut voters, mut contents) = (voters.configure()?, Contents::default());
    replace_voters_by_bootstrap_servers(&mut voters)?;
    for (id, flag) in [(1, "--standalone"), (2, "-N"), (3, "-N")] {
        let mut format = Command::new(last_release());
        format.args([
            "format",
            "--flush-method=parallel",
            "--cluster-id",
            CLUSTER_ID,
            flag,
        ]);
        assert!(
            format
                .arg("--config")
                .arg(voters.config(id))
                .status()?
                .success()
        );
    }
    voters.start_all()?;
    (2..=3).try_for_each(|id| voters.wait_until_caught_up(id))?;
    run_client(
        &voters,
        &["quorum", "reassign", "--voters", "1,2,3", "--wait"],
    );
    ensure_leader(&voters, 1);
    contents.write_keys(&voters, 0..20)?;
    contents.commit_group_offset(&voters, 7);
    contents.save_backup(&voters, fixture);
    voters.wait_until_caught_up(3)?;
    voters.kill(3)?;
    contents.write_keys(&voters, 10..40)?;
    contents.commit_group_offset(&voters, 17);
    contents.store(voters, fixture)
}

#[test]
fn added_voters_open_whole_and_their_backup_restores() -> TestResult {
    for fixture in fixtures("added-voters").unpack_each(|to| write_added_voters(to).unwrap()) {
        let mut voters = as_in_fixtures(fixed_voters(3)).configure()?;
        replace_voters_by_bootstrap_servers(&mut voters)?;
        let mut contents = assert_opens_whole(fixture.path(), &mut voters)?;
        contents.write_keys(&voters, 30..50)?;
        contents.assert_served_by(&voters)?;
    }
    Ok(())
}

/// Stores a quorum of `quorate start` with a snapshot, a group with a member, TTLs, a backup and an
/// archive.
fn write_compacted(fixture: &Path) -> TestResult {
    let voters = as_in_fixtures(voters(3)).program(last_release());
    let (mut voters, mut contents) = (voters.setting(SMALL).start()?, Contents::default());
    ensure_leader(&voters, 1);
    set_policy(&voters, &["cleanup.policy=compact"]).expect_success();
    let policy = run_client(&voters, &["quorum", "policy"]);
    // A restore moves the offset at which expiry starts.
    let settings = policy.lines().filter(|line| !line.contains("offset"));
    contents.policy = settings.map(str::to_owned).collect();

    contents.write_keys(&voters, 0..20)?;
    contents.commit_group_offset(&voters, 7);
    contents.group_member = Some(Member::join(&voters));
    let offset = run_client(&voters, &["put", LONG_LIVED, "v", "--ttl=30d"]);
    let entry = (offset.trim().parse()?, "v".to_owned());
    contents.keys.insert(LONG_LIVED.to_owned(), entry);
    compact_past(&voters, voters.leader()?.high_watermark.0);

    let archive = fixture.join("archive").display().to_string();
    run_client(&voters, &["put", SHORT_LIVED, "v", "--ttl=5s"]);
    contents.save_backup(&voters, fixture);
    run_client(&voters, &["archive", "update", &archive]);
    voters.wait_until_caught_up(3)?;
    voters.kill(3)?;
    contents.write_keys(&voters, 10..40)?;
    contents.commit_group_offset(&voters, 17);
    run_client(&voters, &["archive", "update", &archive]);
    // The key must not have expired yet.
    run_client(&voters, &["get", SHORT_LIVED]);
    contents.store(voters, fixture)
}

/// Asserts that the newest moment of an archive has these contents.
fn assert_archive_has(archive: &str, contents: &Contents) -> TestResult {
    let backup = format!("{archive}.backup");
    quorate(&["archive", "verify", archive], "", WAIT_TIMEOUT).expect_success();
    quorate(&["archive", "restore", archive, &backup], "", WAIT_TIMEOUT).expect_success();
    let contents = contents.without_member();
    contents.assert_restored_from(backup.as_ref())?;
    Ok(fs::remove_file(backup)?)
}

#[test]
fn compacted_quorum_opens_whole_and_its_archive_continues() -> TestResult {
    for fixture in fixtures("compacted").unpack_each(|to| write_compacted(to).unwrap()) {
        let mut voters = as_in_fixtures(voters(3)).configure()?;
        let mut contents = assert_opens_whole(fixture.path(), &mut voters)?;
        let archive = fixture.path().join("archive").display().to_string();
        // Archives exist since release 0.7.0.
        if fs::exists(&archive)? {
            assert_archive_has(&archive, &contents)?;
            contents.write_keys(&voters, 30..50)?;
            let added = run_until_success(&voters, &["archive", "update", &archive]);
            assert!(added.contains(".piece"), "{added}");
            assert_archive_has(&archive, &contents)?;
        }
    }
    Ok(())
}

/// Release 0.7.0 accepted any header. Its fixture has the key `early`, with a TTL of 100 ms.
#[tokio::test(flavor = "multi_thread")]
async fn ttl_header_that_a_log_had_before_the_switch_to_expiry_has_no_effect() -> TestResult {
    let mut voters = as_in_fixtures(voters(3)).configure()?;
    let contents = Contents::load(fixtures("compacted").unpack("5262d064").path(), &voters)?;
    let early = Offset(contents.keys["early"].0);
    voters.start_all()?;
    assert_ttls_are_refused(&voters).await?;
    switch_expiry_on(&voters);
    let client = client_of(&voters).await?;
    // A node that restarts builds its index from the whole log.
    voters.stop(2)?;
    voters.restart(2)?;
    for leader in [1, 2] {
        ensure_leader(&voters, leader);
        outlast_short_ttls(&client).await?;
        assert_eq!(client.renew(&[("early", early)]).await?, [Renewal::NoTtl]);
    }
    Ok(())
}
