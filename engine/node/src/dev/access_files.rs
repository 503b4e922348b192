//! Copies the current users and ACL rules from the existing voters to a new one. They may have
//! changed since the quorum was created.

use super::DevError;
use quorate_config::ServerConfig;
use quorate_security::decode_access_file;
use quorate_security::{NodeSettings, install_security_file};
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// The contents of the users file and the ACL file, with `None` for a missing file.
pub(super) struct UserAndAclFiles([Option<String>; 2]);

impl UserAndAclFiles {
    /// Reads the users and ACL rules of `voters`. Fails if the voters disagree, or if their
    /// security settings differ from `new`.
    pub(super) fn read_from_voters(
        voters: &[&ServerConfig],
        new: &NodeSettings,
    ) -> Result<Self, DevError> {
        let mut shared: Option<Self> = None;
        for voter in voters {
            let refuse = |text: String| {
                DevError::io("copy the users and ACLs of", &voter.log_dir)(std::io::Error::other(
                    text,
                ))
            };
            let own = &voter.security;
            if access_settings(own) != access_settings(new) {
                return Err(refuse(
                    "its security settings were edited, and a new voter would lack these changes. \
                     Set the node up by hand, and run `quorate quorum add-voter`"
                        .to_owned(),
                ));
            }
            let [users, rules] = user_and_acl_paths(own).map(|path| path.map_or(Ok(None), read));
            let files = Self([users?, rules?]);
            if shared
                .as_ref()
                .is_some_and(|first| first.entries() != files.entries())
            {
                return Err(refuse(format!(
                    "its users or ACLs differ from those of voter {}. Copy the right users.txt and \
                     acls.txt to all voters",
                    voters[0].security.node_id
                )));
            }
            shared = Some(files);
        }
        Ok(shared.expect("a quorum has a voter"))
    }

    /// Writes the users and ACL rules to the paths named in `settings`.
    pub(super) fn write_to_node(&self, settings: &NodeSettings) -> Result<(), DevError> {
        for (path, text) in user_and_acl_paths(settings).into_iter().zip(&self.0) {
            if let (Some(path), Some(text)) = (path, text) {
                install_security_file(path, text, true)
                    .map_err(|error| DevError::io("write", path)(std::io::Error::other(error)))?;
            }
        }
        Ok(())
    }

    fn entries(&self) -> [BTreeSet<&str>; 2] {
        self.0.each_ref().map(|text| {
            let lines = text.iter().flat_map(|text| text.lines()).map(str::trim);
            lines
                .filter(|line| !line.is_empty() && !line.starts_with('#'))
                .collect()
        })
    }
}

/// Returns the authentication and authorization settings as one comparable value.
fn access_settings(settings: &NodeSettings) -> impl PartialEq {
    let protocols: Vec<_> = settings.listeners.iter().map(|one| one.protocol).collect();
    let rules = (settings.rules_file.is_some(), settings.allows_without_rule);
    (protocols, rules, &settings.values, &settings.super_users)
}

fn user_and_acl_paths(settings: &NodeSettings) -> [Option<&Path>; 2] {
    [Some(&settings.users_file), settings.rules_file.as_deref()]
}

fn read(path: &Path) -> Result<Option<String>, DevError> {
    match fs::read(path) {
        Ok(bytes) => decode_access_file(&bytes)
            .map(Some)
            .map_err(|error| DevError::io("read", path)(std::io::Error::other(error))),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(DevError::io("read", path)(error)),
    }
}
