//! Enforces the lockout of a node whose users or ACL file is missing. The policy is in
//! `missing.rs`.

use super::missing::{FileSet, HAS_AUTHORIZER, LOADED_NAME, LockoutStatus};
use crate::SecurityError;
use crate::node::guard::{Guard, Observations};
use crate::node::principal::Principal;
use crate::node::protection::{ENFORCED_NAME, Protection};
use crate::node::rewrite::replace;
use crate::node::rules::Rights;
use quorate_problems::{Problem, ProblemKind};
use quorate_raft::{Instant, NodeId};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// The advice added to the error message about a missing users or ACL file.
const COPY_HINT: &str = "Restore the file, or run `quorate security copy --config FILE --from \
                         HOST:PORT` on this node, with the node's flags if it was started with \
                         `quorate start`. To run without entries, create an empty file. With \
                         allow.everyone.if.no.acl.found=true, an empty ACL file grants every user \
                         all permissions";

/// The advice added to error messages about a missing `authorizer.class.name`.
const SET_HINT: &str = "Set this key and super.users as on the other nodes, and restart this node";

impl Guard {
    /// Returns whether this node must not lead because a security file or its authorizer is
    /// missing.
    #[doc(hidden)]
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.is_locked.load(Ordering::Acquire)
    }

    /// Returns the reason if this node refuses all clients because of a missing file or authorizer.
    #[doc(hidden)]
    #[must_use]
    pub fn lock_reason(&self) -> Option<String> {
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
                     {SET_HINT}"
                ));
            }
        };
        let (verb, them) = if files == FileSet::BOTH {
            ("are", "them")
        } else {
            ("is", "it")
        };
        let why = match voter {
            Some(voter) => format!("node {voter} has {them}"),
            None => format!("this node has needed {them} before"),
        };
        let paths = self.paths_of(files);
        Some(format!(
            "{paths} {verb} missing, and {why}. {LOCKED}. {COPY_HINT}"
        ))
    }

    /// Fails if this node has started with less authentication than a voter requires.
    pub(in crate::node) fn check_required_authentication(&self) -> Result<(), SecurityError> {
        let seen = self.observations();
        match seen.lockout_status {
            // Refusing clients does not suffice if the controller listener admits anyone.
            LockoutStatus::Unauthenticated(voter) | LockoutStatus::Unguarded(voter) => seen
                .unmet_authentication
                .check(&self.settings, &format!("node {voter} requires")),
            _ => Ok(()),
        }
    }

    /// Records the protection for whose lack this node is locked, because the node replicates
    /// records that it must not serve after a restart either. The write blocks, but a locked node
    /// never leads.
    fn record_required_protection(&self, seen: &Observations) {
        let has_authorizer = match seen.lockout_status {
            LockoutStatus::Unguarded(_) => true,
            LockoutStatus::Unauthenticated(_) => false,
            _ => return,
        };
        let demanded = Protection {
            has_authorizer,
            ..seen.unmet_authentication
        };
        if let Some(dir) = &self.data_dir
            && let Err(error) = demanded.add_to_record(&self.settings, dir)
        {
            tracing::warn!(%error, "cannot write {ENFORCED_NAME}");
        }
    }

    fn paths_of(&self, files: FileSet) -> String {
        let users = Some(&self.settings.users_file).filter(|_| files.users);
        let rules = self.settings.rules_file.as_ref().filter(|_| files.rules);
        let paths = users.into_iter().chain(rules);
        let paths: Vec<String> = paths.map(|path| path.display().to_string()).collect();
        paths.join(" and ")
    }

    pub(in crate::node) fn lockout_status(&self) -> LockoutStatus {
        self.observations().lockout_status
    }

    /// Returns the security files that this node has ever loaded.
    pub(crate) fn loaded_files(&self) -> FileSet {
        self.observations().missing.loaded
    }

    /// Returns the flags that tell peers which security files have entries and which access
    /// control is configured.
    #[doc(hidden)]
    pub fn reported_files(&self) -> i8 {
        let filled = Some(self.state().nonempty_files()).filter(|_| !self.is_switched());
        filled.unwrap_or_default().to_wire() | self.protection_flags()
    }

    /// Fails while this node lacks the users, ACL rules or authorizer that other voters have.
    pub(crate) fn check_complete(&self) -> Result<(), SecurityError> {
        self.check_lockout()?;
        match self.is_locked() || self.observations().missing.lacks_authorizer_of_leader() {
            true => Err(SecurityError::new(format!(
                "authorizer.class.name is missing, but other voters have it, so this node refuses \
                 to change or copy users. {SET_HINT}"
            ))),
            false => Ok(()),
        }
    }

    fn check_lockout(&self) -> Result<(), SecurityError> {
        let text = match self.lockout_status() {
            LockoutStatus::Open => return Ok(()),
            LockoutStatus::Locked(..)
            | LockoutStatus::Unguarded(_)
            | LockoutStatus::Unauthenticated(_) => self.lock_reason().unwrap_or_default(),
            LockoutStatus::Unsure => format!(
                "this node lacks {}, and does not know yet what the other voters have. Try again \
                 when the quorum has a leader",
                self.paths_of(self.state().missing_files)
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
    pub(crate) fn check_serving(&self, has_login: bool) -> Result<(), SecurityError> {
        let absent = self.state().missing_files;
        let would_open = self.settings.allows_without_rule && absent.rules;
        let matters = would_open || (has_login && absent.users);
        match self.lockout_status() {
            LockoutStatus::Unsure if !matters => Ok(()),
            _ => self.check_lockout(),
        }
    }

    /// Returns the permissions that the ACL file grants to a principal.
    ///
    /// If the node refuses clients over a missing file and has no ACL file loaded, only super users
    /// get permissions.
    pub(crate) fn rights_by_files(&self, principal: &Principal, host: IpAddr) -> Rights {
        let state = self.state();
        let lacks_rules = self.is_locked() && !state.loaded_files().rules;
        match state.rules() {
            None => Rights::ALL,
            Some(rules) if lacks_rules && !rules.is_super_user(principal) => Rights::default(),
            Some(rules) => rules.rights_of(principal, host),
        }
    }

    /// Records a peer's [`Self::reported_files`] flags. Older releases send 0, which is ignored.
    #[doc(hidden)]
    pub fn on_files_reported(&self, now: Instant, node: NodeId, bits: i8) {
        let Some(files) = FileSet::from_wire(bits) else {
            return;
        };
        let mut seen = self.observations();
        seen.missing.on_report(now, node, files);
        seen.missing.on_authorizer(node, bits & HAS_AUTHORIZER != 0);
        let demanded = Protection::of_voter(bits.cast_unsigned());
        let falls_short = !seen.is_established && demanded.check(&self.settings, "").is_err();
        if falls_short {
            seen.unmet_authentication = seen.unmet_authentication.or(demanded);
        }
        seen.missing.on_authentication(node, falls_short);
        self.review(&mut seen);
    }

    /// Records which security files a peer has, as reported in DescribeCluster. `said` holds the
    /// peer's [`Self::reported_files`] flags and its checksum of the files.
    ///
    /// Older releases send only the checksum. If that differs from this node's checksum, the peer
    /// is assumed to have both a users file and an ACL file.
    pub(crate) fn on_checksum_reported(&self, now: Instant, node: NodeId, said: (i8, i64)) {
        let guessed = match said {
            (0, checksum) if checksum == 0 || checksum == self.checksum() => FileSet::default(),
            (0, _) => FileSet::BOTH,
            (bits, _) => return self.on_files_reported(now, node, bits),
        };
        // A guess says nothing of an authorizer.
        let mut seen = self.observations();
        seen.missing.on_report(now, node, guessed);
        self.review(&mut seen);
    }

    /// Re-evaluates whether missing security files or settings keep this node from serving or
    /// leading, and reports any problem.
    ///
    /// Call this several times per second and whenever the leader changes. `leader` may be this
    /// node.
    #[doc(hidden)]
    pub fn on_tick(&self, now: Instant, leader: Option<NodeId>) {
        let id = self.settings.node_id;
        let mut seen = self.observations();
        seen.missing.on_tick(now, id, leader);
        self.review(&mut seen);
        let is_less_guarded = seen.missing.lacks_authorizer_of_majority(id, &seen.voters);
        drop(seen);
        let kind = ProblemKind::DifferentRights;
        let less_guarded = || {
            let says = "authorizer.class.name is missing, and most voters may have it";
            is_less_guarded.then(|| format!("{says}. So this node does not lead. {SET_HINT}"))
        };
        let Some(text) = self
            .lock_reason()
            .or_else(less_guarded)
            .or_else(|| self.load_fault())
            .or_else(|| self.expiry_fault())
            .or_else(|| self.unenforced_rules())
        else {
            return self.problems.resolve(kind, id);
        };
        let own = self.settings.raft_listener();
        let address = own.map_or_else(String::new, |own| own.advertised.to_string());
        let problem = Problem::new(kind, id, address, text);
        self.problems.report(now, problem);
    }

    /// Records on disk which security files this node requires, so that the CLI does not recreate a
    /// lost file from scratch.
    ///
    /// A file is required once the node has loaded it, or has refused clients because it was
    /// missing.
    pub(crate) fn note_files(&self) {
        let state = self.state();
        let mut seen = self.observations();
        let mut loaded = seen.missing.loaded.or(state.loaded_files());
        if let LockoutStatus::Locked(files, _) = seen.lockout_status {
            loaded = loaded.or(files);
        }
        seen.missing.loaded = loaded;
        drop(seen);
        self.update_missing_files();
        if let Some(dir) = &self.data_dir
            && FileSet::loaded_in(dir) != loaded
            && let Err(error) = replace(&dir.join(LOADED_NAME), &loaded.lines())
        {
            tracing::warn!(
                %error,
                "cannot write {LOADED_NAME}. After a restart, this node can detect a lost user or \
                 ACL file only by comparing with other voters"
            );
        }
    }

    /// Recomputes which security files are missing. None are required once the log holds the users
    /// and ACL rules.
    pub(in crate::node) fn update_missing_files(&self) {
        let mut seen = self.observations();
        let absent = Some(self.state().missing_files).filter(|_| !self.is_switched());
        seen.missing.missing_files = absent.unwrap_or_default();
        self.review(&mut seen);
    }

    pub(in crate::node) fn review(&self, seen: &mut Observations) {
        let lockout_status = seen.missing.lockout_status(&seen.voters);
        let is_locked = matches!(
            lockout_status,
            LockoutStatus::Locked(..)
                | LockoutStatus::Unguarded(_)
                | LockoutStatus::Unauthenticated(_)
        ) || (seen.missing)
            .lacks_authorizer_of_majority(self.settings.node_id, &seen.voters);
        self.is_locked.store(is_locked, Ordering::Release);
        if std::mem::replace(&mut seen.lockout_status, lockout_status) != lockout_status {
            self.raise_generation();
            self.record_required_protection(seen);
        }
    }
}
