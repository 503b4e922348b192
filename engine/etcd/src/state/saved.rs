//! The bytes of a store, in snapshots and backups.
//!
//! A head comes first, then the leases, then the versions. Each is protobuf behind a length of four
//! bytes, big-endian. An empty message ends each list.

use super::entry::Entry;
use super::keys::Keys;
use super::store::{Cluster, Lease, Store};
use crate::api::messages::{Empty, KeyValue};
use crate::api::schema::{Message, messages};
use bytes::Bytes;
use std::io::{self, Read, Write};

const MESSAGE_BYTES_MAX: usize = 64 << 20;

messages! {
    Head { 1 revision: int64, 2 compacted: int64, 3 history_from: int64, 4 cluster: one(Cluster) }
}

pub fn save(store: &Store, out: &mut dyn Write) -> io::Result<()> {
    fn write(message: &impl Message, out: &mut dyn Write) -> io::Result<()> {
        let bytes = message.encode_to_vec();
        out.write_all(&(bytes.len() as u32).to_be_bytes())?;
        out.write_all(&bytes)
    }
    let keys = &store.keys;
    let head = Head {
        revision: keys.revision,
        compacted: keys.compacted,
        history_from: keys.history_from,
        cluster: Some(store.cluster.clone()),
    };
    write(&head, out)?;
    store
        .leases
        .values()
        .try_for_each(|lease| write(lease, out))?;
    write(&Empty {}, out)?;
    let (mut message, mut bytes) = (Vec::new(), 0);
    for entry in keys.versions() {
        let fields = entry.fields();
        message.clear();
        message.extend((fields.encoded_len() as u32).to_be_bytes());
        fields.encode(&mut message);
        out.write_all(&message)?;
        bytes += entry.counted_bytes();
    }
    // Not equal: Compact keeps a version that its own revision has replaced, and does not count it.
    assert!(keys.bytes <= bytes, "the quota counts only saved versions");
    write(&Empty {}, out)
}

pub fn load(input: &mut dyn Read) -> io::Result<Store> {
    let Head {
        revision,
        compacted,
        history_from,
        cluster,
    } = read(input)?.unwrap_or_default();
    check((1..1 << 62).contains(&revision) && (-1..=revision).contains(&compacted))?;
    check((compacted..=compacted + 1).contains(&history_from))?;
    let mut store = Store {
        keys: Keys::at(revision, -1, history_from),
        cluster: cluster.unwrap_or_default(),
        ..Store::default()
    };
    while let Some(lease) = read::<Lease>(input)? {
        store.leases.insert(lease.id, lease);
    }
    let mut last = i64::MIN;
    while let Some(kv) = read::<KeyValue>(input)? {
        check(kv.mod_revision <= revision && (last < history_from || last <= kv.mod_revision))?;
        last = kv.mod_revision;
        store.keys.adopt(&kv);
    }
    store.keys.compact(compacted);
    check(store.keys.bytes <= store.keys.versions().map(Entry::counted_bytes).sum::<i64>())?;
    Ok(store)
}

fn check(holds: bool) -> io::Result<()> {
    holds
        .then_some(())
        .ok_or_else(|| io::Error::other("the saved store is damaged"))
}

fn read<M: Message>(input: &mut dyn Read) -> io::Result<Option<M>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    check(length <= MESSAGE_BYTES_MAX)?;
    let mut bytes = vec![0; length];
    input.read_exact(&mut bytes)?;
    (length > 0)
        .then(|| M::decode(Bytes::from(bytes)).map_err(io::Error::other))
        .transpose()
}
