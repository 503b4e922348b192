//! Tests of the routines that operators bring from etcd: file backups, wipes and renewals.

use crate::common::assert_has;
use crate::common::members::Members;
use quorate_etcd::state::{saved, store::Store};
use quorate_testbed::FailureDetection;

const BEGAN_EMPTY: &str = "has bootstrapped an empty cluster";

#[test]
fn backup_copied_from_a_running_member_starts_only_with_the_suggested_flag() {
    let mut members = Members::new(1, "").started();
    let segment = "m0.etcd/member/wal/__cluster_metadata-0/00000000000000000000.log";
    members.session(0).run("puts a");
    members.wait_for_placement(0);
    members.shell(&format!(
        "cp m0.etcd/member-mark.json .; head -c 65536 {segment} > front"
    ));
    members.session(0).run("puts b c d");
    members.wait_for_placement(0);
    members.kill(0);
    members.shell(&format!(
        "cp member-mark.json m0.etcd; dd if=front of={segment} conv=notrunc"
    ));
    assert_has(
        &members.run(&members.words(0)).unwrap_err(),
        "use --force-new-cluster",
    );
    "--force-new-cluster".clone_into(&mut members.flags);
    for _ in 0..2 {
        members.start(0);
        members.session(0).run("get {key: a, end: z} => {kvs: [a]}");
    }
    members.wait_for_log(0, "are kept");
}

#[test]
fn etcd_v2_files_prevent_startup_only_if_there_is_no_newer_data() {
    let mut members = Members::new(1, "");
    members.shell("mkdir -p m0.etcd/wal; touch m0.etcd/wal/0-0.wal");
    assert_has(&members.run(&members.words(0)).unwrap_err(), "etcd 2");
    "--wal-dir m0.etcd/wal".clone_into(&mut members.flags);
    members.start_all();
    members.flags.clear();
    members.shell("mkdir m0.etcd/snap; touch m0.etcd/snap/nightly.snap");
    members.start(0);
    members.wait_for_health(0);
}

#[test]
fn backup_job_that_copies_snap_db_fails_even_after_an_upgrade() {
    let mut members = Members::new(1, "").started();
    // Release 0.5.0 leaves the first layout, and a rollback to it leaves the second.
    for older in ["mv .touch db", "cp -r .touch db"] {
        members.shell(&format!(
            "cd m0.etcd/member/snap && ! cp -a db saved && {older}"
        ));
        members.start(0);
        members.wait_for_health(0);
    }
    assert_eq!(members.shell("ls -A m0.etcd/member/snap").trim(), ".touch");
}

#[test]
fn empty_bootstrap_in_a_previously_used_directory_is_reported_even_after_a_restart() {
    let mut members = Members::new(1, "").started();
    members.stop(0);
    assert!(!members.log(0).contains(BEGAN_EMPTY));
    members.shell("rm -r m0.etcd/member");
    for _ in 0..2 {
        members.start(0);
        members.wait_for("the problem", || {
            let page = members.curl(0, "/metrics", "");
            page.contains("quorate_problem{kind=\"refused\"")
                .then_some(())
        });
        members.wait_for_log(0, BEGAN_EMPTY);
    }
}

#[test]
fn wiped_member_that_rejoins_does_not_warn_of_an_empty_bootstrap() {
    let mut members = Members::new(3, "")
        .detection(FailureDetection::Default)
        .started();
    members.session(0).run("until puts a");
    members.stop(0);
    members.shell("rm -r m0.etcd/member");
    members.start(0);
    members.wait_for_health(0);
    let note = members.path("m0.etcd/member/wal/quorate-began-empty");
    members.wait_for("the end of the note", || std::fs::metadata(&note).err());
    assert!(!members.log(0).contains(BEGAN_EMPTY));
}

#[test]
fn unreadable_directory_marker_is_not_mistaken_for_a_copied_directory() {
    let mut members = Members::new(1, "").started();
    members.stop(0);
    // Not even root can read a link to itself.
    members.shell("cd m0.etcd; rm member-mark.json; ln -s member-mark.json member-mark.json");
    assert_has(&members.run(&members.words(0)).unwrap_err(), "cannot read");
}

#[test]
fn invalid_renewed_certificate_is_reported_with_its_file_before_the_next_start() {
    let members = Members::new(1, "").secured().started();
    let page = members.shell(&format!(
        "curl -s --noproxy '*' --cacert ca.pem --cert cert.pem --key key.pem {}/metrics",
        members.url(0)
    ));
    for listener in ["CLIENT", "CONTROLLER"] {
        assert_has(
            &page,
            &format!("quorate_certificate_days{{listener={listener:?}}}"),
        );
    }
    // Only the engine objects to this block.
    members.shell("printf '%s\\n' '-----BEGIN PKCS7-----' AAAA '-----END PKCS7-----' >> cert.pem");
    members.wait_for_log(0, "cert.pem: it is PKCS #7");
    members.shell("rm key.pem");
    members.wait_for_log(0, "its next start would fail");
}

#[test]
fn snapshot_with_an_impossible_revision_bump_is_refused() {
    for (bump, is_valid) in [
        (0, true),
        ((1 << 60) - 1, true),
        (-1, false),
        (i64::MAX, false),
    ] {
        let mut store = Store::default();
        store.cluster.bump = Some(bump);
        let mut bytes = Vec::new();
        saved::save_store(&store, 2, &mut bytes).unwrap();
        assert_eq!(
            saved::load_store(&mut &bytes[..]).is_ok(),
            is_valid,
            "{bump}"
        );
    }
}
