//! Counts the bytes that a restore and `copy-keys` write and read.

use super::undo::open;
use super::{Archive, single_voter};
use crate::common::{Started, TestResult, WAIT_TIMEOUT, quorate};
use std::fs;

/// Returns the bytes that a process has written and read by system calls. That excludes a restore's
/// own pass over the backup, which is mapped into memory.
fn written_and_read(pid: u32) -> TestResult<[u64; 2]> {
    let counters = fs::read_to_string(format!("/proc/{pid}/io"))?;
    Ok(["wchar: ", "rchar: "].map(|name| {
        let value = counters.lines().find_map(|line| line.strip_prefix(name));
        value.and_then(|text| text.parse().ok()).expect("a counter")
    }))
}

/// Returns the counts of a restored voter and of a scratch quorum, once they have served a key.
fn costs_of_restores(archive: &Archive) -> TestResult<[[u64; 2]; 2]> {
    archive.restore(&[]).expect_success();
    let mut restored = Started::new(1)?;
    restored.start_new(1, &["--from", &archive.backup]);
    assert_eq!(restored.get("key"), "first");
    let (scratch, opened) = open(archive, &[])?;
    let address = opened["bootstrap_server"].as_str().expect("an address");
    quorate(
        &["get", "key", "--bootstrap-server", address],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    Ok([
        written_and_read(restored.pid(1))?,
        written_and_read(scratch.id())?,
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_writes_its_backup_once_and_copy_keys_reads_only_its_keys() -> TestResult {
    let (nodes, archive) = (single_voter()?, Archive::new());
    nodes.put("jobs/old", "1");
    archive.update_from(&nodes, &[]);
    let small = costs_of_restores(&archive)?;
    let client = quorate_client::connect(nodes.client(1)).await?;
    for index in 0..100 {
        client
            .put(format!("other/{index}"), vec![b'x'; 600_000])
            .await?;
    }
    nodes.put("jobs/new", "2");
    archive.update_from(&nodes, &[]);
    let large = costs_of_restores(&archive)?;
    let size = fs::metadata(&archive.backup)?.len();
    let percent = |process: usize, counter: usize| {
        100 * large[process][counter].saturating_sub(small[process][counter]) / size
    };
    let [start, scratch] = [0, 1].map(|process| [percent(process, 0), percent(process, 1)]);
    // The node reads the records once for its key index. A scratch quorum also reads the archive,
    // and begins the background check of its snapshot.
    assert!(start[0] <= 130 && start[1] <= 150, "{start:?}");
    assert!(scratch[0] <= 130 && scratch[1] <= 330, "{scratch:?}");

    nodes.until_done(&["delete", "--prefix", "jobs/"]);
    let (scratch, opened) = open(&archive, &[])?;
    let from = opened["bootstrap_server"].as_str().expect("an address");
    quorate(
        &["get", "key", "--bootstrap-server", from],
        "",
        WAIT_TIMEOUT,
    )
    .expect_success();
    let [_, before] = written_and_read(scratch.id())?;
    let copied = nodes.until_done(&["copy-keys", "jobs/", "--from", from]);
    assert_eq!(copied, "jobs/new\njobs/old\n");
    // The background check of the snapshot adds up to 4 MiB in each second.
    let read = written_and_read(scratch.id())?[1] - before;
    assert!(read < size * 3 / 4, "{read} of {size} bytes");
    Ok(())
}
