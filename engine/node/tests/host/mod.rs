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
        compose::the_containers_of_the_example_serve_each_other_and_the_host,
        containers::start_takes_the_layer_of_a_container_with_one_warning,
        containers::start_takes_a_volatile_layer_only_with_the_key,
        containers::start_fsyncs_without_direct_io_and_fallocate,
        containers::start_switches_copy_on_write_off_on_btrfs,
        dev_file_systems::dev_runs_in_memory_and_warns_once_a_start,
        dev_file_systems::dev_runs_without_direct_io,
        dev_file_systems::dev_runs_in_the_layer_of_a_container,
        dev_file_systems::dev_switches_copy_on_write_off_on_btrfs,
        full_disk::a_full_ext4_refuses_until_there_is_room,
        full_disk::voters_on_full_xfs_elect_a_leader,
        full_disk::a_full_xfs_refuses_until_there_is_room,
        full_disk::a_full_btrfs_refuses_until_there_is_room,
        full_disk::a_file_system_that_becomes_read_only_stops_the_node,
        full_disk::a_device_of_an_ext4_that_fails_stops_the_node,
        full_disk::a_device_of_an_xfs_that_fails_stops_the_node,
        full_disk::a_leader_whose_disk_stands_still_hands_over,
        full_snapshots::compacted_log_keeps_room_for_its_snapshot_and_goes_on_after_a_full_disk,
        full_disk::a_follower_whose_disk_stands_still_is_not_ready,
        full_disk::a_leader_with_a_full_disk_hands_over_votes_and_catches_up,
        full_disk::a_quorum_on_ext4_elects_and_restarts_while_another_program_takes_every_block,
        full_disk::a_quorum_on_xfs_elects_and_restarts_while_another_program_takes_every_block,
        limited::a_node_warns_of_its_memory_limit_and_of_throttling,
        limited::a_node_whose_name_resolves_to_loopback_says_so,
        hosts::asked_for_uring_a_node_refuses_at_once_and_touches_nothing,
        hosts::left_the_choice_a_node_and_its_clients_do_without_io_uring,
        hosts::without_io_uring_each_commit_is_flushed,
        hosts::voters_change_over_to_threads_under_load_and_lose_nothing,
        hosts::dev_runs_where_io_uring_is_forbidden,
        hosts_deploy::the_profile_is_well_formed_and_names_real_calls_once,
        hosts_deploy::nodes_live_under_the_profile_on_either_engine,
        hosts_deploy::systemd_understands_the_unit,
        hosts_deploy::a_file_of_users_is_replaced_under_the_profile,
        hosts_limits::three_servers_of_a_user_without_rights_live_with_8_mib_of_locked_memory,
        hosts_limits::a_node_that_may_lock_too_little_memory_runs_on_threads_and_names_the_limit,
        hosts_limits::a_file_size_limit_below_a_segment_is_named_and_no_record_is_lost,
        hosts_limits::a_directory_moves_between_disks_with_sectors_of_512_and_4096_bytes,
        hosts_network::a_quorum_lives_on_ipv6,
        hosts_network::a_server_on_all_interfaces_is_reached_by_ipv4_and_ipv6,
        hosts_network::names_that_come_late_or_move_are_found,
        hosts_network::a_resolver_that_hangs_holds_nobody_up,
        hosts_network::localhost_listens_on_all_its_addresses_and_the_log_names_them,
        hosts_slow_disk::a_leader_whose_disk_falls_behind_hands_over,
        interrupted_calls::interrupted_calls_are_made_again_and_the_disk_is_no_failed_one,
        journal::followers_commit_while_the_journal_of_the_leader_stands_still,
        kubernetes::the_example_fits_the_schemas,
        kubernetes::the_secured_example_fits_the_schemas,
        kubernetes::the_secured_example_only_adds_to_the_basic_one,
        kubernetes::the_pods_of_the_example_form_a_quorum_and_keep_their_records,
        mounted_log::a_log_under_a_mounted_tmpfs_is_refused,
        mounted_log::a_mount_without_barriers_gets_one_warning,
        packages::cargo_packages_the_whole_workspace,
        packages::the_debian_package_installs_serves_and_keeps_the_data,
        packages::the_static_program_serves_without_any_library,
        packages::the_debian_package_of_etcd_installs_serves_and_keeps_the_data,
        packages::the_static_etcd_serves_without_any_library,
        readme::the_commands_of_the_readme_work_in_their_order,
        secured_examples::systemd_serves_a_user_and_refuses_anonymous_clients,
        secured_examples::compose_serves_a_user_and_refuses_anonymous_clients,
        secured_examples::kubernetes_serves_a_user_and_refuses_anonymous_clients,
        supervised::the_watchdog_is_fed_only_while_the_raft_loop_turns,
        supervised::sigterm_ends_a_node_that_opens_its_log_also_as_process_1,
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
