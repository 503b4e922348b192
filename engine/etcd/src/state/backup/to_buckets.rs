//! Writes a store as an etcd database.
//!
//! The meta pages come first but refer to the last page, so a first pass only counts pages.
//! `storageVersion` is omitted, because older etcd releases would reject it.

use super::buckets::{self, Facts, StoredLease, encode_revision_key};
use super::page_writer::Writer;
use super::pages::MetaPage;
use crate::state::auth::User;
use crate::state::entry::Entry;
use crate::state::keys::MvccStore;
use crate::state::store::Store;
use prost::Message;
use std::io::{self, Write};

/// A key version that predates the retained history, paired with its mod revision.
type PreCompactionVersion<'a> = (i64, &'a Entry);

pub struct BboltLayout<'a> {
    store: &'a Store,
    /// The key versions that predate the retained history, sorted by revision as etcd's format
    /// requires.
    pre_compaction_versions: Vec<PreCompactionVersion<'a>>,
    meta_pages: [MetaPage; 2],
}

fn pre_compaction_versions(keys: &MvccStore) -> impl Iterator<Item = PreCompactionVersion<'_>> {
    (keys
        .retained_versions()
        .map(|entry| (entry.mod_revision(), entry)))
    .take_while(|(revision, _)| *revision < keys.oldest_watchable_revision)
    .filter(|(_, entry)| entry.is_live())
}

/// Returns the size of the sort buffer needed to back up `store`, which dominates a backup's memory
/// usage. Scans the keys to compute it.
pub fn sort_buffer_bytes(store: &Store) -> usize {
    pre_compaction_versions(&store.keys).count() * size_of::<PreCompactionVersion<'_>>()
}

impl<'a> BboltLayout<'a> {
    pub fn from_store(store: &'a Store) -> io::Result<Self> {
        let mut sorted = Vec::with_capacity(pre_compaction_versions(&store.keys).count());
        sorted.extend(pre_compaction_versions(&store.keys));
        sorted.sort_unstable_by(|a, b| a.0.cmp(&b.0).then_with(|| a.1.key().cmp(b.1.key())));
        let meta_pages = write_data_pages(store, &sorted, &mut io::sink())?;
        Ok(Self {
            store,
            pre_compaction_versions: sorted,
            meta_pages,
        })
    }

    pub fn file_bytes(&self) -> u64 {
        self.meta_pages[0].page_count * self.meta_pages[0].page_bytes
    }

    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        (self.meta_pages.iter()).try_for_each(|meta| out.write_all(&meta.encode()))?;
        write_data_pages(self.store, &self.pre_compaction_versions, out).map(drop)
    }
}

fn write_data_pages(
    store: &Store,
    early: &[PreCompactionVersion<'_>],
    out: &mut dyn Write,
) -> io::Result<[MetaPage; 2]> {
    let mut file = Writer::new(out);
    let keys = &store.keys;
    let auth = &store.auth;
    file.write_bucket(buckets::ALARM_BUCKET, [])?;
    let switches = [
        (
            buckets::AUTH_ENABLED_KEY.into(),
            vec![auth.is_enabled.into()],
        ),
        (
            buckets::AUTH_REVISION_KEY.into(),
            auth.revision.to_be_bytes().into(),
        ),
    ];
    file.write_bucket(buckets::AUTH_BUCKET, switches)?;
    let roles = auth.roles();
    file.write_bucket(
        buckets::ROLES_BUCKET,
        roles.map(|role| (role.name.clone().into(), role.encode_to_vec())),
    )?;
    let users = auth.users().map(|user| User {
        since: 0,
        ..user.clone()
    });
    file.write_bucket(
        buckets::USERS_BUCKET,
        users.map(|user| (user.name.clone().into(), user.encode_to_vec())),
    )?;
    file.write_bucket(buckets::CLUSTER_BUCKET, [])?;
    file.write_bucket(buckets::KEY_BUCKET, encode_key_versions(keys, early))?;
    // In byte order, negative IDs sort last.
    let leases = store.leases.range(0..).chain(store.leases.range(..0));
    let leases = leases.map(|(&id, lease)| {
        let value = StoredLease { id, ttl: lease.ttl }.encode_to_vec();
        (id.to_be_bytes().into(), value)
    });
    file.write_bucket(buckets::LEASE_BUCKET, leases)?;
    file.write_bucket(buckets::MEMBERS_BUCKET, [])?;
    file.write_bucket(buckets::REMOVED_MEMBERS_BUCKET, [])?;
    let marks = [
        buckets::FINISHED_COMPACT_KEY,
        buckets::SCHEDULED_COMPACT_KEY,
    ]
    .map(|name| (name.into(), encode_revision_key(keys.compact_revision, 0)));
    file.write_bucket(
        buckets::META_BUCKET,
        marks.into_iter().filter(|_| keys.compact_revision >= 0),
    )?;
    let facts = Facts {
        cluster_id: store.cluster.id,
        earlier_terms: store.cluster.earlier_terms,
        bump: store.cluster.bump,
        history_from: keys.oldest_watchable_revision,
    };
    file.write_bucket(
        buckets::QUORATE_BUCKET,
        [(buckets::QUORATE_METADATA_KEY.into(), facts.encode_to_vec())],
    )?;
    file.finish()
}

fn encode_key_versions<'a>(
    keys: &'a MvccStore,
    early: &'a [PreCompactionVersion<'a>],
) -> impl Iterator<Item = (Vec<u8>, Vec<u8>)> {
    let history =
        (keys.history()).changes(keys.positions_since_revision(keys.oldest_watchable_revision));
    let mut entries = (early.iter().map(|one| one.1)).chain(history.map(|change| &change.new));
    // An empty store has revision 1.
    let mut revision = 1;
    let mut steps = 0;
    std::iter::from_fn(move || {
        let entry = entries.next();
        let next = entry.map_or(keys.revision, Entry::mod_revision);
        let is_new = std::mem::replace(&mut revision, next) != next;
        steps = if is_new { 1 } else { steps + 1 };
        let mut key = encode_revision_key(revision, steps - 1);
        let mut value = Vec::new();
        let Some(entry) = entry else {
            // An empty value only carries the revision, as after `etcdutl --bump-revision`.
            return is_new.then_some((key, value));
        };
        let mut fields = entry.fields();
        if !entry.is_live() {
            key.push(buckets::TOMBSTONE_SUFFIX);
            fields.mod_revision = 0;
        }
        value.reserve_exact(fields.encoded_len());
        fields.encode(&mut value);
        Some((key, value))
    })
}
