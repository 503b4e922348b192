//! The backup file produced by `etcdctl snapshot save` and `quorate-etcd import`.
//!
//! The file uses etcd's format: a bbolt database followed by its SHA-256. It is written in two
//! passes: the first only computes the layout, so that the second can stream. Files being read are
//! untrusted.
//!
//! A cluster at state version 1 writes the format of release 0.3.0 instead: a title line, the
//! serialized store, zero padding to a multiple of 512 bytes (which etcdctl requires), and the
//! SHA-256 of all that.

mod buckets;
mod from_buckets;
mod page_reader;
mod page_writer;
mod pages;
mod to_buckets;

use super::auth::Auth;
use super::machine::Machine;
use super::saved::{load, save};
use super::store::Store;
use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use from_buckets::Database;
use quorate_engine::{Committed, Save, Snapshot, StateMachine};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;
use to_buckets::Layout;

pub use to_buckets::sort_bytes;

const TITLE: &[u8; 22] = b"quorate-etcd backup 1\n";
const BLOCK_BYTES: u64 = 512;
const HASH_BYTES: u64 = SHA256_OUTPUT_LEN as u64;

/// The decoded contents of a backup file.
#[derive(Debug)]
pub struct Backup {
    pub store: Store,
    /// The state version of a cluster that is restored from this backup.
    pub version: u16,
}

/// A writer that counts, and optionally hashes, the bytes written through it.
struct CountingWriter<W> {
    out: W,
    hash: Option<Context>,
    bytes: u64,
}

impl<W: Write> CountingWriter<W> {
    fn new(out: W, is_hashed: bool) -> Self {
        Self {
            out,
            hash: is_hashed.then(|| Context::new(&SHA256)),
            bytes: 0,
        }
    }

    fn digest(&mut self) -> Vec<u8> {
        let hash = self.hash.take();
        hash.map_or(Vec::new(), |hash| hash.finish().as_ref().to_vec())
    }
}

impl<W: Write> Write for CountingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.iter_mut().for_each(|hash| hash.update(bytes));
        self.bytes += bytes.len() as u64;
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A prepared backup, whose file size is known before it is written.
pub struct Plan<'a> {
    store: &'a Store,
    /// The bbolt page layout, or `None` for the version 1 format.
    layout: Option<Layout<'a>>,
    pub bytes: u64,
}

impl<'a> Plan<'a> {
    /// Computes the layout and size of a backup by scanning the whole store. The plan uses
    /// [`sort_bytes`] bytes of memory.
    pub fn of(store: &'a Store, version: u16) -> io::Result<Self> {
        let layout = (version > 1).then(|| Layout::of(store)).transpose()?;
        let bytes = match &layout {
            Some(layout) => layout.bytes(),
            None => write_version_1(store, &mut CountingWriter::new(io::sink(), false))?,
        };
        Ok(Self {
            store,
            layout,
            bytes: bytes + HASH_BYTES,
        })
    }

    pub fn write(&self, out: impl Write) -> io::Result<()> {
        let mut file = CountingWriter::new(out, true);
        match &self.layout {
            Some(layout) => layout.write(&mut file)?,
            None => drop(write_version_1(self.store, &mut file)?),
        }
        let digest = file.digest();
        file.write_all(&digest)?;
        assert_eq!(file.bytes, self.bytes, "both passes see the same store");
        file.flush()
    }
}

/// Writes a backup in the version 1 format, without the trailing hash, and returns its length.
fn write_version_1(store: &Store, file: &mut CountingWriter<impl Write>) -> io::Result<u64> {
    file.write_all(TITLE)?;
    save(store, 1, file)?;
    file.write_all(&[0; BLOCK_BYTES as usize][(file.bytes % BLOCK_BYTES) as usize..])?;
    Ok(file.bytes)
}

/// Writes a backup of `store` in etcd's format.
pub fn write(store: &Store, out: impl Write) -> io::Result<()> {
    Plan::of(store, Machine::VERSION)?.write(out)
}

/// Reads a backup in etcd's format or the version 1 format. Hash verification can be disabled only
/// for etcd's format.
pub fn read(mut file: impl Read + Seek, checks_hash: bool) -> io::Result<Backup> {
    let mut title = Vec::new();
    file.by_ref()
        .take(TITLE.len() as u64)
        .read_to_end(&mut title)?;
    if title == TITLE {
        check_hash(&mut file)?;
        file.seek(SeekFrom::Start(TITLE.len() as u64))?;
        let store = load(&mut BufReader::new(file))?;
        return Ok(Backup { store, version: 1 });
    }
    // Parse before checking the hash, because a parse error says where the damage is.
    let store = Database::open(&mut file)?.store()?;
    if checks_hash {
        check_hash(&mut file)?;
    }
    Ok(Backup {
        store,
        version: Machine::VERSION,
    })
}

/// Reads only the users and roles from a backup in etcd's format.
pub fn read_auth(mut file: impl Read + Seek) -> io::Result<Auth> {
    check_hash(&mut file)?;
    Database::open(file)?.auth()
}

/// Reads the consistent index of an etcd database, which is the index of the last Raft entry
/// applied to it.
pub fn read_consistent_index(file: impl Read + Seek) -> io::Result<Option<u64>> {
    Ok(Database::open(file)?.meta()?.consistent_index)
}

fn check_hash(file: &mut (impl Read + Seek)) -> io::Result<()> {
    let end = file.seek(SeekFrom::End(0))?;
    if end % BLOCK_BYTES != HASH_BYTES {
        return Err(io::Error::other(format!(
            "it ends at byte {end} without a hash, so it is damaged or cut off. Use another \
             backup. For a copy of etcd's member/snap/db, add --skip-hash-check"
        )));
    }
    file.rewind()?;
    let mut hashed = CountingWriter::new(io::sink(), true);
    let mut stated = Vec::new();
    io::copy(&mut file.by_ref().take(end - HASH_BYTES), &mut hashed)?;
    file.take(HASH_BYTES).read_to_end(&mut stated)?;
    if stated != hashed.digest() {
        return Err(io::Error::other(format!(
            "the hash at byte {} does not match the bytes before it, so the file is damaged. Use \
             another backup",
            end - HASH_BYTES
        )));
    }
    Ok(())
}

/// A state machine adapter that lets the engine save a store in the format of release 0.3.0.
struct Version1(Store);

impl StateMachine for Version1 {
    const NAME: &'static str = Machine::NAME;
    type Output = ();

    fn apply(&mut self, _: &Committed<'_>) -> io::Result<()> {
        Err(io::Error::other("this state is only for saving"))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        load(snapshot).map(|store| self.0 = store)
    }

    fn snapshot(&self) -> Option<Save> {
        let view = self.0.clone();
        Some(Box::new(move |out| save(&view, 1, out)))
    }
}

impl Backup {
    /// Writes the backup in the format from which the engine initializes a log. Equal stores
    /// produce identical bytes.
    pub fn write_for_engine(&self, path: &Path) -> io::Result<()> {
        if self.version == 1 {
            return quorate_engine::write_backup(&Version1(self.store.clone()), path);
        }
        let machine = Machine::default();
        machine.replace(self.store.clone());
        quorate_engine::write_backup(&machine, path)
    }
}
