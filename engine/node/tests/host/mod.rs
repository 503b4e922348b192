//! Tests with requirements on the host, such as root, loop devices or `xfs_io`.
//!
//! If a requirement is missing, a test returns [`crate::common::skip`] and is reported as ignored,
//! with the reason. The standard test harness cannot do that, so the tests are listed here instead
//! of being marked `#[test]`.
//!
//! `cargo test -p quorate --test privileged full_disk::` runs the tests of one file.

mod compose;
mod containers;
mod dev_file_systems;
mod full_disk;
mod full_snapshots;
mod hosts;
mod hosts_deploy;
mod hosts_limits;
mod hosts_network;
mod hosts_slow_disk;
mod interrupted_calls;
mod journal;
mod kubernetes;
mod limited;
mod mounted_log;
mod packages;
mod readme;
mod secured_examples;
mod supervised;

use crate::common::TestResult;
use libtest_mimic::{Completion, Trial};

type Test = fn() -> TestResult;

/// Builds a list of test names and functions from `module::function` paths.
macro_rules! tests {
    ($($module:ident::$name:ident,)*) => {
        vec![$((concat!(stringify!($module), "::", stringify!($name)), $module::$name),)*]
    };
}

pub fn all() -> Vec<Trial> {
    let tests: Vec<(&str, Test)> = tests![
        compose::compose_example_is_reachable_from_containers_and_from_the_host,
        containers::start_accepts_a_container_overlay_with_one_warning,
        containers::start_accepts_a_volatile_overlay_only_with_the_override_setting,
        containers::node_still_fsyncs_on_a_file_system_without_direct_io_or_fallocate,
        containers::start_switches_copy_on_write_off_on_btrfs,
        dev_file_systems::dev_runs_on_tmpfs_and_warns_once_per_start,
        dev_file_systems::dev_runs_without_direct_io,
        dev_file_systems::dev_runs_on_a_container_overlay,
        dev_file_systems::dev_switches_copy_on_write_off_on_btrfs,
        full_disk::full_ext4_refuses_appends_until_space_is_freed,
        full_disk::voters_on_full_xfs_elect_a_leader,
        full_disk::full_xfs_refuses_appends_until_space_is_freed,
        full_disk::full_btrfs_refuses_appends_until_space_is_freed,
        full_disk::a_file_system_that_becomes_read_only_stops_the_node,
        full_disk::device_failure_under_ext4_stops_the_node,
        full_disk::device_failure_under_xfs_stops_the_node,
        full_disk::leader_with_a_stalled_disk_transfers_leadership,
        full_snapshots::compacted_log_reserves_snapshot_space_and_survives_a_full_disk,
        full_disk::follower_with_a_stalled_disk_is_not_ready,
        full_disk::leader_with_a_full_disk_steps_down_still_votes_and_catches_up,
        full_disk::quorum_elects_and_restarts_while_another_process_keeps_ext4_full,
        full_disk::quorum_elects_and_restarts_while_another_process_keeps_xfs_full,
        limited::node_warns_of_cgroup_memory_limit_and_cpu_throttling,
        limited::node_reports_a_host_name_that_resolves_to_loopback,
        hosts::node_that_requires_unavailable_io_uring_fails_at_once_and_writes_nothing,
        hosts::auto_engine_runs_node_and_clients_without_io_uring,
        hosts::without_io_uring_each_commit_is_flushed,
        hosts::voters_switch_to_the_thread_engine_under_load_without_loss,
        hosts::dev_runs_where_io_uring_is_forbidden,
        hosts_deploy::seccomp_profile_is_well_formed_and_lists_real_syscalls_once,
        hosts_deploy::nodes_run_under_the_seccomp_profile_on_either_io_engine,
        hosts_deploy::systemd_understands_the_unit,
        hosts_deploy::users_file_can_be_replaced_under_the_seccomp_profile,
        hosts_limits::three_unprivileged_servers_run_with_8_mib_of_locked_memory,
        hosts_limits::low_memlock_limit_is_reported_and_the_node_falls_back_to_threads,
        hosts_limits::file_size_limit_below_the_segment_size_is_reported_without_data_loss,
        hosts_limits::a_directory_moves_between_disks_with_sectors_of_512_and_4096_bytes,
        hosts_network::quorum_works_over_ipv6,
        hosts_network::a_server_on_all_interfaces_is_reached_by_ipv4_and_ipv6,
        hosts_network::host_names_that_resolve_late_or_change_address_are_reached,
        hosts_network::voter_whose_name_is_stale_is_reached_at_the_source_of_its_connections,
        hosts_network::hung_dns_resolver_blocks_no_node,
        hosts_network::localhost_listener_binds_and_logs_every_resolved_address,
        hosts_slow_disk::a_leader_whose_disk_falls_behind_transfers_leadership,
        interrupted_calls::interrupted_syscalls_are_retried_and_not_treated_as_disk_failure,
        journal::followers_commit_while_the_leaders_file_system_journal_stalls,
        kubernetes::example_manifests_match_the_kubernetes_schemas,
        kubernetes::the_pods_of_the_example_form_a_quorum_and_keep_their_records,
        mounted_log::a_log_under_a_mounted_tmpfs_is_refused,
        mounted_log::a_mount_without_barriers_gets_one_warning,
        packages::cargo_packages_the_whole_workspace,
        packages::the_debian_package_installs_serves_and_keeps_the_data,
        packages::the_static_quorate_binary_runs_without_shared_libraries,
        packages::the_debian_package_of_etcd_installs_serves_and_keeps_the_data,
        packages::the_static_etcd_binary_runs_without_shared_libraries,
        readme::readme_commands_succeed_in_the_documented_order,
        secured_examples::systemd_example_accepts_a_login_and_rejects_anonymous_clients,
        secured_examples::compose_example_accepts_a_login_and_rejects_anonymous_clients,
        secured_examples::kubernetes_example_accepts_a_login_and_rejects_anonymous_clients,
        supervised::watchdog_is_notified_only_while_the_raft_loop_makes_progress,
        supervised::sigterm_stops_a_node_during_log_recovery_even_as_pid_1,
        supervised::idle_loops_do_not_count_as_iowait,
    ];
    let trials = tests.into_iter().map(|(name, test)| trial(name, test));
    trials.collect()
}

fn trial(name: &str, test: Test) -> Trial {
    Trial::ignorable_test(format!("host::{name}"), move || {
        test().expect("a test that fails panics");
        let missing = crate::common::missing();
        Ok(missing.map_or(Completion::Completed, Completion::ignored_with))
    })
}
