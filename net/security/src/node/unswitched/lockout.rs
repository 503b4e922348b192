//! Enforces the lockout of a node whose users or ACL file is missing. The policy is in
//! `missing.rs`.

use super::missing::{
    HAS_AUTHORIZER_FLAG, LockoutStatus, REQUIRED_FILES_MARKER_NAME, SecurityFileSet,
};
use crate::SecurityError;
use crate::node::guard::{Guard, PeerAndFileStatus};
use crate::node::principal::Principal;
use crate::node::protection::{AccessControlLevel, ENFORCED_ACCESS_FILE_NAME};
use crate::node::rewrite::replace_file_atomically;
use crate::node::rules::Rights;
use quorate_types::{Instant, NodeId};
use quorate_wire::problems::{Problem, ProblemKind};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// The advice added to the error message about a missing users or ACL file.
const MISSING_FILE_HINT: &str = "Restore the file, or run `quorate security copy --config FILE \
                         --from HOST:PORT` on this node, with the node's flags if it was started \
                         with `quorate start`. To run without entries, create an empty file. With \
                         allow.everyone.if.no.acl.found=true, an empty ACL file grants every user \
                         all permissions";

/// The advice added to error messages about a missing `authorizer.class.name`.
const MISSING_AUTHORIZER_HINT: &str =
    "Set this key and super.users as on the other nodes, and restart this node";

impl Guard {
    /// Returns whether this node must not lead because a security file or its authorizer is
    /// missing.
    #[must_use]
    pub fn is_locked_out(&self) -> bool {
        self.is_locked_out.load(Ordering::Acquire)
    }

    /// Returns the reason if this node refuses all clients because of a missing file or authorizer.
    #[must_use]
    pub fn lockout_reason(&self) -> Option<String> {
        const LOCKED: &str = "Until this is fixed, this node serves no clients and does not lead";
        let (files, voter) = match self.lockout_status() {
            LockoutStatus::Open | LockoutStatus::Unsure => return None,
            LockoutStatus::Locked(files, voter) => (files, voter),
            LockoutStatus::Unauthenticated(_) => {
                return Some(self.check_required_authentication().err()?.to_string());
            }
            LockoutStatus::Unguarded(voter) => {
                return Some(format!(
                    "authorizer.class.name is missing, and node {voter} has it. {LOCKED}. \
                     {MISSING_AUTHORIZER_HINT}"
                ));
            }
        };
        let (verb, them) = if files == SecurityFileSet::BOTH {
            ("are", "them")
        } else {
            ("is", "it")
        };
        let why = match voter {
            Some(voter) => format!("node {voter} has {them}"),
            None => format!("this node has needed {them} before"),
        };
        let paths = self.format_file_paths(files);
        Some(format!(
            "{paths} {verb} missing, and {why}. {LOCKED}. {MISSING_FILE_HINT}"
        ))
    }

    /// Fails if this node has started with less authentication than a voter requires.
    pub(in crate::node) fn check_required_authentication(&self) -> Result<(), SecurityError> {
        let seen = self.peer_and_file_status();
        match seen.lockout_status {
            // Refusing clients does not suffice if the controller listener admits anyone.
            LockoutStatus::Unauthenticated(voter) | LockoutStatus::Unguarded(voter) => seen
                .unmet_auth_requirements
                .check_enforceable(&self.settings, &format!("node {voter} requires")),
            _ => Ok(()),
        }
    }

    /// Records the protection for whose lack this node is locked, because the node replicates
    /// records that it must not serve after a restart either. The write blocks, but a locked node
    /// never leads.
    fn persist_required_access_control(&self, seen: &PeerAndFileStatus) {
        let has_authorizer = match seen.lockout_status {
            LockoutStatus::Unguarded(_) => true,
            LockoutStatus::Unauthenticated(_) => false,
            _ => return,
        };
        let demanded = AccessControlLevel {
            has_authorizer,
            ..seen.unmet_auth_requirements
        };
        if let Some(dir) = &self.data_dir
            && let Err(error) = demanded.merge_into_persisted(&self.settings, dir)
        {
            tracing::warn!(%error, "cannot write {ENFORCED_ACCESS_FILE_NAME}");
        }
    }

    fn format_file_paths(&self, files: SecurityFileSet) -> String {
        let users = files.has_users_file.then_some(&self.settings.users_file);
        let rules = self
            .settings
            .rules_file
            .as_ref()
            .filter(|_| files.has_acl_file);
        let paths = users.into_iter().chain(rules);
        let paths: Vec<String> = paths.map(|path| path.display().to_string()).collect();
        paths.join(" and ")
    }

