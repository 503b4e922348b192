//! etcd's snapshot file and WAL, as `quorate-etcd` reads them.
//!
//! A file has at least 50 KiB, so an input is a list of changes to a sound one.

use bytes::Bytes;
use quorate_etcd::api::framing::Format;
use quorate_etcd::start::wal;
use quorate_etcd::state::backup;
use quorate_etcd::state::saved::{load, save};
use quorate_etcd::state::store::{Command, Store};
use std::io::Cursor;
use std::sync::LazyLock;

const PAGE_BYTES: usize = 4096;

/// It has a branch, leases, and versions on both sides of a Compact.
static SOUND: LazyLock<Vec<u8>> = LazyLock::new(|| {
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
        let command = Format::Json.decode(Bytes::from(json.to_owned()));
        let command = Command {
            quota: 1 << 20,
            ..command.expect("a command")
        };
        store.apply(&command).expect("a sound command");
    }
    file_of(&store)
});

fn file_of(store: &Store) -> Vec<u8> {
    let mut file = Vec::new();
    backup::write(store, &mut file).expect("memory takes it");
    file
}

/// Gives the first two pages correct checksums (FNV-1a).
fn seal(file: &mut [u8]) {
    for page in file.chunks_mut(PAGE_BYTES).take(2) {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        let hash = page[16..72].iter().fold(0xcbf2_9ce4_8422_2325, step);
        page[72..80].copy_from_slice(&hash.to_le_bytes());
    }
}

/// No file stops the reader. A member can load what it accepts, and write it again.
///
/// Each three bytes of `data` are a page, a place in its first bytes, and the new byte there.
pub fn etcd_files(data: &[u8]) {
    let _ = wal::parse(data);
    let _ = backup::read(Cursor::new(data), false);
    let mut file = SOUND.clone();
    let pages = file.len() / PAGE_BYTES;
    for &[page, place, byte] in data.as_chunks().0 {
        let (page, half) = (usize::from(page & 127) % pages, usize::from(page >> 7));
        file[page * PAGE_BYTES + half * 256 + usize::from(place)] = byte;
    }
    seal(&mut file);
    let mut store = match backup::read(Cursor::new(&file), false) {
        Ok(backup) => backup.store,
        Err(error) => return assert!(error.to_string().contains("page"), "{error}"),
    };
    let mut saved = Vec::new();
    save(&store, 2, &mut saved).expect("memory takes it");
    assert_eq!(load(&mut &*saved).expect("it was just saved"), store);
    let written = file_of(&store);
    let again = backup::read(Cursor::new(&written), true).expect("it was just written");
    assert!(file_of(&again.store) == written);
    store.on_restored(0);
    store.keys.compact(store.keys.revision);
    store.keys.sweep(u64::MAX);
}
