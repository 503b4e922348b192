//! Locks a node whose file of users or rules is missing. `missing.rs` has the rule.

use super::missing::{FileSet, HAS_AUTHORIZER, LOADED_NAME, Standing};
use crate::SecurityError;
use crate::node::guard::{Guard, Seen};
use crate::node::principal::Principal;
use crate::node::rewrite::replace;
use crate::node::rules::Rights;
use quorate_problems::{Problem, ProblemKind};
use quorate_raft::{Instant, NodeId};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

/// The remedy for a missing file.
const COPY_HINT: &str = "Restore the file, or run `quorate security copy \
    --config FILE --from HOST:PORT` on this node, with its flags if it runs by `quorate start`. \
    To have no entries, write an empty file. With allow.everyone.if.no.acl.found=true, an empty \
    file of rules gives each user all rights";

/// The remedy for a missing authorizer.
const SET_HINT: &str = "Set this key and super.users as on the other nodes, and restart this node";

impl Guard {
    /// Whether this node must not lead, because a file or its authorizer is missing.
    #[doc(hidden)]
    #[must_use]
    pub fn is_locked(&self) -> bool {
        self.is_locked.load(Ordering::Acquire)
    }

    /// Why this node serves no client, if it is locked.
    #[doc(hidden)]
    #[must_use]
    pub fn lock_reason(&self) -> Option<String> {
        const LOCKED: &str = "So this node serves no client and does not lead";
        let (files, voter) = match self.standing() {
            Standing::Open | Standing::Unsure => return None,
            Standing::Locked(files, voter) => (files, voter),
            Standing::Unguarded(voter) => {
                return Some(format!(
                    "authorizer.class.name is missing, and node {voter} has it. {LOCKED}. \
                     {SET_HINT}"
                ));
            }
        };
        let (verb, them) = match files == FileSet::BOTH {
            true => ("are", "them"),
            false => ("is", "it"),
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

    fn paths_of(&self, files: FileSet) -> String {
        let users = Some(&self.settings.users_file).filter(|_| files.users);
        let rules = self.settings.rules_file.as_ref().filter(|_| files.rules);
        let paths = users.into_iter().chain(rules);
        let paths: Vec<String> = paths.map(|path| path.display().to_string()).collect();
        paths.join(" and ")
    }

    pub(in crate::node) fn standing(&self) -> Standing {
        self.seen().standing
    }

    /// The files that this node has ever loaded.
    pub(crate) fn loaded_files(&self) -> FileSet {
        self.seen().missing.loaded
    }

    /// The files in which this node has entries, and whether it has an authorizer, for other nodes.
    #[doc(hidden)]
    pub fn reported_files(&self) -> i8 {
        let has_authorizer = self.settings.rules_file.is_some();
        let filled = Some(self.state().filled()).filter(|_| !self.is_switched());
        filled.unwrap_or_default().to_wire() | if has_authorizer { HAS_AUTHORIZER } else { 0 }
    }

    /// Refuses while this node lacks users, rules, or the authorizer that other voters have.
    pub(crate) fn check_complete(&self) -> Result<(), SecurityError> {
        self.check_standing()?;
        match self.is_locked() || self.seen().missing.has_more_guarded_leader() {
            true => Err(SecurityError::new(format!(
                "authorizer.class.name is missing, and other voters have it. So this node changes \
                 and copies no user. {SET_HINT}"
            ))),
            false => Ok(()),
        }
    }

    fn check_standing(&self) -> Result<(), SecurityError> {
        let text = match self.standing() {
            Standing::Open => return Ok(()),
            Standing::Locked(..) | Standing::Unguarded(_) => self.lock_reason().unwrap_or_default(),
            Standing::Unsure => format!(
                "this node lacks {}, and does not know yet what the other voters have. Try again \
                 when the quorum has a leader",
                self.paths_of(self.state().absent)
            ),
        };
        Err(SecurityError::new(text))
    }

    /// Refuses a client, unless a missing file can neither give it a right nor fail its login.
    /// Applications end at a failed login, but try again after a closed connection.
    pub(crate) fn check_serving(&self, has_login: bool) -> Result<(), SecurityError> {
        let absent = self.state().absent;
        let would_open = self.settings.allows_without_rule && absent.rules;
        let matters = would_open || (has_login && absent.users);
        match self.standing() {
            Standing::Unsure if !matters => Ok(()),
            _ => self.check_standing(),
        }
    }

    /// The rights that the file of rules gives a user. Rules that were never loaded allow nothing.
    pub(crate) fn rights_by_files(&self, principal: &Principal, host: IpAddr) -> Rights {
        let state = self.state();
        let lacks_rules = self.is_locked() && !state.present().rules;
        match state.rules() {
            None => Rights::ALL,
            Some(rules) if lacks_rules && !rules.is_super_user(principal) => Rights::default(),
            Some(rules) => rules.rights_of(principal, host),
        }
    }

    /// Another node has sent its [`Self::reported_files`]. An older release sends 0.
    #[doc(hidden)]
    pub fn on_files_reported(&self, now: Instant, node: NodeId, bits: i8) {
        let Some(files) = FileSet::from_wire(bits) else {
            return;
        };
        let mut seen = self.seen();
        seen.missing.on_report(now, node, files);
        seen.missing.on_authorizer(node, bits & HAS_AUTHORIZER != 0);
        self.review(&mut seen);
    }

    /// The same from a DescribeCluster. An older release sends only its checksum. If that differs,
    /// it may have any file.
    pub(crate) fn on_checksum_reported(&self, now: Instant, node: NodeId, said: (i8, i64)) {
        let guessed = match said {
            (0, checksum) if checksum == 0 || checksum == self.checksum() => FileSet::default(),
            (0, _) => FileSet::BOTH,
            (bits, _) => return self.on_files_reported(now, node, bits),
        };
        // A guess says nothing of an authorizer.
        let mut seen = self.seen();
        seen.missing.on_report(now, node, guessed);
        self.review(&mut seen);
    }

    /// Call it a few times a second, and when the leader changes. `leader`: the one that this node
    /// follows, or this node if it leads.
    #[doc(hidden)]
    pub fn on_tick(&self, now: Instant, leader: Option<NodeId>) {
        let id = self.settings.node_id;
        let mut seen = self.seen();
        seen.missing.on_tick(now, id, leader);
        self.review(&mut seen);
        let is_less_guarded = seen.missing.is_less_guarded(id, &seen.voters);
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
        else {
            return self.problems.resolve(kind, id);
        };
        let own = self.settings.raft_listener();
        let address = own.map_or_else(String::new, |own| own.advertised.to_string());
        let problem = Problem::new(kind, id, address, text);
        self.problems.report(now, problem);
    }

    /// Takes note of the files of a new state and of a lock, also on the disk. So no command begins
    /// a new file in the place of one that another voter has.
    pub(crate) fn note_files(&self) {
        let state = self.state();
        let mut seen = self.seen();
        let mut loaded = seen.missing.loaded.or(state.present());
        if let Standing::Locked(files, _) = seen.standing {
            loaded = loaded.or(files);
        }
        seen.missing.loaded = loaded;
        drop(seen);
        self.review_files();
        if let Some(dir) = &self.data_dir
            && FileSet::loaded_in(dir) != loaded
            && let Err(error) = replace(&dir.join(LOADED_NAME), &loaded.lines())
        {
            tracing::warn!(
                %error,
                "cannot write {LOADED_NAME}. After a restart, only other voters can tell this \
                 node that its users or rules are lost"
            );
        }
    }

    /// A node misses no file once the log has the users and rules.
    pub(in crate::node) fn review_files(&self) {
        let mut seen = self.seen();
        let absent = Some(self.state().absent).filter(|_| !self.is_switched());
        seen.missing.absent = absent.unwrap_or_default();
        self.review(&mut seen);
    }

    pub(in crate::node) fn review(&self, seen: &mut Seen) {
        let standing = seen.missing.standing(&seen.voters);
        let is_locked = matches!(standing, Standing::Locked(..) | Standing::Unguarded(_))
            || (seen.missing).is_less_guarded(self.settings.node_id, &seen.voters);
        self.is_locked.store(is_locked, Ordering::Release);
        if std::mem::replace(&mut seen.standing, standing) != standing {
            self.raise_generation();
        }
    }
}
