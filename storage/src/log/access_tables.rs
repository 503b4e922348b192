//! Users and ACL rules derived from the log, stored as opaque bytes by table, row and key. Clones
//! are copy-on-write, and lookups do not allocate.

use quorate_format::{AccessControlEdit, AccessControlTable};
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

/// The encoding overhead of an entry, excluding its row name, key and value.
const ENTRY_OVERHEAD_BYTES: usize = 8;

/// The estimated bytes that one edit copies in the persistent hash map.
const COPY_ON_WRITE_BYTES_PER_EDIT: u64 = 4096;
const ENTRY_MEMORY_BYTES: u64 = 64;

/// The keys of one row, with their values.
pub type AccessRow = BTreeMap<Arc<[u8]>, Arc<[u8]>>;

/// A persistent hash map from row name to row. Only administrators choose the names, so the hasher
/// needs no protection against hash flooding.
type Rows = imbl::GenericHashMap<
    Arc<[u8]>,
    Arc<AccessRow>,
    BuildHasherDefault<DefaultHasher>,
    imbl::shared_ptr::DefaultSharedPtr,
>;

/// The tables of users and ACL rules.
#[derive(Clone, Default)]
pub struct AccessTables {
    rows: [Rows; AccessControlTable::ALL.len()],
    entry_counts: [usize; AccessControlTable::ALL.len()],
    encoded_bytes: usize,
    /// A running estimate of the bytes duplicated by copy-on-write edits.
    copy_on_write_bytes: u64,
}

/// Prints only entry counts, because the content is secret.
impl fmt::Debug for AccessTables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AccessTables({:?})", self.entry_counts)
    }
}

impl PartialEq for AccessTables {
    fn eq(&self, other: &Self) -> bool {
        self.rows == other.rows
    }
}

impl AccessTables {
    /// The size limit for all tables, which are stored in a snapshot's first batch.
    pub const ENCODED_BYTES_MAX: usize = 48 << 20;

    /// Returns the row `name` of a table.
    #[must_use]
    pub fn row(&self, table: AccessControlTable, name: &[u8]) -> Option<&AccessRow> {
        self.rows[table as usize].get(name).map(|row| &**row)
    }

    /// Returns the value of a key in a row.
    #[must_use]
    pub fn get(&self, table: AccessControlTable, row: &[u8], key: &[u8]) -> Option<&[u8]> {
        self.row(table, row)?.get(key).map(|value| &**value)
    }

    /// Returns all rows of a table, sorted by name.
    #[must_use]
    pub fn rows(&self, table: AccessControlTable) -> Vec<(&[u8], &AccessRow)> {
        let rows = self.rows[table as usize].iter();
        let mut rows: Vec<_> = rows.map(|(name, row)| (&**name, &**row)).collect();
        rows.sort_unstable_by_key(|(name, _)| *name);
        rows
    }

    /// Returns the number of rows in a table.
    #[must_use]
    pub fn row_count(&self, table: AccessControlTable) -> usize {
        self.rows[table as usize].len()
    }

    /// Returns the total number of keys in `table`.
    #[must_use]
    pub fn entry_count(&self, table: AccessControlTable) -> usize {
        self.entry_counts[table as usize]
    }

    /// Returns the encoded size of the tables.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        self.encoded_bytes
    }

    /// Estimates the memory not shared with the clone `earlier`.
    pub(crate) fn unshared_memory_bytes(&self, earlier: Option<&Self>) -> usize {
        let before = earlier.map_or(0, |earlier| earlier.copy_on_write_bytes);
        // More than a whole copy is never taken.
        let copied = usize::try_from(self.copy_on_write_bytes.saturating_sub(before));
        copied.unwrap_or(usize::MAX).min(self.encoded_bytes)
    }

    /// Applies one edit from the log.
    pub fn apply(&mut self, edit: AccessControlEdit<'_>) {
        let AccessControlEdit::Set {
            table,
            row: name,
            key,
            value,
        } = edit
        else {
            return *self = Self::default();
        };
        let rows = &mut self.rows[table as usize];
        let shared = rows.entry(name.into()).or_default();
        self.copy_on_write_bytes += COPY_ON_WRITE_BYTES_PER_EDIT;
        if Arc::strong_count(shared) > 1 {
            self.copy_on_write_bytes += ENTRY_MEMORY_BYTES * shared.len() as u64;
        }
        let row = Arc::make_mut(shared);
        let before = match value {
            Some(value) => row.insert(key.into(), value.into()),
            None => row.remove(key),
        };
        if row.is_empty() {
            rows.remove(name);
        }
        let bytes_of = |value: &[u8]| ENTRY_OVERHEAD_BYTES + name.len() + key.len() + value.len();
        self.encoded_bytes =
            self.encoded_bytes + value.map_or(0, bytes_of) - before.as_deref().map_or(0, bytes_of);
        let entries = &mut self.entry_counts[table as usize];
        *entries = *entries + usize::from(value.is_some()) - usize::from(before.is_some());
    }

    /// Applies encoded edits in order. Stops and returns `None` at the first malformed edit,
    /// leaving the earlier ones applied.
    pub fn apply_encoded_edits(&mut self, mut edits: &[u8]) -> Option<()> {
        while !edits.is_empty() {
            self.apply(AccessControlEdit::decode_from(&mut edits)?);
        }
        Some(())
    }

    /// Encodes the tables as the edits that rebuild them from scratch.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(self.encoded_bytes);
        for table in AccessControlTable::ALL {
            for (row, entries) in self.rows(table) {
                for (key, value) in entries {
                    let edit = AccessControlEdit::Set {
                        table,
                        row,
                        key,
                        value: Some(value),
                    };
                    edit.encode_into(&mut out);
                }
            }
        }
        out
    }

    /// Decodes tables that were serialized by [`Self::encode`]. Returns `None` if they are
    /// malformed.
    #[must_use]
    pub fn decode(edits: &[u8]) -> Option<Self> {
        let mut tables = Self::default();
        tables.apply_encoded_edits(edits).map(|()| tables)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_update_table_counts_and_do_not_affect_an_earlier_clone() {
        let set = |row, key, value| AccessControlEdit::Set {
            table: AccessControlTable::Users,
            row,
            key,
            value,
        };
        let mut tables = AccessTables::default();
        tables.apply(set(b"a", b"1", Some(b"x")));
        tables.apply(set(b"a", b"1", Some(b"longer")));
        tables.apply(set(b"b", b"1", Some(b"")));
        let copy = tables.clone();
        tables.apply(set(b"b", b"1", None));
        tables.apply(set(b"c", b"1", None));
        for (tables, count) in [(&tables, 1), (&copy, 2)] {
            assert_eq!(tables.row_count(AccessControlTable::Users), count);
            assert_eq!(tables.entry_count(AccessControlTable::Users), count);
            assert_eq!(tables.encoded_bytes(), tables.encode().len());
            assert_eq!(
                AccessTables::decode(&tables.encode()).as_ref(),
                Some(tables)
            );
        }
    }
}
