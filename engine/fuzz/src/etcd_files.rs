//! Fuzzes the readers for etcd's snapshot file and WAL in `quorate-etcd`.
//!
//! A snapshot file has at least 50 KiB, so an input is interpreted as a list of edits to a valid
//! file.

use bytes::Bytes;
use quorate_etcd::api::framing::WireFormat;
use quorate_etcd::start::wal;
use quorate_etcd::state::backup;
use quorate_etcd::state::saved::{load_store, save_store};
use quorate_etcd::state::store::{Command, Store};
use std::io::Cursor;
use std::sync::LazyLock;

const PAGE_BYTES: usize = 4096;

/// A valid snapshot file with a branch page, leases, and revisions before and after a compaction.
static VALID_SNAPSHOT_FILE: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let large = format!(
        r#"{{"put":{{"key":"Yw","value":"{}"}}}}"#,
        "A".repeat(21_800)
    );
    let mut store = Store::default();
    for json in [
        r#"{"grant":{"ID":1,"TTL":9}}"#,
        r#"{"put":{"key":"YQ","value":"dg","lease":1}}"#,
        r#"{"put":{"key":"Yg"}}"#,
        r#"{"put":{"key":"ZA"}}"#,
        r#"{"delete":{"key":"Yg"}}"#,
        r#"{"put":{"key":"YQ"}}"#,
        &large,
        r#"{"put":{"key":"Yg","lease":1}}"#,
        r#"{"delete":{"key":"YQ","range_end":"AA"}}"#,
        r#"{"compact":{"revision":5}}"#,
    ] {
        let command = WireFormat::Json.decode(Bytes::from(json.to_owned()));
        let command = Command {
            quota: 1 << 20,
            ..command.expect("a command")
        };
        store.apply(&command).expect("a sound command");
    }
    encode_snapshot_file(&store)
});

fn encode_snapshot_file(store: &Store) -> Vec<u8> {
    let mut file = Vec::new();
    backup::write(store, &mut file).expect("memory takes it");
    file
}

/// Recomputes the FNV-1a checksums of the two meta pages.
fn fix_meta_page_checksums(file: &mut [u8]) {
    for page in file.chunks_mut(PAGE_BYTES).take(2) {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        let hash = page[16..72].iter().fold(0xcbf2_9ce4_8422_2325, step);
        page[72..80].copy_from_slice(&hash.to_le_bytes());
    }
}

/// Checks that no file makes the readers panic, and that an accepted snapshot can be loaded and
/// written again.
///
/// Every three bytes of `data` encode one edit: a page, a position in its first 512 bytes, and the
/// new byte.
pub fn etcd_files(data: &[u8]) {
    let _ = wal::parse(data);
    let _ = backup::read(Cursor::new(data), false);
    let mut file = VALID_SNAPSHOT_FILE.clone();
    let pages = file.len() / PAGE_BYTES;
    for &[page, place, byte] in data.as_chunks().0 {
        let (page, half) = (usize::from(page & 127) % pages, usize::from(page >> 7));
        file[page * PAGE_BYTES + half * 256 + usize::from(place)] = byte;
    }
    fix_meta_page_checksums(&mut file);
    let mut store = match backup::read(Cursor::new(&file), false) {
        Ok(backup) => backup.store,
        Err(error) => return assert!(error.to_string().contains("page"), "{error}"),
    };
    let mut saved = Vec::new();
    save_store(&store, 2, &mut saved).expect("memory takes it");
    assert_eq!(load_store(&mut &*saved).expect("it was just saved"), store);
    let written = encode_snapshot_file(&store);
    let again = backup::read(Cursor::new(&written), true).expect("it was just written");
    assert!(encode_snapshot_file(&again.store) == written);
    store.on_restored(0);
    store.keys.compact(store.keys.revision);
    store.keys.free_compacted_changes(u64::MAX);
}
