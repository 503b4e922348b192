//! The commands that compare Quorate with other systems.

pub(crate) mod calls;
pub(crate) mod compare;
pub(crate) mod contenders;
pub(crate) mod etcd_api;
pub(crate) mod fleet;
pub(crate) mod keys;
pub(crate) mod kubernetes;
pub(crate) mod libraries;
pub(crate) mod readers;
pub(crate) mod rivals;
pub(crate) mod volumes;
