//! The file of `etcdctl snapshot save` and of `import`.
//!
//! It has a line of text, the saved store, zeros up to a multiple of 512, and the SHA-256 of all
//! that. etcdctl demands this length.

use super::saved::{load, save};
use super::store::Store;
use aws_lc_rs::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use std::io::{self, BufReader, Read, Seek, SeekFrom, Write};

const TITLE: &[u8; 22] = b"quorate-etcd backup 1\n";

struct Hashed<W> {
    out: W,
    hash: Context,
    bytes: usize,
}

impl<W: Write> Hashed<W> {
    fn new(out: W) -> Self {
        Self {
            out,
            hash: Context::new(&SHA256),
            bytes: 0,
        }
    }
}

impl<W: Write> Write for Hashed<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.hash.update(bytes);
        self.bytes += bytes.len();
        self.out.write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }
}

pub fn write(store: &Store, out: impl Write) -> io::Result<()> {
    let mut file = Hashed::new(out);
    file.write_all(TITLE)?;
    save(store, 1, &mut file)?;
    file.write_all(&[0; 512][file.bytes % 512..])?;
    file.out.write_all(file.hash.finish().as_ref())?;
    file.out.flush()
}

pub fn read(mut file: impl Read + Seek) -> io::Result<Store> {
    let mut title = Vec::new();
    file.by_ref()
        .take(TITLE.len() as u64)
        .read_to_end(&mut title)?;
    if title != TITLE {
        return Err(io::Error::other(match title.get(16..20) {
            Some([0xED, 0xDA, 0x0C, 0xED]) => {
                "it is a snapshot of etcd. Restore it with etcdutl, start etcd on it, and run \
                 `quorate-etcd import`"
            }
            _ => {
                "it is no file of `etcdctl snapshot save` or `quorate-etcd import` of this \
                 release. See \"Backups\" in docs/etcd.md"
            }
        }));
    }
    let length = file
        .seek(SeekFrom::End(0))?
        .saturating_sub(SHA256_OUTPUT_LEN as u64);
    file.rewind()?;
    let (mut hashed, mut stated) = (Hashed::new(io::sink()), Vec::new());
    io::copy(&mut file.by_ref().take(length), &mut hashed)?;
    file.read_to_end(&mut stated)?;
    if stated != hashed.hash.finish().as_ref() {
        return Err(io::Error::other(
            "it is damaged or cut off. Use another backup",
        ));
    }
    file.seek(SeekFrom::Start(TITLE.len() as u64))?;
    load(&mut BufReader::new(file))
}
