//! Tests of overload, full disks, long timeouts and rolling upgrades. The full-disk tests need
//! root.

mod flat_layout;
mod floods;
mod full_disk;
mod handshake;
mod released_data;
mod upgrade;
