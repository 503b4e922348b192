//! Tests that the data of every release opens whole. Each release has left the directory of a
//! member in `stored`. With `REWRITE=1`, the test writes the directories that are missing.

use super::upgrade::release;
use crate::common::members::Members;
use quorate_testbed::archives;
use std::path::Path;

/// Writes keys and a lease with the release `commit`, before and after a snapshot.
fn store_directory(commit: &str, archive: &Path) {
    let flags = "--quorate metadata.log.max.record.bytes.between.snapshots=65536 \
                 --quorate internal.metadata.log.segment.bytes=65536";
    let mut members = Members::new(1, flags);
    members.program = release(commit);
    let mut members = members.started();
    let mut session = members.session(0);
    session.run("grant {ID: 1, TTL: 600} \n put {key: a, value: b, lease: 1}");
    for number in 0..100 {
        session.run(&format!(
            "put {{key: k{number}, value: {}}}",
            "v".repeat(2_000)
        ));
    }
    members.wait_for_log(0, "made a snapshot of the log");
    session.run("put {key: m, value: last}");
    members.stop(0);
    // Each start writes this file anew, and it names an absolute path. Its place depends on the
    // release.
    let settings = ["m0.etcd", "m0.etcd/member/wal"]
        .map(|directory| members.path(&format!("{directory}/commands.properties")));
    let settings = settings.iter().find(|path| Path::new(path).exists());
    std::fs::remove_file(settings.expect("the settings for commands")).unwrap();
    archives::pack(members.path("m0.etcd").as_ref(), archive).unwrap();
}

#[test]
fn stored_directory_of_each_earlier_release_opens_intact_and_accepts_writes() {
    // The first two releases have no `quorate-etcd`.
    for commit in &archives::RELEASES[2..] {
        let name = format!("tests/operations/stored/{commit}.tar.gz");
        let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
        if std::env::var_os("REWRITE").is_some() && !archive.exists() {
            store_directory(commit, &archive);
        }
        let mut members = Members::new(1, "");
        archives::unpack(&archive, members.path("m0.etcd").as_ref()).unwrap();
        members.start(0);
        members.session(0).run(
            "renew {ID: 1} => {TTL: 600}
             put {key: new, value: b}
             get {key: a, end: z, keys_only: true} => {count: 103, rev: 104}",
        );
    }
}
