//! What commands do with the directory of a log that no node has open, and with snapshot files.

pub(crate) mod backup;
pub(crate) mod checkpoint;
pub(crate) mod dump;
pub(crate) mod fresh_start;
pub(crate) mod recover;
pub(crate) mod remains;
pub(crate) mod restore;
pub(crate) mod salvage;
pub(crate) mod successor;
pub(crate) mod swap;
pub(crate) mod verify;
