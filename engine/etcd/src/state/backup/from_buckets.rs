//! Reads a store from etcd's database. It leaves out the alarms and the members, which belong to
//! the old cluster.

use super::buckets::{self, Facts, StoredLease, revision_of};
use super::page_reader::{Bucket, Element, Reader};
use crate::api::messages::KeyValue;
use crate::state::auth::{Auth, Role, User};
use crate::state::entry::{Entry, Fields};
use crate::state::keys::Keys;
use crate::state::store::{GUESSED_BUMPS, Store};
use prost::Message;
use std::collections::BTreeMap;
use std::io::{self, Read, Seek};

/// The exclusive upper bound for imported revisions, versions and terms, so that later additions
/// cannot overflow.
const IMPORTED_NUMBER_LIMIT: i64 = 1 << 61;
/// The maximum size of one imported database value, chosen so that it still fits into a snapshot
/// message.
const VALUE_BYTES_MAX: usize = 60 << 20;

pub struct Database<R> {
    reader: Reader<R>,
    buckets: Vec<(&'static str, Bucket)>,
}

pub struct Meta {
    /// The index of the last applied Raft entry. Present only if etcd or etcdutl has written to the
    /// database.
    pub consistent_index: Option<u64>,
    term: u64,
    /// The compaction revision, including a compaction that etcd has scheduled but not finished.
    compacted: i64,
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

fn number(value: &[u8]) -> Result<u64, String> {
    let number = value.try_into().map(u64::from_be_bytes);
    (number
        .ok()
        .filter(|number| *number < IMPORTED_NUMBER_LIMIT as u64))
    .ok_or_else(|| "a counter is out of range".to_owned())
}

fn revision(key: &[u8]) -> Result<(i64, bool), String> {
    (revision_of(key).filter(|(revision, _)| (0..IMPORTED_NUMBER_LIMIT).contains(revision)))
        .ok_or_else(|| "a revision is malformed or out of range".to_owned())
}

impl<R: Read + Seek> Database<R> {
    pub fn open(file: R) -> io::Result<Self> {
        use buckets::{AUTH, KEY, LEASE, META, QUORATE_BUCKET, ROLES, USERS};
        let mut reader = Reader::open(file)?;
        let names = [AUTH, ROLES, USERS, KEY, LEASE, META, QUORATE_BUCKET];
        let buckets = reader.buckets(&names, &[KEY, META])?;
        Ok(Self { reader, buckets })
    }

    /// Calls `visit` for each key and value in the named bucket. A missing bucket counts as empty,
    /// and each bucket can be visited only once.
    fn each(
        &mut self,
        name: &str,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), String>,
    ) -> io::Result<()> {
        let mut visit = |element: Element<'_>| visit(element.key, element.value);
        let found = self.buckets.iter().find(|(other, _)| *other == name);
        found.map_or(Ok(()), |(_, bucket)| self.reader.each(bucket, &mut visit))
    }

    pub fn meta(&mut self) -> io::Result<Meta> {
        let mut meta = Meta {
            consistent_index: None,
            term: 0,
            compacted: -1,
        };
        self.each(buckets::META, |key, value| {
            match key {
                buckets::CONSISTENT_INDEX => meta.consistent_index = Some(number(value)?),
                buckets::TERM => meta.term = number(value)?,
                buckets::FINISHED_COMPACT | buckets::SCHEDULED_COMPACT => {
                    meta.compacted = meta.compacted.max(revision(value)?.0);
                }
                _ => {}
            }
            Ok(())
        })?;
        Ok(meta)
    }

    /// Reads Quorate's own metadata from the database. If etcd has used the database since, that
    /// metadata is outdated and defaults are returned instead.
    fn read_metadata(&mut self, meta: &Meta) -> io::Result<Facts> {
        let mut facts = Facts {
            cluster_id: 0,
            earlier_terms: meta.term,
            bump: Some(0),
            history_from: meta.compacted.max(0),
        };
        if meta.consistent_index.is_none() {
            self.each(buckets::QUORATE_BUCKET, |key, value| {
                if key == buckets::METADATA_KEY {
                    facts = decode("the cluster metadata record", value)?;
                }
                let is_sound = (meta.compacted.max(0)..=meta.compacted + 1)
                    .contains(&facts.history_from)
                    && facts.earlier_terms < IMPORTED_NUMBER_LIMIT as u64
                    && (0..IMPORTED_NUMBER_LIMIT / 2).contains(&facts.bump.unwrap_or(0));
                (is_sound.then_some(()))
                    .ok_or_else(|| "the cluster metadata record has a wrong number".to_owned())
            })?;
        }
        Ok(facts)
    }

