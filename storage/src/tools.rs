//! Offline operations on logs and snapshots: backup, restore, dump, verify and disaster recovery.

pub(crate) mod backup;
pub(crate) mod backup_metadata;
pub(crate) mod checkpoint;
pub(crate) mod dump;
pub(crate) mod fresh_start;
pub(crate) mod live_copy;
pub(crate) mod recover;
pub(crate) mod remains;
pub(crate) mod restore;
pub(crate) mod restore_gap;
pub(crate) mod rollback;
pub(crate) mod salvage;
pub(crate) mod successor;
pub(crate) mod swap;
pub(crate) mod verify;
