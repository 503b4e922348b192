//! The API for users that the release 0.4.0 (`8a29883e`) added to that of `a60afe8`.
//!
//! The compiler makes the check. The file was written from the sources of commit `8a29883e`.
//! Do not change it to match new code.

#![allow(unused, deprecated, unused_qualifications, clippy::all, clippy::pedantic)]

// A state and its output need not be `Sync`, or have any other trait but `Send`.
type OnlySend = Box<dyn Send>;
fn is_send(_: impl Send) {}

// Paths
const _: () = { use quorate_engine::{CertificateRules, Fault, FileSystem, Health, Peer, TestQuorum, use_built_in_resolver}; };

// quorate-client
fn error_code_duplicate_resource() { let _: quorate_client::ErrorCode = <quorate_client::ErrorCode>::DUPLICATE_RESOURCE; }
fn error_code_unacceptable_credential() { let _: quorate_client::ErrorCode = <quorate_client::ErrorCode>::UNACCEPTABLE_CREDENTIAL; }

// quorate-engine
fn certificate_rules_new(a: Option<&[u8]>, b: &[String], c: &[String]) -> Result<quorate_engine::CertificateRules, String> { <quorate_engine::CertificateRules>::new(a, b, c) }
fn certificate_rules_check(a: &quorate_engine::CertificateRules, b: &[impl AsRef<[u8]>]) -> Result<(), String> { <quorate_engine::CertificateRules>::check(a, b) }
fn certificate_rules_traits(it: quorate_engine::CertificateRules) -> impl Clone + Default + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn config_found_with_all(a: quorate_engine::Config) -> quorate_engine::Config { <quorate_engine::Config>::found_with_all(a) }
fn config_name(a: quorate_engine::Config, b: &str) -> quorate_engine::Config { <quorate_engine::Config>::name(a, b) }
fn config_recover_alone(a: quorate_engine::Config) -> quorate_engine::Config { <quorate_engine::Config>::recover_alone(a) }
async fn config_ask_leader(a: &quorate_engine::Config, b: impl AsRef<[u8]>) -> Result<Vec<u8>, quorate_engine::Error> { <quorate_engine::Config>::ask_leader(a, b).await }
fn config_ask_leader_is_send(a: &quorate_engine::Config, b: impl AsRef<[u8]> + Send + Sync) { is_send(<quorate_engine::Config>::ask_leader(a, b)) }
fn error(it: quorate_engine::Error) { use quorate_engine::Error as It; match it {
    It::NeedsVersion { needed, active, .. } => { let _: (u16, u16,) = (needed, active,); }
    _ => {}
} }
fn fault(it: quorate_engine::Fault) { use quorate_engine::Fault as It; match it {
    It::DiskFull => {}
    It::DiskStalled => {}
    It::NoLeader => {}
    It::NoMajority => {}
    It::Damaged => {}
    It::Behind => {}
    It::SnapshotsFail => {}
    It::MajorityFull => {}
    It::StateStalled => {}
    It::Stopped => {}
    _ => {}
} }
fn fault_traits(it: quorate_engine::Fault) -> impl Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::fmt::Display + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn file_system(it: quorate_engine::FileSystem) { let quorate_engine::FileSystem { name, risk, .. } = it; let _: (String, Option<&'static str>,) = (name, risk,); }
fn file_system_traits(it: quorate_engine::FileSystem) -> impl Clone + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn health(it: quorate_engine::Health) { let quorate_engine::Health { fault, is_current, is_disk_full, uncounted_voters, states_differ, .. } = it; let _: (Option<quorate_engine::Fault>, bool, bool, usize, bool,) = (fault, is_current, is_disk_full, uncounted_voters, states_differ,); }
fn health_traits(it: quorate_engine::Health) -> impl Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
fn node_propose_with_version<'a, S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: u16, c: impl Into<quorate_engine::Proposal<'a>>) -> quorate_engine::Pending<quorate_engine::Applied<S::Output>> { <quorate_engine::Node<S>>::propose_with_version(a, b, c) }
fn node_status_change<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: &quorate_engine::Status) -> quorate_engine::Pending<quorate_engine::Status> { <quorate_engine::Node<S>>::status_change(a, b) }
fn node_health<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Health { <quorate_engine::Node<S>>::health(a) }
fn node_address<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> String { <quorate_engine::Node<S>>::address(a) }
fn node_file_system<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> &quorate_engine::FileSystem { <quorate_engine::Node<S>>::file_system(a) }
fn node_raise_version<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: u16) -> quorate_engine::Pending<()> { <quorate_engine::Node<S>>::raise_version(a, b) }
fn node_snapshot_now<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Pending<u64> { <quorate_engine::Node<S>>::snapshot_now(a) }
fn node_peers<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Pending<Vec<quorate_engine::Peer>> { <quorate_engine::Node<S>>::peers(a) }
fn node_transfer_leadership<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: i32) -> quorate_engine::Pending<()> { <quorate_engine::Node<S>>::transfer_leadership(a, b) }
fn node_change_voters<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>, b: &[i32]) -> quorate_engine::Pending<()> { <quorate_engine::Node<S>>::change_voters(a, b) }
fn node_metrics<S: quorate_engine::StateMachine>(a: &quorate_engine::Node<S>) -> quorate_engine::Pending<String> { <quorate_engine::Node<S>>::metrics(a) }
fn peer(it: quorate_engine::Peer) { let quorate_engine::Peer { id, is_voter, leads, is_reachable, fault, log_end, applied, version, .. } = it; let _: (i32, bool, bool, bool, Option<quorate_engine::Fault>, Option<u64>, Option<u64>, Option<u16>,) = (id, is_voter, leads, is_reachable, fault, log_end, applied, version,); }
fn peer_traits(it: quorate_engine::Peer) -> impl Clone + Eq + PartialEq + Send + Sync + Unpin + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe { it }
struct WholeStateMachine;
impl quorate_engine::StateMachine for WholeStateMachine {
    const NAME: &'static str = "own";
    const VERSION: u16 = 1;
    const OLDEST_VERSION: Option<u16> = Some(1);
    const COMPACTED: bool = false;
    type Output = OnlySend;
    fn apply(&mut self, _: &quorate_engine::Committed<'_>) -> std::io::Result<Self::Output> { loop {} }
    fn snapshot(&self) -> Option<quorate_engine::Save> { loop {} }
    fn snapshot_as(&self, _: u16) -> Option<quorate_engine::Save> { loop {} }
    fn restore(&mut self, _: &mut quorate_engine::Snapshot<'_>) -> std::io::Result<()> { loop {} }
    fn next_offset(&self) -> u64 { loop {} }
    fn on_status(&mut self, _: &quorate_engine::Status) { loop {} }
    fn on_request(&mut self, _: &[u8]) -> Vec<u8> { loop {} }
    fn on_backup_restored(&mut self, _: u64) -> std::io::Result<()> { loop {} }
    fn admits(_: &quorate_engine::Record<'_>) -> bool { loop {} }
}
fn state_machine_oldest_version<Own: quorate_engine::StateMachine>() { let _: Option<u16> = Own::OLDEST_VERSION; }
fn state_machine_snapshot_as<Own: quorate_engine::StateMachine>(a: &Own, b: u16) -> Option<quorate_engine::Save> { Own::snapshot_as(a, b) }
fn status(it: quorate_engine::Status) { let quorate_engine::Status { health, .. } = it; let _: (quorate_engine::Health,) = (health,); }
fn test_quorum_start<S: quorate_engine::StateMachine>(a: usize, b: impl FnMut() -> S) -> Result<quorate_engine::TestQuorum<S>, quorate_engine::Error> { <quorate_engine::TestQuorum<S>>::start(a, b) }
fn test_quorum_start_with<S: quorate_engine::StateMachine>(a: usize, b: impl FnMut() -> S, c: impl FnMut(quorate_engine::Config) -> quorate_engine::Config) -> Result<quorate_engine::TestQuorum<S>, quorate_engine::Error> { <quorate_engine::TestQuorum<S>>::start_with(a, b, c) }
fn test_quorum_nodes<S: quorate_engine::StateMachine>(a: &quorate_engine::TestQuorum<S>) -> &[quorate_engine::Node<S>] { <quorate_engine::TestQuorum<S>>::nodes(a) }
fn test_quorum_node<S: quorate_engine::StateMachine>(a: &quorate_engine::TestQuorum<S>, b: i32) -> &quorate_engine::Node<S> { <quorate_engine::TestQuorum<S>>::node(a, b) }
fn test_quorum_restart<S: quorate_engine::StateMachine>(a: &mut quorate_engine::TestQuorum<S>, b: i32, c: S) -> Result<&quorate_engine::Node<S>, quorate_engine::Error> { <quorate_engine::TestQuorum<S>>::restart(a, b, c) }
fn test_quorum_traits<S: quorate_engine::StateMachine>(it: quorate_engine::TestQuorum<S>) -> impl Send + Sync + Unpin + std::fmt::Debug { it }
fn use_built_in_resolver() { quorate_engine::use_built_in_resolver() }
