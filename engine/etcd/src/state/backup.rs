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
use super::machine::EtcdStateMachine;
use super::saved::{load_store, save_store};
use super::store::Store;
use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use from_buckets::BboltDatabase;
use quorate_engine::{Committed, Save, Snapshot, StateMachine};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};
use std::path::Path;
use to_buckets::BboltLayout;

pub use to_buckets::sort_buffer_bytes;

const VERSION_1_MAGIC: &[u8; 22] = b"quorate-etcd backup 1\n";
const PADDING_BLOCK_BYTES: u64 = 512;
const HASH_BYTES: u64 = SHA256_OUTPUT_LEN as u64;

/// The decoded contents of a backup file.
#[derive(Debug)]
pub struct Backup {
    pub store: Store,
    /// The state version of a cluster that is restored from this backup.
    pub state_version: u16,
}

/// A writer that counts, and optionally hashes, the bytes written through it.
struct CountingWriter<W> {
    out: W,
    hash: Option<Context>,
    bytes_written: u64,
}

impl<W: Write> CountingWriter<W> {
    fn new(out: W, is_hashed: bool) -> Self {
        Self {
            out,
            hash: is_hashed.then(|| Context::new(&SHA256)),
            bytes_written: 0,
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
        self.bytes_written += bytes.len() as u64;
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A prepared backup, whose file size is known before it is written.
pub struct PreparedBackup<'a> {
    store: &'a Store,
    /// The bbolt page layout, or `None` for the version 1 format.
    bbolt_layout: Option<BboltLayout<'a>>,
    pub file_bytes: u64,
}

impl<'a> PreparedBackup<'a> {
    /// Computes the layout and size of a backup by scanning the whole store. The plan uses
    /// [`sort_buffer_bytes`] bytes of memory.
    pub fn from_store(store: &'a Store, version: u16) -> io::Result<Self> {
        let bbolt_layout = (version > 1)
            .then(|| BboltLayout::from_store(store))
            .transpose()?;
        let bytes = match &bbolt_layout {
            Some(layout) => layout.file_bytes(),
            None => write_version_1(store, &mut CountingWriter::new(io::sink(), false))?,
        };
        Ok(Self {
            store,
            bbolt_layout,
            file_bytes: bytes + HASH_BYTES,
        })
    }

    pub fn write(&self, out: impl Write) -> io::Result<()> {
        let mut file = CountingWriter::new(out, true);
        match &self.bbolt_layout {
            Some(layout) => layout.write(&mut file)?,
            None => drop(write_version_1(self.store, &mut file)?),
        }
        let digest = file.digest();
        file.write_all(&digest)?;
        assert_eq!(
            file.bytes_written, self.file_bytes,
            "both passes see the same store"
        );
        file.flush()
    }
}

/// Writes a backup in the version 1 format, without the trailing hash, and returns its length.
fn write_version_1(store: &Store, file: &mut CountingWriter<impl Write>) -> io::Result<u64> {
    file.write_all(VERSION_1_MAGIC)?;
    save_store(store, 1, file)?;
    file.write_all(
        &[0; PADDING_BLOCK_BYTES as usize][(file.bytes_written % PADDING_BLOCK_BYTES) as usize..],
    )?;
    Ok(file.bytes_written)
}

/// Writes a backup of `store` in etcd's format.
pub fn write(store: &Store, out: impl Write) -> io::Result<()> {
    PreparedBackup::from_store(store, EtcdStateMachine::VERSION)?.write(out)
}

/// Reads a backup in etcd's format or the version 1 format. Hash verification can be disabled only
/// for etcd's format.
pub fn read(mut file: impl Read + Seek, checks_hash: bool) -> io::Result<Backup> {
    let mut title = Vec::new();
    file.by_ref()
        .take(VERSION_1_MAGIC.len() as u64)
        .read_to_end(&mut title)?;
    if title == VERSION_1_MAGIC {
        check_hash(&mut file)?;
        file.seek(SeekFrom::Start(VERSION_1_MAGIC.len() as u64))?;
        let store = load_store(&mut BufReader::new(file))?;
        return Ok(Backup {
            store,
            state_version: 1,
        });
    }
    // Parse before checking the hash, because a parse error says where the damage is.
    let store = BboltDatabase::open(&mut file)?.read_store()?;
    if checks_hash {
        check_hash(&mut file)?;
    }
    Ok(Backup {
        store,
        state_version: EtcdStateMachine::VERSION,
    })
}

/// Reads only the users and roles from a backup in etcd's format.
pub fn read_auth(mut file: impl Read + Seek) -> io::Result<Auth> {
    check_hash(&mut file)?;
    BboltDatabase::open(file)?.read_auth()
}

/// Reads the consistent index of an etcd database, which is the index of the last Raft entry
/// applied to it.
pub fn read_consistent_index(file: impl Read + Seek) -> io::Result<Option<u64>> {
    Ok(BboltDatabase::open(file)?
        .read_meta_bucket()?
        .consistent_index)
}

fn check_hash(file: &mut (impl Read + Seek)) -> io::Result<()> {
    let end = file.seek(SeekFrom::End(0))?;
    if end % PADDING_BLOCK_BYTES != HASH_BYTES {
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
struct Version1StateMachine(Store);

impl StateMachine for Version1StateMachine {
    const NAME: &'static str = EtcdStateMachine::NAME;
    type Output = ();

    fn apply(&mut self, _: &Committed<'_>) -> io::Result<()> {
        Err(io::Error::other("this state is only for saving"))
    }

    fn restore(&mut self, snapshot: &mut Snapshot<'_>) -> io::Result<()> {
        load_store(snapshot).map(|store| self.0 = store)
    }

    fn snapshot(&self) -> Option<Save> {
        let view = self.0.clone();
        Some(Box::new(move |out| save_store(&view, 1, out)))
    }
}

impl Backup {
    /// Writes the backup in the format from which the engine initializes a log. Equal stores
    /// produce identical bytes.
    pub fn write_in_engine_format(&self, path: &Path) -> io::Result<()> {
        if self.state_version == 1 {
            return quorate_engine::write_backup(&Version1StateMachine(self.store.clone()), path);
        }
        let machine = EtcdStateMachine::default();
        machine.replace_store(self.store.clone());
        quorate_engine::write_backup(&machine, path)
    }
}