    pub(in crate::node) fn lockout_status(&self) -> LockoutStatus {
        self.peer_and_file_status().lockout_status
    }

    /// Returns the flags that tell peers which security files have entries and which access
    /// control is configured.
    pub fn reported_files(&self) -> i8 {
        let filled = (!self.is_migrated_to_log()).then(|| self.loaded_config().nonempty_files());
        filled.unwrap_or_default().to_wire() | self.access_control_flags()
    }

    /// Fails while this node lacks the users, ACL rules or authorizer that other voters have.
    pub(crate) fn check_security_config_complete(&self) -> Result<(), SecurityError> {
        self.check_not_locked_out()?;
        match self.is_locked_out()
            || self
                .peer_and_file_status()
                .lockout_tracker
                .lacks_authorizer_unlike_leader()
        {
            true => Err(SecurityError::new(format!(
                "authorizer.class.name is missing, but other voters have it, so this node refuses \
                 to change or copy users. {MISSING_AUTHORIZER_HINT}"
            ))),
            false => Ok(()),
        }
    }

    fn check_not_locked_out(&self) -> Result<(), SecurityError> {
        let text = match self.lockout_status() {
            LockoutStatus::Open => return Ok(()),
            LockoutStatus::Locked(..)
            | LockoutStatus::Unguarded(_)
            | LockoutStatus::Unauthenticated(_) => self.lockout_reason().unwrap_or_default(),
            LockoutStatus::Unsure if self.settings.secret_file.is_some() => {
                "this node does not have the quorum's users yet. Try again when it has a leader"
                    .to_owned()
            }
            LockoutStatus::Unsure => format!(
                "this node lacks {}, and does not know yet what the other voters have. Try again \
                 when the quorum has a leader",
                self.format_file_paths(self.loaded_config().missing_files)
            ),
        };
        Err(SecurityError::new(text))
    }

    /// Checks whether this node may serve clients. Fails if a required security file or the
    /// authorizer is missing.
    ///
    /// The node may not know yet whether a missing file is required. The check then fails only if
    /// the file's absence could grant extra permissions or reject a valid login. Disconnecting is
    /// better than rejecting a login, because applications retry after a disconnect but exit on a
    /// failed login.
    pub(crate) fn check_may_serve_clients(&self, has_login: bool) -> Result<(), SecurityError> {
        let absent = self.loaded_config().missing_files;
        let would_open = self.settings.allows_without_rule && absent.has_acl_file;
        let matters = would_open || (has_login && absent.has_users_file);
        match self.lockout_status() {
            LockoutStatus::Unsure if !matters => Ok(()),
            _ => self.check_not_locked_out(),
        }
    }

    /// Returns the permissions that the ACL file grants to a principal.
    ///
    /// If the node refuses clients over a missing file and has no ACL file loaded, only super users
    /// get permissions.
    pub(crate) fn permissions_from_acl_file(&self, principal: &Principal, host: IpAddr) -> Rights {
        let state = self.loaded_config();
        let lacks_rules = self.is_locked_out() && !state.loaded_files().has_acl_file;
        match state.rules() {
            None => Rights::ALL,
            Some(rules) if lacks_rules && !rules.is_super_user(principal) => Rights::default(),
            Some(rules) => rules.principal_permissions(principal, host),
        }
    }

    /// Records a peer's [`Self::reported_files`] flags. A node that reports none sends 0, which is
    /// ignored.
    pub fn on_peer_security_flags(&self, now: Instant, node: NodeId, bits: i8) {
        let Some(files) = SecurityFileSet::from_wire(bits) else {
            return;
        };
        let mut seen = self.peer_and_file_status();
        seen.lockout_tracker.record_peer_files(now, node, files);
        seen.lockout_tracker
            .record_peer_authorizer(node, bits & HAS_AUTHORIZER_FLAG != 0);
        let demanded = AccessControlLevel::required_by_voter(bits.cast_unsigned());
        let falls_short =
            !seen.had_records_at_startup && demanded.check_enforceable(&self.settings, "").is_err();
        if falls_short {
            seen.unmet_auth_requirements = seen.unmet_auth_requirements.union(demanded);
        }
        seen.lockout_tracker
            .record_peer_authentication(node, falls_short);
        self.update_lockout_status(&mut seen);
    }

