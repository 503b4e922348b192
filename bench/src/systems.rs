//! Starts the systems that are measured.

pub(crate) mod aeron;
pub(crate) mod bare_ring;
pub(crate) mod default_quorum;
pub(crate) mod deployment;
pub(crate) mod disks;
pub(crate) mod echo;
pub(crate) mod etcd;
pub(crate) mod floor;
pub(crate) mod java;
pub(crate) mod kafka;
pub(crate) mod nats;
pub(crate) mod processes;
pub(crate) mod quorate;
pub(crate) mod site;
pub(crate) mod zookeeper;
