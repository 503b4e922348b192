//! Integration tests that write, read, close, corrupt and reopen the log. They share one test
//! binary to save link time.

mod clean_open;
mod data_dir;
mod decoders;
mod exhausted_disk;
mod full_disk;
mod journal;
mod key_index_file;
mod mending;
mod reading_back;
mod reads;
mod recovery;
mod recovery_point;
mod snapshots;
mod verify;
mod voter_sets;
mod writer;
