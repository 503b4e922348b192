//! The log while it is open: the writer and what it hands out, the index of what is durable, and
//! the files beside the segments.

pub(crate) mod access_tables;
pub(crate) mod ages;
pub(crate) mod clean_shutdown;
pub(crate) mod command;
pub(crate) mod config;
pub(crate) mod consumer_groups;
pub(crate) mod derived;
pub(crate) mod dir_watch;
pub mod disk_io;
pub(crate) mod events;
pub(crate) mod history_file;
pub(crate) mod idle_reads;
pub(crate) mod index_file;
pub(crate) mod job;
pub(crate) mod known_end;
pub(crate) mod log_start;
pub(crate) mod log_writer;
pub(crate) mod outline;
pub(crate) mod producers;
pub(crate) mod read;
mod read_buffer;
mod read_history;
pub(crate) mod recovery_point;
pub(crate) mod refusals;
pub(crate) mod scan;
pub(crate) mod seal;
pub(crate) mod segment_index;
pub(crate) mod segment_repair;
pub(crate) mod shorten;
pub(crate) mod spare;
pub(crate) mod state_file;
pub mod tail;
pub(crate) mod voter_sets;
pub(crate) mod write_group;
