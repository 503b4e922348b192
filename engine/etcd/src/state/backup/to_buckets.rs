//! Writes a store as an etcd database.
//!
//! The meta pages come first but refer to the last page, so a first pass only counts pages.
//! `storageVersion` is omitted, because older etcd releases would reject it.

use super::buckets::{self, Facts, StoredLease, revision_key};
use super::page_writer::Writer;
use super::pages::Meta;
use crate::state::auth::User;
use crate::state::entry::Entry;
use crate::state::keys::Keys;
use crate::state::store::Store;
use prost::Message;
use std::io::{self, Write};

/// A key version that predates the retained history, paired with its mod revision.
type PreHistoryVersion<'a> = (i64, &'a Entry);

pub struct Layout<'a> {
    store: &'a Store,
    /// The key versions that predate the retained history, sorted by revision as etcd's format
    /// requires.
    pre_history: Vec<PreHistoryVersion<'a>>,
    metas: [Meta; 2],
}

fn early(keys: &Keys) -> impl Iterator<Item = PreHistoryVersion<'_>> {
    (keys.versions().map(|entry| (entry.mod_revision(), entry)))
        .take_while(|(revision, _)| *revision < keys.history_from)
        .filter(|(_, entry)| entry.is_live())
}

/// Returns the size of the sort buffer needed to back up `store`, which dominates a backup's memory
/// usage. Scans the keys to compute it.
pub fn sort_bytes(store: &Store) -> usize {
    early(&store.keys).count() * size_of::<PreHistoryVersion<'_>>()
}

impl<'a> Layout<'a> {
    pub fn of(store: &'a Store) -> io::Result<Self> {
        let mut sorted = Vec::with_capacity(early(&store.keys).count());
        sorted.extend(early(&store.keys));
        sorted.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.key().cmp(b.1.key())));
        let metas = write_nodes(store, &sorted, &mut io::sink())?;
        Ok(Self {
            store,
            pre_history: sorted,
            metas,
        })
    }

    pub fn bytes(&self) -> u64 {
        self.metas[0].pages * self.metas[0].page_bytes
    }

    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        (self.metas.iter()).try_for_each(|meta| out.write_all(&meta.encode()))?;
        write_nodes(self.store, &self.pre_history, out).map(drop)
    }
}

fn write_nodes(
    store: &Store,
    early: &[PreHistoryVersion<'_>],
    out: &mut dyn Write,
) -> io::Result<[Meta; 2]> {
    let mut file = Writer::new(out);
    let keys = &store.keys;
    let auth = &store.auth;
    file.bucket(buckets::ALARM, [])?;
    let switches = [
        (buckets::AUTH_ENABLED.into(), vec![auth.is_enabled.into()]),
        (
            buckets::AUTH_REVISION.into(),
            auth.revision.to_be_bytes().into(),
        ),
    ];
    file.bucket(buckets::AUTH, switches)?;
    let roles = auth.roles();
    file.bucket(
        buckets::ROLES,
        roles.map(|role| (role.name.clone().into(), role.encode_to_vec())),
    )?;
    let users = auth.users().map(|user| User {
        since: 0,
        ..user.clone()
    });
    file.bucket(
        buckets::USERS,
        users.map(|user| (user.name.clone().into(), user.encode_to_vec())),
    )?;
    file.bucket(buckets::CLUSTER, [])?;
    file.bucket(buckets::KEY, versions(keys, early))?;
    // In byte order, negative IDs sort last.
    let leases = store.leases.range(0..).chain(store.leases.range(..0));
    let leases = leases.map(|(&id, lease)| {
        let value = StoredLease { id, ttl: lease.ttl }.encode_to_vec();
        (id.to_be_bytes().into(), value)
    });
    file.bucket(buckets::LEASE, leases)?;
    file.bucket(buckets::MEMBERS, [])?;
    file.bucket(buckets::REMOVED_MEMBERS, [])?;
    let marks = [buckets::FINISHED_COMPACT, buckets::SCHEDULED_COMPACT]
        .map(|name| (name.into(), revision_key(keys.compacted, 0)));
    file.bucket(
        buckets::META,
        marks.into_iter().filter(|_| keys.compacted >= 0),
    )?;
    let facts = Facts {
        cluster_id: store.cluster.id,
        earlier_terms: store.cluster.earlier_terms,
        bump: store.cluster.bump,
        history_from: keys.history_from,
    };
    file.bucket(
        buckets::QUORATE_BUCKET,
        [(buckets::METADATA_KEY.into(), facts.encode_to_vec())],
    )?;
    file.finish()
}

fn versions<'a>(
    keys: &'a Keys,
    early: &'a [PreHistoryVersion<'a>],
) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let history = (keys.history()).changes(keys.positions_from(keys.history_from));
    let mut entries = (early.iter().map(|one| one.1)).chain(history.map(|change| &change.new));
    // An empty store has revision 1.
    let mut revision = 1;
    let mut steps = 0;
    std::iter::from_fn(move || {
        let entry = entries.next();
        let next = entry.map_or(keys.revision, Entry::mod_revision);
        let is_new = std::mem::replace(&mut revision, next) != next;
        steps = if is_new { 1 } else { steps + 1 };
        let mut key = revision_key(revision, steps - 1);
        let mut value = Vec::new();
        let Some(entry) = entry else {
            // An empty value only carries the revision, as after `etcdutl --bump-revision`.
            return is_new.then_some((key, value));
        };
        let mut fields = entry.fields();
        if !entry.is_live() {
            key.push(buckets::TOMBSTONE);
            fields.mod_revision = 0;
        }
        value.reserve_exact(fields.encoded_len());
        fields.encode(&mut value);
        Some((key, value))
    })
}
