//! The security state of a node: listener configuration, access control and peer credentials.
//!
//! All event loops share one [`Guard`]. It holds two immutable snapshots that are swapped
//! atomically: a `LoadedSecurityConfig` loaded from files by `reloader.rs`, and a `LogAccessView`
//! of the users and ACL rules in the log. Each swap increments a generation counter, which makes
//! connections revalidate themselves. So new rules apply to open connections, and a connection is
//! closed when its certificate is no longer trusted.
//!
//! The guard also records the listeners, principals and checksums that peers report. It uses them
//! to detect configuration drift and to reject changes that would lock out a voter.
//!
//! With `quorate.plaintext.peers`, a controller listener accepts plaintext and TLS peers on the
//! same port. A rolling migration to TLS needs this: the log stores only one address for each
//! voter, so the quorum cannot move to a second port one node at a time.

mod addresses;
mod denials;

use super::logged::lists;
use super::logged::marker::read_node_acls_at_migration;
use super::logged::view::LogAccessView;
use super::protection::AccessControlLevel;
use super::restored::finish_restore;
use super::rules::Rule;
use super::state::{
    LoadedSecurityConfig, VoterIdentity, VoterPermissionInputs, authorizer_checksum, checksum_lines,
};
use super::unswitched::missing::{LockoutStatus, LockoutTracker, SecurityFileSet};
use crate::SecurityError;
use crate::client::ClientSecurity;
use crate::login::users::UserChange;
use crate::login::{Login, hashing};
use crate::node::principal::Principal;
use crate::settings::{ListenerSettings, NodeSettings};
use crate::tls::channel::Channel;
use crate::tls::stores::now_s;
use arc_swap::ArcSwap;
use quorate_types::{Instant, NodeId, Peer};
use quorate_wire::describe_cluster::DescribeClusterResponse;
use quorate_wire::problems::{Problem, ProblemKind, Problems};
use quorate_wire::{LeaderEndpoint, ListenerKind};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

/// How long the security settings of two nodes may differ before a problem is reported. Brief
/// differences are normal, because the nodes' files are not updated simultaneously.
const CONFIG_MISMATCH_GRACE_MS: u64 = 60_000;

/// Mutable state about peers and about the health of this node's security files.
#[derive(Default)]
pub(super) struct PeerAndFileStatus {
    /// The client listeners and racks of the other nodes.
    peer_client_listeners: BTreeMap<NodeId, Vec<LeaderEndpoint>>,
    /// The principal and source address of each node that has connected.
    peer_identities: BTreeMap<NodeId, (Principal, IpAddr)>,
    pub(super) voters: Vec<NodeId>,
    /// When each node was first seen with different users or ACL rules.
    config_mismatch_since: BTreeMap<NodeId, Instant>,
    /// The checksums of the files and of the authorizer settings that each voter last reported.
    peer_config_checksums: BTreeMap<NodeId, (i64, i64)>,
    pub(super) lockout_tracker: LockoutTracker,
    pub(super) lockout_status: LockoutStatus,
    /// The authentication of other nodes that this node's settings fall short of.
    pub(super) unmet_auth_requirements: AccessControlLevel,
    /// Whether the log already had records when this node started.
    pub(super) had_records_at_startup: bool,
    /// The first error from the last reload.
    reload_error: Option<String>,
    /// A description of how the security files differ from the log.
    file_drift_warning: Option<String>,
}

/// A node's TLS, authentication and authorization state, shared by all event loops.
pub struct Guard {
    pub(super) settings: NodeSettings,
    /// A checksum of the authorizer's settings.
    pub(super) authorizer_checksum: i64,
    /// Whether a previous run of this node recorded that users and ACL rules are stored in the log.
    pub was_migrated_at_startup: bool,
    pub(super) loaded_config: ArcSwap<LoadedSecurityConfig>,
    /// The settings for connecting to peers. A reload updates the certificates of all clones.
    peer_client_security: ClientSecurity,
    /// The settings for connecting to client listeners, which are reloaded in the same way.
    pub(super) delegation_security: Option<ClientSecurity>,
    pub(super) log_access_view: ArcSwap<LogAccessView>,
    pub(super) node_acls_at_migration: ArcSwap<BTreeSet<Rule>>,
    /// The version number of the security state. It increases when the files are reloaded, when the
    /// log's users or ACL rules change, and when the node starts or stops refusing clients.
    security_generation: AtomicU64,
    peer_and_file_status: Mutex<PeerAndFileStatus>,
    own_rack: OnceLock<String>,
    /// The directory in which the node records which security files it has loaded.
    pub(super) data_dir: Option<PathBuf>,
    pub(super) is_locked_out: AtomicBool,
    /// Whether the users and ACL rules come from a backup that the voters have not agreed on.
    has_unconfirmed_restore: AtomicBool,
    denial_stats: denials::DenialStats,
    pub(super) problem_registry: Problems,
}

