//! Tests of starting members on data directories that `etcdutl snapshot restore` created.

use crate::common::members::{FOUND_WITH_MAJORITY, Members};
use crate::common::script::Session;
use crate::common::{assert_has, block_on, output, pause};
use crate::judges::clients::etcdctl;
use crate::judges::moving::{contents, etcdutl_restore, fill};
use crate::judges::{built, real_etcd};
use quorate_etcd::transfer::client::Client;
use quorate_testbed::FailureDetection;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs;

/// Starts a real etcd, and returns it with the paths of two snapshots, taken after the first and
/// the second write of the key `a`.
fn snapshots() -> (Members, [String; 2]) {
    let old = real_etcd().started();
    let files = ["one", "two"].map(|name| {
        old.session(0).run("puts a");
        etcdctl(&old, &format!("snapshot save {name}"));
        old.path(name)
    });
    (old, files)
}

/// Returns whether a member serves a linearizable read.
fn serves(members: &Members, member: u16) -> bool {
    let client = block_on(Client::connect(&members.url(member), &members.tls));
    client.is_ok_and(|client| {
        let session = Session::new(client);
        session.call("get {key: a}").is_ok()
    })
}

#[test]
fn three_members_restored_by_etcdutl_keep_its_store_and_membership() {
    let old = real_etcd().started();
    let mut new = Members::new(3, "").detection(FailureDetection::Default);
    fill(&old);
    etcdctl(&old, "--user root:secret snapshot save file");
    (0..3).for_each(|member| etcdutl_restore(&new, member, &old.path("file"), ""));
    new.shell("cp -r m0.etcd copy0 && cp -r m1.etcd copy1");
    // As in etcd, a restored member ignores this flag.
    new.flags += " --initial-cluster-state existing";
    (0..3).for_each(|member| new.start(member));
    assert!(contents(&new) == contents(&old));
    assert!(fs::exists(new.path("m0.etcd/etcdutl-1/member/snap/db")).unwrap());
    let list = |members: &Members| {
        let words = "--user root:secret member list -w fields";
        let lines = etcdctl(members, words);
        let is_fixed = |line: &&str| line.contains("ClusterID") || line.contains("PeerURL");
        BTreeSet::from_iter(lines.lines().filter(is_fixed).map(str::to_owned))
    };
    let ours = new.wait_for("all members", || {
        Some(list(&new)).filter(|list| list.len() == 4)
    });
    new.kill_all();
    new.program = built("server");
    for member in 0..2 {
        new.flags = format!("--data-dir copy{member} --log-level=error");
        new.start(member);
    }
    contents(&new);
    assert_eq!(ours, list(&new));
}

#[test]
fn member_restored_with_default_names_uses_the_names_in_its_flags() {
    let ((_old, [file, _]), new) = (snapshots(), Members::new(1, "").secured());
    let words = format!("snapshot restore {file} --data-dir m0.etcd");
    output(&mut new.command(&built("etcdutl"), &words)).unwrap();
    let mut new = new.started();
    for _ in 0..2 {
        new.session(0).run("get {key: a} => {rev: 2, count: 1}");
        let listed = format!("m0, {}", new.url(100));
        new.wait_for("the new name", || {
            etcdctl(&new, "member list").find(&listed)
        });
        new.start(0);
    }
}

#[test]
fn force_new_cluster_drops_other_members_and_honours_wal_dir() {
    let (_old, [file, _]) = snapshots();
    let mut new =
        Members::new(3, "--force-new-cluster --wal-dir log").detection(FailureDetection::Default);
    let cluster = [0, 1, 2].map(|member| format!("m{member}={}", new.url(100 + member)));
    let words = format!(
        "snapshot restore {file} --data-dir m0.etcd --wal-dir log --name m0 \
         --initial-advertise-peer-urls {} --initial-cluster {}",
        new.url(100),
        cluster.join(",")
    );
    output(&mut new.command(&built("etcdutl"), &words)).unwrap();
    for _ in 0..2 {
        new.start(0);
        (new.session(0)).run("get {key: a} => {rev: 2} \n members {} => {members: [{}]}");
        new.flags.clear();
    }
}

