//! The backup file produced by `etcdctl snapshot save` and `quorate-etcd import`.
//!
//! The file uses etcd's format: a bbolt database followed by its SHA-256. It is written in two
//! passes: the first only computes the layout, so that the second can stream. Files being read are
//! untrusted.
//!
//! Up to release 0.8.0, a cluster at state version 1 wrote another format, which is still read: a
//! title line, the serialized store, zero padding to a multiple of 512 bytes (which etcdctl
//! requires), and the SHA-256 of all that.

mod buckets;
mod from_buckets;
mod page_reader;
mod page_writer;
mod pages;
mod to_buckets;

use super::auth::Auth;
use super::machine::EtcdStateMachine;
use super::saved::load_store;
use super::store::Store;
use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use from_buckets::BboltDatabase;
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
}

/// A writer that counts and hashes the bytes written through it.
struct CountingWriter<W> {
    out: W,
    hash: Context,
    bytes_written: u64,
}

impl<W: Write> CountingWriter<W> {
    fn new(out: W) -> Self {
        Self {
            out,
            hash: Context::new(&SHA256),
            bytes_written: 0,
        }
    }

    fn digest(&self) -> Vec<u8> {
        self.hash.clone().finish().as_ref().to_vec()
    }
}

impl<W: Write> Write for CountingWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.update(bytes);
        self.bytes_written += bytes.len() as u64;
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

/// A prepared backup, whose file size is known before it is written.
pub struct PreparedBackup<'a> {
    layout: BboltLayout<'a>,
    pub file_bytes: u64,
}

impl<'a> PreparedBackup<'a> {
    /// Computes the layout and size of a backup by scanning the whole store. The plan uses
    /// [`sort_buffer_bytes`] bytes of memory.
    pub fn from_store(store: &'a Store) -> io::Result<Self> {
        let layout = BboltLayout::from_store(store)?;
        let file_bytes = layout.file_bytes() + HASH_BYTES;
        Ok(Self { layout, file_bytes })
    }

    pub fn write(&self, out: impl Write) -> io::Result<()> {
        let mut file = CountingWriter::new(out);
        self.layout.write(&mut file)?;
        let digest = file.digest();
        file.write_all(&digest)?;
        assert_eq!(
            file.bytes_written, self.file_bytes,
            "both passes see the same store"
        );
        file.flush()
    }
}

/// Writes a backup of `store` in etcd's format.
pub fn write(store: &Store, out: impl Write) -> io::Result<()> {
    PreparedBackup::from_store(store)?.write(out)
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
        return Ok(Backup { store });
    }
    // Parse before checking the hash, because a parse error says where the damage is.
    let store = BboltDatabase::open(&mut file)?.read_store()?;
    if checks_hash {
        check_hash(&mut file)?;
    }
    Ok(Backup { store })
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
    let mut hashed = CountingWriter::new(io::sink());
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

impl Backup {
    /// Writes the backup in the format from which the engine initializes a log. Equal stores
    /// produce identical bytes.
    pub fn write_in_engine_format(&self, path: &Path) -> io::Result<()> {
        let machine = EtcdStateMachine::default();
        machine.replace_store(self.store.clone());
        quorate_engine::write_backup(&machine, path)
    }
}