impl Guard {
    /// Loads the files named in `settings`, and records in `data_dir` which ones were loaded.
    ///
    /// # Errors
    /// Fails if a setting or file is invalid, or if the ACL rules deny this node CLUSTER_ACTION.
    pub fn load(
        settings: NodeSettings,
        problem_registry: Problems,
        data_dir: Option<PathBuf>,
    ) -> Result<Arc<Self>, SecurityError> {
        let rules_at_switch = data_dir.as_deref().and_then(read_node_acls_at_migration);
        let state = LoadedSecurityConfig::load(&settings, rules_at_switch.is_some())?;
        let guard = Self {
            peer_client_security: state.listeners.peer_client_security.clone(),
            delegation_security: state.listeners.delegation_security.clone(),
            loaded_config: ArcSwap::from_pointee(state),
            was_migrated_at_startup: rules_at_switch.is_some(),
            log_access_view: ArcSwap::default(),
            node_acls_at_migration: ArcSwap::from_pointee(rules_at_switch.unwrap_or_default()),
            authorizer_checksum: authorizer_checksum(&settings),
            settings,
            security_generation: AtomicU64::new(1),
            peer_and_file_status: Mutex::default(),
            own_rack: OnceLock::new(),
            data_dir,
            is_locked_out: AtomicBool::new(false),
            has_unconfirmed_restore: AtomicBool::new(false),
            denial_stats: denials::DenialStats::default(),
            problem_registry,
        };

        guard
            .peer_and_file_status()
            .lockout_tracker
            .lacks_authorizer = guard.settings.rules_file.is_none();
        guard
            .peer_and_file_status()
            .lockout_tracker
            .allows_downgrade = guard.settings.allows_downgrade();
        if let Some(dir) = &guard.data_dir {
            guard
                .peer_and_file_status()
                .lockout_tracker
                .has_run_without_authorizer =
                AccessControlLevel::has_run_without_authorizer(&guard.settings, dir);
            finish_restore(&guard.settings, dir)?;
            guard.check_settings_against_data_dir(dir)?;
            guard
                .peer_and_file_status()
                .lockout_tracker
                .ever_loaded_files = SecurityFileSet::read_from_data_dir(dir);
        } else {
            // No raft loop will name a leader.
            let id = guard.settings.node_id;
            guard
                .peer_and_file_status()
                .lockout_tracker
                .on_tick(Instant(0), id, Some(id));
        }
        guard.persist_required_files();
        if let Some(doubt) = &guard.loaded_config().listeners.certificate_warning {
            tracing::warn!("{doubt}");
        }
        guard.loaded_config().warn_if_cluster_unprotected();
        if guard.settings.has_login() {
            hashing::HASHING_WORKER.start();
        }
        if guard.settings.has_login() || guard.settings.rules_file.is_some() {
            lists::LISTING_WORKER.start();
        }
        Ok(Arc::new(guard))
    }

    /// Sets whether the node has only the users and ACL rules of a tentative restore. It accepts no
    /// client connection meanwhile, because a living quorum may have revoked them long ago.
    pub fn set_unconfirmed_restore(&self, are_tentative: bool) {
        self.has_unconfirmed_restore
            .store(are_tentative, Ordering::Release);
    }

    fn check_restore_is_confirmed(&self) -> Result<(), SecurityError> {
        if self.has_unconfirmed_restore.load(Ordering::Acquire) {
            Err(SecurityError::new(
                "this node accepts no clients until all voters have restored the same backup",
            ))
        } else {
            Ok(())
        }
    }