#[test]
fn first_start_killed_after_creating_the_log_starts_over() {
    let ((_old, [file, _]), mut new) = (snapshots(), Members::new(1, ""));
    let restore = format!("restore {file} --data-dir m0.etcd");
    new.run(&restore).unwrap();
    new.shell("cp m0.etcd/restore.backup kept");
    new.start(0);
    new.wait_for_log(0, "ready to serve");
    new.kill(0);
    new.shell("cd m0.etcd; mv ../kept restore.backup; cd member/wal; rm meta.* first-flags.json");
    new.start(0);
    new.session(0).run("get {key: a} => {rev: 2, count: 1}");
    new.wait_for_log(0, "unfinished-1");
}

#[test]
fn restored_directory_conversion_resumes_after_a_kill_at_any_step() {
    let ((_old, [file, _]), mut members) = (snapshots(), Members::new(1, ""));
    etcdutl_restore(&members, 0, &file, "--data-dir fresh");
    // This start fails after the conversion.
    members.shell("cp -r fresh done");
    let words = members.words(0) + " --data-dir done --quorate wrong";
    assert_has(&members.run(&words).unwrap_err(), "KEY=VALUE");
    for state in [
        "cp -r fresh m0.etcd; cp done/restore.json m0.etcd",
        "cp -r fresh m0.etcd; cp done/restore.json m0.etcd; cd m0.etcd
         mkdir conversion.unfinished; echo half > conversion.unfinished/restore.backup",
        "cp -r fresh m0.etcd; cp done/restore.* m0.etcd; mkdir m0.etcd/etcdutl-1",
        "cp -r done m0.etcd",
        // In the last two states, the engine has already created its log.
        "mv last m0.etcd; cd m0.etcd; rm member/wal/first-flags.json; cp ../done/restore.* .",
        "mv last m0.etcd; cd m0.etcd; rm member/wal/first-flags.json; cp ../done/restore.json .",
    ] {
        members.shell(state);
        members.start(0);
        members.session(0).run("get {key: a} => {rev: 2, count: 1}");
        members.wait_for("our folder", || {
            fs::metadata(members.path("m0.etcd/member/snap")).ok()
        });
        members.kill(0);
        let names = members.shell("rm -rf last; mv m0.etcd last; ls last");
        assert!(
            !names.contains("restore.") && !names.contains("conversion"),
            "{names}"
        );
    }
    members.shell("cp -r done m0.etcd; rm m0.etcd/restore.backup");
    assert_has(&members.run(&members.words(0)).unwrap_err(), "is missing");
}

#[test]
fn directory_restored_by_etcdutl_replaces_existing_data() {
    let ((_old, [file, _]), mut members) = (snapshots(), Members::new(1, "").started());
    members.session(0).run("puts b b b");
    members.kill(0);
    etcdutl_restore(&members, 0, &file, "--data-dir fresh");
    members.shell("rm -r m0.etcd/member; mv fresh/member m0.etcd");
    members.start(0);
    (members.session(0)).run("get {key: a, end: z} => {rev: 2, kvs: [a]}");
}

#[test]
fn etcd_directories_that_are_not_fresh_restores_stay_untouched() {
    let ((mut old, [file, _]), ours) = (snapshots(), Members::new(1, ""));
    let refuses = |dir: &str, text: &str| {
        let list = || ours.shell(&format!("find {dir} -printf '%p %s %T@\\n'"));
        let before = list();
        let refusal = ours.run(&format!("{} --data-dir {dir}", ours.words(0)));
        assert_has(&refusal.unwrap_err(), text);
        assert_eq!(list(), before);
    };
    refuses(&old.path("m0.etcd"), "another process");
    // etcd raises the signal again after its shutdown, so its exit status is not a success.
    old.cluster.signal(0, Signal::TERM).unwrap();
    old.end_of(0);
    refuses(&old.path("m0.etcd"), "etcd has run on it");
    // The copy of a stopped member's database needs no hash.
    let copy = old.run("restore m0.etcd/member/snap/db --data-dir copy --skip-hash-check");
    assert_has(&copy.unwrap(), "1 keys");

    etcdutl_restore(&old, 0, &file, "--data-dir used");
    old.flags += " --data-dir used";
    let mut old = old.started();
    old.kill(0);
    refuses(&old.path("used"), "etcd has run on it");

    etcdutl_restore(&ours, 0, &file, "--data-dir mixed");
    fs::copy(&file, ours.path("mixed/member/snap/db")).unwrap();
    refuses("mixed", "does not belong to its WAL");
    ours.shell("truncate -s 9000 mixed/member/snap/db");
    refuses("mixed", "cut off at byte 9000");
    let wal = ours.path("mixed/member/wal/0000000000000000-0000000000000000.wal");
    let mut bytes = fs::read(&wal).unwrap();
    let name = bytes.windows(4).position(|part| part == b"\"m0\"").unwrap();
    bytes[name + 2] = b'1';
    fs::write(wal, bytes).unwrap();
    refuses("mixed", "is damaged at byte");
}