    /// Records which security files a peer has, from the [`Self::reported_files`] flags and the
    /// checksum of the files in its DescribeCluster message. A node without any security settings
    /// sends 0 for both.
    pub(crate) fn on_peer_files_report(&self, now: Instant, node: NodeId, bits: i8, checksum: i64) {
        if (bits, checksum) != (0, 0) {
            return self.on_peer_security_flags(now, node, bits);
        }
        let mut seen = self.peer_and_file_status();
        seen.lockout_tracker
            .record_peer_files(now, node, SecurityFileSet::default());
        self.update_lockout_status(&mut seen);
    }

    /// Re-evaluates whether missing security files or settings keep this node from serving or
    /// leading, and reports any problem.
    ///
    /// Call this several times per second and whenever the leader changes. `leader` may be this
    /// node.
    pub fn on_tick(&self, now: Instant, leader: Option<NodeId>) {
        let id = self.settings.node_id;
        let mut seen = self.peer_and_file_status();
        seen.lockout_tracker.on_tick(now, id, leader);
        self.update_lockout_status(&mut seen);
        let is_less_guarded = seen
            .lockout_tracker
            .lacks_authorizer_unlike_majority(id, &seen.voters);
        drop(seen);
        let kind = ProblemKind::DifferentRights;
        let less_guarded = || {
            let says = "authorizer.class.name is missing, and most voters may have it";
            is_less_guarded
                .then(|| format!("{says}. So this node does not lead. {MISSING_AUTHORIZER_HINT}"))
        };
        let Some(text) = self
            .lockout_reason()
            .or_else(less_guarded)
            .or_else(|| self.security_file_error())
            .or_else(|| self.expired_certificate_error())
            .or_else(|| self.describe_unenforced_acls())
        else {
            return self.problem_registry.resolve(kind, id);
        };
        let own = self.settings.raft_listener();
        let address = own.map_or_else(String::new, |own| own.advertised.to_string());
        let problem = Problem::new(kind, id, address, text);
        self.problem_registry.report(now, problem);
    }

    /// Records on disk which security files this node requires, so that the CLI does not recreate a
    /// lost file from scratch.
    ///
    /// A file is required once the node has loaded it, or has refused clients because it was
    /// missing.
    pub(crate) fn persist_required_files(&self) {
        let state = self.loaded_config();
        let mut seen = self.peer_and_file_status();
        let mut loaded = seen
            .lockout_tracker
            .ever_loaded_files
            .union(state.loaded_files());
        if let LockoutStatus::Locked(files, _) = seen.lockout_status {
            loaded = loaded.union(files);
        }
        seen.lockout_tracker.ever_loaded_files = loaded;
        drop(seen);
        self.update_missing_files();
        if let Some(dir) = &self.data_dir
            && SecurityFileSet::read_from_data_dir(dir) != loaded
            && let Err(error) = replace_file_atomically(
                &dir.join(REQUIRED_FILES_MARKER_NAME),
                &loaded.to_file_text(),
            )
        {
            tracing::warn!(
                %error,
                "cannot write {REQUIRED_FILES_MARKER_NAME}. After a restart, this node can detect \
                 a lost user or ACL file only by comparing with other voters"
            );
        }
    }

    /// Recomputes which security files are missing. None are required once the log holds the users
    /// and ACL rules.
    pub(in crate::node) fn update_missing_files(&self) {
        let mut seen = self.peer_and_file_status();
        let absent = (!self.is_migrated_to_log()).then(|| self.loaded_config().missing_files);
        seen.lockout_tracker.missing_files = absent.unwrap_or_default();
        self.update_lockout_status(&mut seen);
    }

    pub(in crate::node) fn update_lockout_status(&self, seen: &mut PeerAndFileStatus) {
        let lockout_status = seen.lockout_tracker.lockout_status(&seen.voters);
        let is_locked = matches!(
            lockout_status,
            LockoutStatus::Locked(..)
                | LockoutStatus::Unguarded(_)
                | LockoutStatus::Unauthenticated(_)
        ) || (seen.lockout_tracker)
            .lacks_authorizer_unlike_majority(self.settings.node_id, &seen.voters);
        self.is_locked_out.store(is_locked, Ordering::Release);
        if std::mem::replace(&mut seen.lockout_status, lockout_status) != lockout_status {
            self.bump_security_generation();
            self.persist_required_access_control(seen);
        }
    }
}
