//! Quick tests of real node processes: startup, files, limits, logging and the admin listener.
//!
//! `cargo test -p quorate --test quick identity::` runs the tests of one file.

mod admin;
mod allocations;
mod client_library;
mod conditions;
mod damaged_log;
mod dashboards;
mod dev_output;
mod documentation;
mod documented_commands;
mod expansion;
mod exposure;
mod failing_disk;
mod file_modes;
mod flush_method;
mod harness;
mod hints;
mod http;
mod identity;
mod kafka_requests;
mod key_commands;
mod key_filters;
mod key_index_file;
mod latency;
mod logging;
mod lost_records;
mod older_clients;
mod oldest_release;
mod own_files;
mod pages;
mod quota;
mod read_costs;
mod recovery_point;
mod refusals;
mod scheduling;
mod scrub_position;
mod start;
mod topic_name;
mod unix_tools;
mod waiting;
mod walkthroughs;