    /// Returns a handle for each listener of the given kind, in configuration order.
    #[must_use]
    pub fn gates(self: &Arc<Self>, kind: ListenerKind) -> Vec<Gate> {
        let listeners = self.settings.listeners.iter().enumerate();
        let gates =
            listeners
                .filter(|(_, listener)| listener.kind == kind)
                .map(|(listener_index, _)| Gate {
                    guard: Arc::clone(self),
                    listener_index,
                });
        gates.collect()
    }

    /// Returns the configuration that was loaded last.
    pub fn loaded_config(&self) -> Arc<LoadedSecurityConfig> {
        self.loaded_config.load_full()
    }

    /// Returns a counter that increases whenever the security state changes.
    pub(super) fn security_generation(&self) -> u64 {
        self.security_generation.load(Ordering::Acquire)
    }

    /// Reloads the certificates, users and ACL rules from their files, and returns any errors. If
    /// one of the three fails to load, its previous version stays in use.
    pub fn reload(&self) -> Vec<SecurityError> {
        let voter_identities = &self.voter_identities();
        let view = self.log_access_view.load_full();
        let log_access_tables = view.tables();
        let voters = VoterPermissionInputs {
            voter_identities,
            log_access_tables,
        };
        let (state, faults) = self.loaded_config().reload(&self.settings, voters);
        self.peer_client_security
            .replace_certificates(&state.listeners.peer_client_security);
        let reloaded = state.listeners.delegation_security.as_ref();
        if let Some((own, reloaded)) = self.delegation_security.as_ref().zip(reloaded) {
            own.replace_certificates(reloaded);
        }
        self.loaded_config.store(Arc::new(state));
        self.peer_and_file_status().reload_error = faults.first().map(ToString::to_string);
        self.persist_required_files();
        self.bump_security_generation();
        faults
    }

    /// Increments the version number of the security state and returns the new value. This forces
    /// all connections to be revalidated.
    pub(super) fn bump_security_generation(&self) -> u64 {
        self.security_generation.fetch_add(1, Ordering::AcqRel) + 1
    }

    /// Returns why a security file is not in effect: it is invalid, or it disagrees with the log.
    #[must_use]
    pub fn security_file_error(&self) -> Option<String> {
        self.reload_error()
            .or_else(|| self.peer_and_file_status().file_drift_warning.clone())
    }

    pub(super) fn set_file_drift_warning(&self, notice: Option<String>) {
        let before = std::mem::replace(
            &mut self.peer_and_file_status().file_drift_warning,
            notice.clone(),
        );
        if let Some(notice) = notice.filter(|notice| before.as_ref() != Some(notice)) {
            tracing::error!("{notice}");
        }
    }

    /// Returns the reload error that keeps an older version of a file in use, if any.
    pub(super) fn reload_error(&self) -> Option<String> {
        let fault = self.peer_and_file_status().reload_error.clone()?;
        Some(format!(
            "a changed file could not be loaded, so its previous contents remain in effect, and \
             the next start may fail: {fault}"
        ))
    }

    /// Returns an error message if a listener's certificate has expired.
    #[must_use]
    pub fn expired_certificate_error(&self) -> Option<String> {
        let state = self.loaded_config();
        let mut expiries = state.listeners.certificate_expiries.iter();
        let (listener, _) = expiries.find(|(_, expiry)| expiry.key_store_expiry_s < now_s())?;
        Some(format!(
            "the certificate of listener {listener} has expired. Replace the file, or the next \
             start fails"
        ))
    }

    /// Rejects a credential change that would prevent nodes from authenticating to each other.
    pub fn check_change_keeps_peer_logins(&self, change: &UserChange) -> Result<(), SecurityError> {
        (self.loaded_config()).check_change_keeps_peer_logins(
            &self.settings,
            change,
            &self.voter_identities(),
        )
    }

    pub(super) fn peer_and_file_status(&self) -> MutexGuard<'_, PeerAndFileStatus> {
        self.peer_and_file_status
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the settings for connecting to peers. They pick up reloaded certificates
    /// automatically.
    #[must_use]
    pub fn peers(&self) -> ClientSecurity {
        self.peer_client_security.clone()
    }

    /// Returns each TLS listener's name and the days until its certificate, or a CA that it relies
    /// on, expires.
    #[must_use]
    pub fn days_left(&self, now_ms: i64) -> Vec<(String, i64)> {
        let days = |at_s: &i64| (at_s - now_ms / 1000).div_euclid(86_400);
        let state = self.loaded_config();
        state
            .listeners
            .certificate_expiries
            .iter()
            .map(|(name, expiry)| (name.clone(), days(&expiry.effective_expiry_s)))
            .collect()
    }

