//! Reads a store from etcd's database. It leaves out the alarms and the members, which belong to
//! the old cluster.

use super::buckets::{self, Facts, StoredLease, decode_revision_key};
use super::page_reader::{Bucket, LeafElement, Reader};
use crate::api::messages::KeyValue;
use crate::state::auth::{Auth, Role, User};
use crate::state::entry::{Entry, EntryFields};
use crate::state::keys::MvccStore;
use crate::state::store::{GUESSED_REVISION_BUMP_RANGE, Store};
use prost::Message;
use std::collections::BTreeMap;
use std::io::{self, Read, Seek};

/// The exclusive upper bound for imported revisions, versions and terms, so that later additions
/// cannot overflow.
const IMPORTED_COUNTER_LIMIT: i64 = 1 << 61;
/// The maximum size of one imported database value, chosen so that it still fits into a snapshot
/// message.
const VALUE_BYTES_MAX: usize = 60 << 20;

pub struct BboltDatabase<R> {
    reader: Reader<R>,
    buckets: Vec<(&'static str, Bucket)>,
}

pub struct MetaBucket {
    /// The index of the last applied Raft entry. Present only if etcd or etcdutl has written to the
    /// database.
    pub consistent_index: Option<u64>,
    term: u64,
    /// The compaction revision, including a compaction that etcd has scheduled but not finished.
    compact_revision: i64,
}

fn decode<M: Message + Default>(what: &str, value: &[u8]) -> Result<M, String> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(format!(
            "{what} has {} bytes, which is too long",
            value.len()
        ));
    }
    M::decode(value).map_err(|error| format!("{what} is unreadable ({error})"))
}

fn decode_u64(value: &[u8]) -> Result<u64, String> {
    let number = value.try_into().map(u64::from_be_bytes);
    (number
        .ok()
        .filter(|number| *number < IMPORTED_COUNTER_LIMIT as u64))
    .ok_or_else(|| "a counter is out of range".to_owned())
}

fn parse_revision_key(key: &[u8]) -> Result<(i64, bool), String> {
    (decode_revision_key(key)
        .filter(|(revision, _)| (0..IMPORTED_COUNTER_LIMIT).contains(revision)))
    .ok_or_else(|| "a revision is malformed or out of range".to_owned())
}

impl<R: Read + Seek> BboltDatabase<R> {
    pub fn open(file: R) -> io::Result<Self> {
        use buckets::{
            AUTH_BUCKET, KEY_BUCKET, LEASE_BUCKET, META_BUCKET, QUORATE_BUCKET, ROLES_BUCKET,
            USERS_BUCKET,
        };
        let mut reader = Reader::open(file)?;
        let names = [
            AUTH_BUCKET,
            ROLES_BUCKET,
            USERS_BUCKET,
            KEY_BUCKET,
            LEASE_BUCKET,
            META_BUCKET,
            QUORATE_BUCKET,
        ];
        let buckets = reader.find_buckets(&names, &[KEY_BUCKET, META_BUCKET])?;
        Ok(Self { reader, buckets })
    }