    pub fn store(mut self) -> io::Result<Store> {
        let meta = self.meta()?;
        let mut facts = self.read_metadata(&meta)?;
        let (mut keys, bumped_by) = self.keys(meta.compacted, facts.history_from)?;
        let is_bumped = meta.consistent_index.is_some() && keys.compacted == keys.revision;
        if is_bumped && GUESSED_BUMPS.contains(&bumped_by) {
            // The store stays compacted just above the snapshot, and jumps to the clock from there.
            let next = keys.revision - bumped_by + 1;
            (keys.revision, keys.compacted, keys.history_from) = (next, next, next);
            facts.bump = None;
        }
        let mut store = Store {
            keys,
            auth: self.auth()?,
            ..Store::default()
        };
        store.cluster.id = facts.cluster_id;
        store.cluster.earlier_terms = facts.earlier_terms;
        store.cluster.bump = facts.bump;
        self.each(buckets::LEASE, |_, value| {
            let StoredLease { id, ttl } = decode("a lease", value)?;
            (store.grant(id, ttl))
                .map_err(|error| format!("lease {id:x} cannot be restored ({error})"))
        })?;
        Ok(store)
    }

    /// Reads the keys, and the amount by which a final empty value raises their revision.
    fn keys(&mut self, compacted: i64, history_from: i64) -> io::Result<(Keys, i64)> {
        let mut last_revision = 0;
        let mut bumped_by = 0;
        let mut keys = Keys::at(compacted.max(1), -1, history_from);
        // `Keys` never frees a superseded version from before its history, so pass it only the last
        // such version of each key.
        let mut early = BTreeMap::<Vec<u8>, Entry>::new();
        let adopt = |keys: &mut Keys, early: &mut BTreeMap<_, Entry>| {
            while let Some((_, entry)) = early.pop_first() {
                keys.write(entry.key(), |_, _| entry.clone());
            }
        };
        self.each(buckets::KEY, |key, value| {
            let (revision, is_delete) = revision(key)?;
            keys.revision = keys.revision.max(revision);
            // `etcdutl --bump-revision` leaves an empty value, which only carries the revision.
            let is_bump = value.is_empty() && !is_delete;
            bumped_by = if is_bump { revision - last_revision } else { 0 };
            last_revision = revision;
            if is_bump {
                return Ok(());
            }
            let kv: KeyValue = decode("a version of a key", value)?;
            let fields = validate_version(&kv, revision, is_delete)?;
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

    pub fn auth(&mut self) -> io::Result<Auth> {
        let mut is_enabled = false;
        let mut revision = 1;
        self.each(buckets::AUTH, |key, value| {
            match (key, value) {
                (buckets::AUTH_ENABLED, [0 | 1]) => is_enabled = value == [1],
                (buckets::AUTH_ENABLED, _) => return Err("authEnabled is neither 0 nor 1".into()),
                (buckets::AUTH_REVISION, _) => revision = number(value)?.max(1),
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
        self.each(buckets::USERS, |key, value| {
            let user = User {
                since: revision,
                ..decode("a user", value)?
            };
            is_named(key, user.name.as_ref()).map(|()| users.push(user))
        })?;
        self.each(buckets::ROLES, |key, value| {
            let role: Role = decode("a role", value)?;
            is_named(key, role.name.as_ref()).map(|()| roles.push(role))
        })?;
        Ok(Auth::of(is_enabled, revision, users, roles))
    }
}

/// Validates a key version stored under `revision`, and returns its fields.
fn validate_version(kv: &KeyValue, revision: i64, is_delete: bool) -> Result<Fields<'_>, String> {
    let is_sound = is_delete
        || kv.mod_revision == revision
            && (1..=revision).contains(&kv.create_revision)
            && (1..IMPORTED_NUMBER_LIMIT).contains(&kv.version);
    match is_delete {
        _ if !is_sound || revision == 0 => Err(format!(
            "a key version at revision {revision} has a wrong number"
        )),
        true => Ok(Fields {
            key: &kv.key,
            mod_revision: revision,
            ..Fields::default()
        }),
        false => Ok(kv.into()),
    }
}