    /// Returns a checksum of the authorizer's settings and of the secret, which the nodes compare.
    /// It is 0 if this node has neither.
    #[must_use]
    pub fn settings_checksum(&self) -> i64 {
        let summary = &self.loaded_config.load().listeners.secret_summary;
        self.authorizer_checksum
            ^ summary
                .as_ref()
                .map_or(0, |_| checksum_lines(summary.as_slice()))
    }

    /// Returns a checksum of the users and ACL rules in this node's files.
    ///
    /// Two values are special: 0 means that the node uses neither users nor rules, and 1 means that
    /// they are stored in the log.
    #[must_use]
    pub fn checksum(&self) -> i64 {
        if self.is_migrated_to_log() {
            1
        } else {
            self.loaded_config().users_and_rules_checksum
        }
    }

    /// Records the current voters, so that changes that would lock them out can be rejected.
    pub fn know_voters(&self, voters: impl Iterator<Item = NodeId>) {
        let mut seen = self.peer_and_file_status();
        seen.voters = voters.collect();
        self.update_lockout_status(&mut seen);
    }

    /// Remembers as which principal, and from which host, a node has connected.
    pub fn record_peer_identity(&self, node: NodeId, principal: &Principal, host: IpAddr) {
        self.peer_and_file_status()
            .peer_identities
            .insert(node, (principal.clone(), host));
    }

    /// Reports that a connection from `host` was refused, if it claimed to be from the voter
    /// `node`.
    pub(super) fn on_peer_connection_refused(
        &self,
        now: Instant,
        node: NodeId,
        host: IpAddr,
        error: &SecurityError,
    ) {
        if node != self.settings.node_id && self.peer_and_file_status().voters.contains(&node) {
            let text = format!("its connection was refused: {error}");
            self.problem_registry.report(
                now,
                Problem::new(ProblemKind::DifferentRights, node, host, text),
            );
        }
    }

    /// Records the checksums and listeners from a peer's DescribeCluster response.
    pub fn on_describe_cluster_response(
        &self,
        now: Instant,
        peer: &Peer,
        response: &DescribeClusterResponse,
    ) {
        let address = peer.endpoint.to_string();
        let checksum = response.security_checksum;
        self.compare_checksums(
            now,
            peer.id,
            &address,
            (checksum, response.authorizer_checksum),
        );
        if response.error_code.is_none() {
            self.on_peer_files_report(now, peer.id, response.security_files, checksum);
        }
        for node in &response.brokers {
            if node.broker_id == peer.id {
                self.replace_client_listeners(peer.id, &node.listeners);
            } else {
                // All nodes introduce themselves to the leader.
                self.learn(
                    node.broker_id,
                    &node.listeners,
                    response.controller_id == peer.id,
                );
            }
        }
    }

    /// Returns another voter whose principal is unknown because it has not connected yet.
    pub(super) fn voter_with_unknown_principal(&self) -> Option<NodeId> {
        let seen = self.peer_and_file_status();
        let is_unknown =
            |id: &NodeId| *id != self.settings.node_id && !seen.peer_identities.contains_key(id);
        seen.voters.iter().copied().find(is_unknown)
    }

    /// Returns the principal and the address with which `node` last connected.
    pub(super) fn peer_identity(&self, node: NodeId) -> Option<(Principal, IpAddr)> {
        self.peer_and_file_status()
            .peer_identities
            .get(&node)
            .cloned()
    }

    /// Returns whether `voter` last reported the same security files and authorizer settings as
    /// this node has now, or `None` if it has reported none.
    #[must_use]
    pub fn voter_has_same_settings(&self, voter: NodeId) -> Option<bool> {
        let (files, authorizer) = *self
            .peer_and_file_status()
            .peer_config_checksums
            .get(&voter)?;
        // A node without security settings or without an authorizer sends 0 for that checksum.
        Some(
            [0, self.checksum()].contains(&files)
                && [0, self.settings_checksum()].contains(&authorizer),
        )
    }

