//! Tests of overload, full and slow disks, distant members, long timeouts and rolling upgrades.
//! The tests of disks need root.

mod far_member;
mod flat_layout;
mod floods;
mod from_archive;
mod full_disk;
mod handshake;
mod released_data;
mod slow_disk;
mod upgrade;
