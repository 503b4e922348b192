//! The serialization format of a store, used in snapshots and backups.
//!
//! A header comes first, then the leases, then the key versions. Each is a protobuf message with a
//! four-byte big-endian length prefix. An empty message terminates each list.
//!
//! Version 2 adds header fields, and appends the lists of users and roles. Version 4 adds the ages
//! of leases to the header.

use super::auth::Auth;
use super::entry::Entry;
use super::keys::MvccStore;
use super::roster::Roster;
use super::store::{Cluster, Lease, Store};
use crate::api::messages::{Empty, KeyValue};
use crate::api::schema::{Message, messages};
use bytes::Bytes;
use quorate_engine::internal::SavedAges;
use std::io::{self, Read, Write};

const MESSAGE_BYTES_MAX: usize = 64 << 20;

messages! {
    /// The header of a serialized store. `auth_revision` is 0 in format version 1.
    Head {
        1 revision: int64, 2 compacted: int64, 3 history_from: int64, 4 cluster: one(Cluster),
        5 auth_revision: uint64, 6 has_auth: bool, 7 roster: one(Roster), 8 lease_ages: bytes,
        9 lease_ages_generation: uint64
    }
}

pub fn save_store(store: &Store, version: u16, out: &mut dyn Write) -> io::Result<()> {
    fn write(message: &impl Message, out: &mut dyn Write) -> io::Result<()> {
        let bytes = message.encode_to_vec();
        out.write_all(&(bytes.len() as u32).to_be_bytes())?;
        out.write_all(&bytes)
    }
    let keys = &store.keys;
    let auth = &store.auth;
    if version < 2 && (*auth != Auth::default() || store.roster != Roster::default()) {
        return Err(io::Error::other(
            "version 1 cannot hold users or added members",
        ));
    }
    let head = Head {
        revision: keys.revision,
        compacted: keys.compact_revision,
        history_from: keys.oldest_watchable_revision,
        cluster: Some(store.cluster.clone()),
        auth_revision: if version < 2 { 0 } else { auth.revision },
        has_auth: auth.is_enabled,
        roster: (version >= 2).then(|| store.roster.clone()),
        lease_ages: match store.lease_ages_generation {
            0 => Bytes::new(),
            _ => store.lease_ages.to_record().encode().into(),
        },
        lease_ages_generation: store.lease_ages_generation,
    };
    write(&head, out)?;
    store
        .leases
        .values()
        .try_for_each(|lease| write(lease, out))?;
    write(&Empty {}, out)?;
    let mut message = Vec::new();
    let mut bytes = 0;
    for entry in keys.retained_versions() {
        let fields = entry.fields();
        message.clear();
        message.extend((fields.encoded_len() as u32).to_be_bytes());
        fields.encode(&mut message);
        out.write_all(&message)?;
        bytes += entry.quota_bytes();
    }
    // The sizes can differ: a version that was written and replaced within the compaction revision
    // is retained but not counted.
    assert!(
        keys.used_quota_bytes <= bytes,
        "the quota counts only saved versions"
    );
    if version >= 2 {
        write(&Empty {}, out)?;
        auth.users().try_for_each(|user| write(user, out))?;
        write(&Empty {}, out)?;
        auth.roles().try_for_each(|role| write(role, out))?;
    }
    write(&Empty {}, out)
}

pub fn load_store(input: &mut dyn Read) -> io::Result<Store> {
    let Head {
        revision,
        compacted,
        history_from,
        cluster,
        auth_revision,
        has_auth,
        roster,
        lease_ages,
        lease_ages_generation,
    } = read_message(input)?.unwrap_or_default();
    ensure_valid_data((1..1 << 62).contains(&revision) && (-1..=revision).contains(&compacted))?;
    ensure_valid_data((compacted..=compacted + 1).contains(&history_from))?;
    let mut store = Store {
        keys: MvccStore::empty_at_revision(revision, -1, history_from),
        cluster: cluster.unwrap_or_default(),
        roster: roster.unwrap_or_default(),
        lease_ages: SavedAges::decode_from(&mut &*lease_ages).unwrap_or_default(),
        lease_ages_generation,
        ..Store::default()
    };
    ensure_valid_data((0..1 << 60).contains(&store.cluster.bump.unwrap_or(0)))?;
    while let Some(lease) = read_message::<Lease>(input)? {
        store.leases.insert(lease.id, lease);
    }
    let mut last = i64::MIN;
    while let Some(kv) = read_message::<KeyValue>(input)? {
        ensure_valid_data(
            kv.mod_revision <= revision && (last < history_from || last <= kv.mod_revision),
        )?;
        last = kv.mod_revision;
        store.keys.import_version(&kv);
    }
    store.keys.compact(compacted);
    ensure_valid_data(
        store.keys.used_quota_bytes
            <= store
                .keys
                .retained_versions()
                .map(Entry::quota_bytes)
                .sum::<i64>(),
    )?;
    if auth_revision > 0 {
        store.auth = Auth::from_parts(
            has_auth,
            auth_revision,
            read_message_list(input)?,
            read_message_list(input)?,
        );
    }
    Ok(store)
}

fn read_message_list<M: Message>(input: &mut dyn Read) -> io::Result<Vec<M>> {
    std::iter::from_fn(|| read_message(input).transpose()).collect()
}

fn ensure_valid_data(holds: bool) -> io::Result<()> {
    holds
        .then_some(())
        .ok_or_else(|| io::Error::other("the saved store is damaged"))
}

fn read_message<M: Message>(input: &mut dyn Read) -> io::Result<Option<M>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_be_bytes(length) as usize;
    ensure_valid_data(length <= MESSAGE_BYTES_MAX)?;
    let mut bytes = vec![0; length];
    input.read_exact(&mut bytes)?;
    (length > 0)
        .then(|| M::decode(Bytes::from(bytes)).map_err(io::Error::other))
        .transpose()
}