    /// Returns the voters that have connected, with their principals and addresses.
    pub(super) fn voter_identities(&self) -> Vec<VoterIdentity> {
        let seen = self.peer_and_file_status();
        let nodes = seen.peer_identities.iter();
        nodes
            .filter(|(node, _)| seen.voters.contains(node))
            .map(|(node, (principal, host))| (*node, principal.clone(), *host))
            .collect()
    }

    /// Compares a peer's security configuration with this node's, and reports a problem if they
    /// keep differing. One checksum covers the users and ACL files, and the other the authorizer
    /// settings.
    pub fn compare_checksums(
        &self,
        now: Instant,
        node: NodeId,
        address: &str,
        (files, authorizer): (i64, i64),
    ) {
        let differs = |own: i64, other: i64| own != 0 && other != 0 && own != other;
        let has_other_files = differs(self.checksum(), files);
        let mut seen = self.peer_and_file_status();
        if seen.voters.contains(&node) {
            seen.peer_config_checksums.insert(node, (files, authorizer));
        }
        if !has_other_files && !differs(self.settings_checksum(), authorizer) {
            if seen.config_mismatch_since.remove(&node).is_some() {
                self.problem_registry
                    .resolve(ProblemKind::DifferentRights, node);
            }
            return;
        }
        let since = *seen.config_mismatch_since.entry(node).or_insert(now);
        if now.ms_since(since) >= CONFIG_MISMATCH_GRACE_MS {
            let other_secret = format!(
                "its secret file or its settings for ACLs differ from those of node {}. Copy the \
                 newest secret file to all nodes, before you restart any or take the next step",
                self.settings.node_id
            );
            let text = if has_other_files {
                "its users or ACLs differ from those of this node. Compare `quorate user list \
                     --file` and `quorate acl list --file` on both nodes, and \
                     authorizer.class.name"
            } else if self.settings.secret_file.is_some() {
                &other_secret
            } else {
                "its super.users or allow.everyone.if.no.acl.found differs from that of this \
                     node. Give all nodes the same values"
            };
            self.problem_registry.report(
                now,
                Problem::new(ProblemKind::DifferentRights, node, address, text),
            );
        }
    }
}

/// A handle to the security configuration of one listener.
#[derive(Clone)]
pub struct Gate {
    /// The security state of the whole node.
    pub guard: Arc<Guard>,
    pub(super) listener_index: usize,
}

impl Gate {
    /// Returns the settings of the listener.
    #[must_use]
    pub fn listener(&self) -> &ListenerSettings {
        &self.guard.settings.listeners[self.listener_index]
    }

    /// Returns whether this listener still accepts plaintext connections from peers.
    pub(super) fn accepts_plaintext(&self) -> bool {
        let settings = &self.guard.settings;
        settings.takes_plain_peers && self.listener().kind == ListenerKind::Controller
    }

    /// Returns this listener's index if it is a client listener other than the first.
    pub(super) fn extra_listener_index(&self) -> Option<u16> {
        let mut before = self.guard.settings.listeners[..self.listener_index].iter();
        let is_client = |one: &ListenerSettings| one.kind == ListenerKind::Client;
        (is_client(self.listener()) && before.any(is_client)).then(|| {
            self.listener_index
                .try_into()
                .expect("each listener has a port")
        })
    }

    pub(super) fn check_serves_clients(&self) -> Result<(), SecurityError> {
        self.guard.check_restore_is_confirmed()?;
        (self.guard).check_may_serve_clients(self.listener().protocol.has_login())
    }

    /// Creates the transport for a new connection, and the SASL state if the listener requires a
    /// login.
    pub(super) fn new_channel_and_login(&self) -> Result<(Channel, Option<Login>), SecurityError> {
        if self.listener().kind == ListenerKind::Client {
            self.check_serves_clients()?;
        }
        let state = self.guard.loaded_config();
        let gate = &state.listeners.listener_states[self.listener_index];
        let channel = match &gate.tls {
            Some(config) if self.accepts_plaintext() => {
                Channel::new_tls_or_plaintext_server(config)
            }
            Some(config) => Channel::new_tls_server(config)?,
            None => Channel::default(),
        };
        let login = gate.mechanisms.as_ref().map(|mechanisms| {
            let guard = Arc::clone(&self.guard);
            let kind = self.listener().kind;
            let users = Box::new(move || guard.credential_store(kind));
            Login::with_credential_store(Arc::clone(mechanisms), users, gate.session_lifetime_ms)
        });
        Ok((channel, login))
    }
}