    /// Calls `visit` for each key and value in the named bucket. A missing bucket counts as empty,
    /// and each bucket can be visited only once.
    fn for_each_in_bucket(
        &mut self,
        name: &str,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), String>,
    ) -> io::Result<()> {
        let mut visit = |element: LeafElement<'_>| visit(element.key, element.value);
        let found = self.buckets.iter().find(|(other, _)| *other == name);
        found.map_or(Ok(()), |(_, bucket)| {
            self.reader.for_each_element(bucket, &mut visit)
        })
    }

    pub fn read_meta_bucket(&mut self) -> io::Result<MetaBucket> {
        let mut meta = MetaBucket {
            consistent_index: None,
            term: 0,
            compact_revision: -1,
        };
        self.for_each_in_bucket(buckets::META_BUCKET, |key, value| {
            match key {
                buckets::CONSISTENT_INDEX_KEY => meta.consistent_index = Some(decode_u64(value)?),
                buckets::TERM_KEY => meta.term = decode_u64(value)?,
                buckets::FINISHED_COMPACT_KEY | buckets::SCHEDULED_COMPACT_KEY => {
                    meta.compact_revision = meta.compact_revision.max(parse_revision_key(value)?.0);
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(meta)
    }

    /// Reads Quorate's own metadata from the database. If etcd has used the database since, that
    /// metadata is outdated and defaults are returned instead.
    fn read_quorate_metadata(&mut self, meta: &MetaBucket) -> io::Result<Facts> {
        let mut facts = Facts {
            cluster_id: 0,
            earlier_terms: meta.term,
            bump: Some(0),
            history_from: meta.compact_revision.max(0),
        };
        if meta.consistent_index.is_none() {
            self.for_each_in_bucket(buckets::QUORATE_BUCKET, |key, value| {
                if key == buckets::QUORATE_METADATA_KEY {
                    facts = decode("the cluster metadata record", value)?;
                }
                let is_sound = (meta.compact_revision.max(0)..=meta.compact_revision + 1)
                    .contains(&facts.history_from)
                    && facts.earlier_terms < IMPORTED_COUNTER_LIMIT as u64
                    && (0..IMPORTED_COUNTER_LIMIT / 2).contains(&facts.bump.unwrap_or(0));
                (is_sound.then_some(()))
                    .ok_or_else(|| "the cluster metadata record has a wrong number".to_owned())
            })?;
        }
        Ok(facts)
    }

    pub fn read_store(mut self) -> io::Result<Store> {
        let meta = self.read_meta_bucket()?;
        let mut facts = self.read_quorate_metadata(&meta)?;
        let (mut keys, bumped_by) = self.read_keys(meta.compact_revision, facts.history_from)?;
        let is_bumped = meta.consistent_index.is_some() && keys.compact_revision == keys.revision;
        if is_bumped && GUESSED_REVISION_BUMP_RANGE.contains(&bumped_by) {
            // The store stays compacted just above the snapshot, and jumps to the clock from there.
            let next = keys.revision - bumped_by + 1;
            (
                keys.revision,
                keys.compact_revision,
                keys.oldest_watchable_revision,
            ) = (next, next, next);
            facts.bump = None;
        }
        let mut store = Store {
            keys,
            auth: self.read_auth()?,
            ..Store::default()
        };
        store.cluster.id = facts.cluster_id;
        store.cluster.earlier_terms = facts.earlier_terms;
        store.cluster.bump = facts.bump;
        self.for_each_in_bucket(buckets::LEASE_BUCKET, |_, value| {
            let StoredLease { id, ttl } = decode("a lease", value)?;
            (store.grant_lease(id, ttl))
                .map_err(|error| format!("lease {id:x} cannot be restored ({error})"))
        })?;
        Ok(store)
    }

    /// Reads the keys, and the amount by which a final empty value raises their revision.
    fn read_keys(&mut self, compacted: i64, history_from: i64) -> io::Result<(MvccStore, i64)> {
        let mut last_revision = 0;
        let mut bumped_by = 0;
        let mut keys = MvccStore::empty_at_revision(compacted.max(1), -1, history_from);
        // `MvccStore` never frees a superseded version from before its history, so pass it only the
        // last such version of each key.
        let mut early = BTreeMap::<Vec<u8>, Entry>::new();
        let adopt = |keys: &mut MvccStore, early: &mut BTreeMap<_, Entry>| {
            while let Some((_, entry)) = early.pop_first() {
                keys.write(entry.key(), |_, _| entry.clone());
            }
        };
        self.for_each_in_bucket(buckets::KEY_BUCKET, |key, value| {
            let (revision, is_delete) = parse_revision_key(key)?;
            keys.revision = keys.revision.max(revision);
            // `etcdutl --bump-revision` leaves an empty value, which only carries the revision.
            let is_bump = value.is_empty() && !is_delete;
            bumped_by = if is_bump { revision - last_revision } else { 0 };
            last_revision = revision;
            if is_bump {
                return Ok(());
            }
            let kv: KeyValue = decode("a version of a key", value)?;
            let fields = validate_key_version(&kv, revision, is_delete)?;
            if revision >= history_from {
                adopt(&mut keys, &mut early);
                keys.write(&kv.key, |_, number| Entry::new(fields, number));
            } else if is_delete {
                early.remove(fields.key);
            } else {
                early.insert(fields.key.to_vec(), Entry::new(fields, 0));
            }
            Ok(())
        })?;
        adopt(&mut keys, &mut early);
        keys.compact(compacted);
        Ok((keys, bumped_by))
    }

    pub fn read_auth(&mut self) -> io::Result<Auth> {
        let mut is_enabled = false;
        let mut revision = 1;
        self.for_each_in_bucket(buckets::AUTH_BUCKET, |key, value| {
            match (key, value) {
                (buckets::AUTH_ENABLED_KEY, [0 | 1]) => is_enabled = value == [1],
                (buckets::AUTH_ENABLED_KEY, _) => {
                    return Err("authEnabled is neither 0 nor 1".into());
                }
                (buckets::AUTH_REVISION_KEY, _) => revision = decode_u64(value)?.max(1),
                _ => {}
            }
            Ok(())
        })?;
        let is_named = |key: &[u8], name: &[u8]| {
            (key == name)
                .then_some(())
                .ok_or_else(|| "a user or role is stored under another name".to_owned())
        };
        let mut users = Vec::new();
        let mut roles = Vec::new();
        self.for_each_in_bucket(buckets::USERS_BUCKET, |key, value| {
            let user = User {
                since: revision,
                ..decode("a user", value)?
            };
            is_named(key, user.name.as_ref()).map(|()| users.push(user))
        })?;
        self.for_each_in_bucket(buckets::ROLES_BUCKET, |key, value| {
            let role: Role = decode("a role", value)?;
            is_named(key, role.name.as_ref()).map(|()| roles.push(role))
        })?;
        Ok(Auth::from_parts(is_enabled, revision, users, roles))
    }
}

/// Validates a key version stored under `revision`, and returns its fields.
fn validate_key_version(
    kv: &KeyValue,
    revision: i64,
    is_delete: bool,
) -> Result<EntryFields<'_>, String> {
    let is_sound = is_delete
        || kv.mod_revision == revision
            && (1..=revision).contains(&kv.create_revision)
            && (1..IMPORTED_COUNTER_LIMIT).contains(&kv.version);
    match is_delete {
        _ if !is_sound || revision == 0 => Err(format!(
            "a key version at revision {revision} has a wrong number"
        )),
        true => Ok(EntryFields {
            key: &kv.key,
            mod_revision: revision,
            ..EntryFields::default()
        }),
        false => Ok(kv.into()),
    }
}