/// Starts one member of a three-member cluster for each entry of `files`. The member is restored
/// from that snapshot, or starts with an empty directory if the entry is `None`. A majority may
/// bootstrap, so that only the comparison of the data keeps the members apart.
fn started_on(files: &[Option<&String>]) -> Members {
    let mut members = Members::new(3, FOUND_WITH_MAJORITY).detection(FailureDetection::Default);
    for (member, file) in (0..).zip(files) {
        file.inspect(|file| etcdutl_restore(&members, member, file, ""));
    }
    (0..files.len() as u16).for_each(|member| members.start(member));
    members
}

#[test]
fn empty_or_differently_restored_member_forms_no_majority() {
    let (_old, [one, two]) = snapshots();
    let one = Some(&one);
    let two = Some(&two);
    let clusters = [&[one, None][..], &[one, None, None], &[one, two]].map(started_on);
    for members in &clusters {
        members
            .running()
            .for_each(|member| members.wait_for_peer_port(member));
    }
    // Elapsed time is the input: empty voters bootstrap if they discover no cluster within 2 s.
    pause(6000);
    std::thread::scope(|scope| {
        for (case, members) in clusters.iter().enumerate() {
            for member in members.running() {
                scope.spawn(move || assert!(!serves(members, member), "{case}: m{member}"));
            }
        }
    });
}

#[test]
fn member_restored_from_a_different_snapshot_than_its_two_peers_never_votes() {
    let (_old, [one, two]) = snapshots();
    let mut members = started_on(&[Some(&one), Some(&one), Some(&two)]);
    members.session(0).run("get {key: a} => {rev: 2}");
    members.wait_for_log(2, "another history");
    members.kill(1);
    assert!(!serves(&members, 2));
    assert!(members.session(0).call("put {key: b}").is_err());
}

#[test]
fn empty_member_copies_the_store_of_two_identically_restored_members() {
    let (_old, [one, _]) = snapshots();
    let members = started_on(&[Some(&one), Some(&one), None]);
    members.session(2).run("get {key: a} => {rev: 2, count: 1}");
}

#[test]
fn resumed_watch_never_hangs_after_any_sequence_of_force_new_cluster_and_restores() {
    let mut members = Members::new(2, "")
        .detection(FailureDetection::Default)
        .started();
    let put = |members: &Members| -> i64 {
        let response = members.session(0).call("put {key: a}").unwrap();
        response["header"]["revision"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap()
    };
    put(&members);
    etcdctl(&members, "snapshot save early");
    members.kill_all();
    (members.count, members.flags) = (1, "--force-new-cluster".to_owned());
    members.start(0);
    let mut seen = put(&members);
    etcdctl(&members, "snapshot save late");
    members.flags.clear();
    let bump = "--bump-revision 1000000000 --mark-compacted";
    for (file, flags) in [("late", bump), ("early", bump), ("early", "")] {
        members.kill(0);
        members.shell("rm -r m0.etcd");
        etcdutl_restore(&members, 0, file, flags);
        members.start(0);
        members.session(0).run(&format!(
            "get {{key: a}} => {{count: 1}}
             watch {{key: a, start_revision: {}}}
             next => {{canceled: true}}",
            seen + 1
        ));
        let earlier = std::mem::replace(&mut seen, put(&members));
        assert_eq!(seen > earlier, flags == bump, "{file} {flags}");
    }
}
