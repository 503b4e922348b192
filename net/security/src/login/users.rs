//! The users file, which has one line per user and SCRAM mechanism.
//!
//! `SCRAM-SHA-256 salt=..,stored_key=..,server_key=..,iterations=4096 alice`. The name is the rest
//! of the line, so it may contain spaces. Lines that begin with `#` are comments.

use super::scram::{Credential, Hash};
use crate::SecurityError;
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of real users whose salt length and iteration count are imitated when a fake
/// credential is made for an unknown user.
const DECOY_SAMPLE_USERS_MAX: usize = 64;

/// The users and SCRAM credentials parsed from a users file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    credentials: BTreeMap<String, BTreeMap<Hash, Credential>>,
    /// The Unix time in milliseconds at which the CLI set each user's password in this file.
    password_set_at_ms: BTreeMap<String, i64>,
}

/// A change to one credential of a user.
#[derive(Clone, Debug)]
pub enum UserChange {
    /// Sets the user's credential for a mechanism.
    Set(String, Hash, Credential),
    /// Removes the user's credential for a mechanism.
    Remove(String, Hash),
}

impl UserChange {
    pub(crate) fn scram_hash(&self) -> Hash {
        let (Self::Set(_, hash, _) | Self::Remove(_, hash)) = self;
        *hash
    }

    fn affects_credential(&self, user: &str, mechanism: Hash) -> bool {
        let (Self::Set(name, hash, _) | Self::Remove(name, hash)) = self;
        name == user && *hash == mechanism
    }
}

/// Validates a user name and returns a copy.
///
/// # Errors
/// Fails if the name is empty, or has control characters or surrounding whitespace.
pub fn user_name(name: &str) -> Result<String, SecurityError> {
    let fits = !name.is_empty() && name.trim() == name && !name.contains(char::is_control);
    if fits {
        Ok(name.to_owned())
    } else {
        Err(SecurityError::new(format!(
            "{name:?} is not a valid user name. A name must have at least one character, no line \
             break, and no leading or trailing space"
        )))
    }
}

fn parse_credential_line(text: &str) -> Option<(Hash, Credential, &str)> {
    let (mechanism, rest) = text.split_once(char::is_whitespace)?;
    let (credential, name) = rest.trim_start().split_once(char::is_whitespace)?;
    let known = |hash: &Hash| hash.mechanism().eq_ignore_ascii_case(mechanism);
    let hash = Hash::ALL.into_iter().find(known)?;
    Some((hash, Credential::parse(credential)?, name.trim()))
}

fn is_comment(text: &str) -> bool {
    text.is_empty() || text.starts_with('#')
}

/// The prefix of the timestamp comment `# set at MS: NAME`.
const TIMESTAMP_COMMENT_PREFIX: &str = "# set at ";

fn parse_timestamp_comment(text: &str) -> Option<(&str, i64)> {
    let (time, name) = text
        .strip_prefix(TIMESTAMP_COMMENT_PREFIX)?
        .split_once(": ")?;
    Some((name, time.parse().ok()?))
}

/// Returns the `# set at` comment lines for the users file, one for each user that gets a new
/// password in `changes`.
pub(crate) fn format_timestamp_comments(changes: &[UserChange], now_ms: i64) -> String {
    let line = |change: &UserChange| match change {
        UserChange::Set(name, ..) => Some(format!("{TIMESTAMP_COMMENT_PREFIX}{now_ms}: {name}\n")),
        UserChange::Remove(..) => None,
    };
    String::from_iter(BTreeSet::from_iter(changes.iter().filter_map(line)))
}

impl Users {
    /// Parses a users file.
    ///
    /// # Errors
    /// Reports the number of the first invalid line.
    pub fn parse(text: &str) -> Result<Self, SecurityError> {
        let mut users = Self::default();
        for (number, text) in (1..).zip(text.lines()) {
            let text = text.trim();
            if is_comment(text) {
                let time =
                    parse_timestamp_comment(text).map(|(name, time)| (name.to_owned(), time));
                users.password_set_at_ms.extend(time);
                continue;
            }
            let Some((hash, credential, name)) = parse_credential_line(text) else {
                return Err(SecurityError::new(format!(
                    "line {number} is not MECHANISM CREDENTIAL NAME. `quorate user add` writes \
                     such lines"
                )));
            };
            let of_user = users.credentials.entry(name.to_owned()).or_default();
            if of_user.insert(hash, credential).is_some() {
                let mechanism = hash.mechanism();
                let text = format!(
                    "line {number} defines the {mechanism} credential of {name} a second time"
                );
                return Err(SecurityError::new(text));
            }
        }
        Ok(users)
    }

    /// Returns a user's credential for a mechanism.
    #[must_use]
    pub fn get(&self, name: &str, hash: Hash) -> Option<&Credential> {
        self.credentials.get(name)?.get(&hash)
    }

    /// Returns all credentials of a user.
    pub(crate) fn user_credentials(&self, name: &str) -> Option<&BTreeMap<Hash, Credential>> {
        self.credentials.get(name)
    }

    /// Returns the Unix time in milliseconds at which the user's password was set, or 0 if unknown.
    pub(crate) fn password_set_at_ms(&self, name: &str) -> i64 {
        self.password_set_at_ms.get(name).copied().unwrap_or(0)
    }

    /// Returns whether the user exists and the password matches. Unknown users take equally long to
    /// check.
    #[must_use]
    pub fn fits(&self, name: &str, password: &str) -> bool {
        self.verify_password(name, password)
    }

    /// Iterates over all users and their credentials.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &BTreeMap<Hash, Credential>)> {
        self.credentials
            .iter()
            .map(|(name, of_user)| (name.as_str(), of_user))
    }
}

/// A snapshot of the credentials that logins are checked against.
pub(crate) trait CredentialStore: Send + Sync {
    fn find_credential(&self, name: &str, hash: Hash) -> Option<Credential>;

    /// Returns a realistic credential that matches no password.
    fn decoy_credential(&self, name: &str, hash: Hash) -> Credential;

    /// Returns the log offset at which the user was created, which distinguishes it from a deleted
    /// user with the same name.
    fn user_created_offset(&self, _name: &str) -> i64 {
        0
    }

    /// Returns whether the snapshot may be stale, so that a valid login could fail.
    fn may_be_stale(&self) -> bool {
        false
    }

    /// Returns the user's credential, or a decoy for an unknown user. Both cases take equally long.
    fn credential_or_decoy(&self, name: &str, hash: Hash) -> Credential {
        let decoy = self.decoy_credential(name, hash);
        self.find_credential(name, hash).unwrap_or(decoy)
    }

    fn verify_password(&self, name: &str, password: &str) -> bool {
        let has = |hash: &Hash| self.find_credential(name, *hash).is_some();
        let hash = Hash::ALL.into_iter().find(has).unwrap_or(Hash::Sha256);
        self.credential_or_decoy(name, hash).fits(hash, password)
    }
}

impl CredentialStore for Users {
    fn find_credential(&self, name: &str, hash: Hash) -> Option<Credential> {
        self.get(name, hash).cloned()
    }

    fn decoy_credential(&self, name: &str, hash: Hash) -> Credential {
        let any = self.credentials.values().flat_map(BTreeMap::values).next();
        let (secret, number) = any
            .map(|any| any.derive_decoy_seed(name))
            .unwrap_or_default();
        let mut models = self.credentials.values().take(DECOY_SAMPLE_USERS_MAX);
        let model = models.nth(number % self.credentials.len().clamp(1, DECOY_SAMPLE_USERS_MAX));
        let model = model.and_then(|of_user| of_user.get(&hash));
        Credential::decoy_for_unknown_user(&secret, name, model)
    }
}

/// Applies `changes` to the text of a users file, preserving unrelated lines.
#[must_use]
pub fn apply_user_changes(text: &str, changes: &[UserChange]) -> String {
    let is_kept = |text: &&str| match parse_credential_line(text.trim()) {
        Some((hash, _, name)) => !changes
            .iter()
            .any(|change| change.affects_credential(name, hash)),
        None => parse_timestamp_comment(text.trim()).is_none_or(|(name, _)| {
            !changes
                .iter()
                .any(|it| it.affects_credential(name, it.scram_hash()))
        }),
    };
    let mut lines: Vec<String> = text.lines().filter(is_kept).map(str::to_owned).collect();
    for change in changes {
        if let UserChange::Set(name, hash, credential) = change {
            lines.push(format!("{} {credential} {name}", hash.mechanism()));
        }
    }
    lines.iter().map(|line| format!("{line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn editing_a_user_preserves_all_other_lines() {
        let credential = Credential::of_password(Hash::Sha256, "secret");
        let set = |name: &str| UserChange::Set(name.to_owned(), Hash::Sha256, credential.clone());
        let text = apply_user_changes("# our users\r\n\n", &[set("alice"), set("Bob the builder")]);
        let users = Users::parse(&text).unwrap();
        assert!(users.fits("Bob the builder", "secret") && !users.fits("bob", "secret"));
        assert!(!users.fits("alice", ""));
        let text = apply_user_changes(
            &text,
            &[UserChange::Remove("alice".to_owned(), Hash::Sha256)],
        );
        let users = Users::parse(&text).unwrap();
        assert_eq!(
            users.iter().map(|(name, _)| name).collect::<Vec<_>>(),
            ["Bob the builder"]
        );
        assert!(text.starts_with("# our users\n\n"));
    }

    /// Checks that an unknown user's fake credential is stable and has a real user's iteration
    /// count. The count can vary, because release 0.2.0 chose a random one for each user.
    #[test]
    fn unknown_user_is_indistinguishable_from_an_existing_one() {
        let credential = Credential::of_salted(Hash::Sha256, b"x", b"salt", 5000);
        let users = Users::parse(&format!("SCRAM-SHA-256 {credential} alice")).unwrap();
        let of = |name| users.credential_or_decoy(name, Hash::Sha256);
        assert_eq!(of("bob").iterations(), 5000);
        assert_eq!(of("bob"), of("bob"));
        assert_ne!(of("bob"), of("eve"));
    }

    #[test]
    fn invalid_line_is_named_in_the_error() {
        let credential = Credential::of_password(Hash::Sha512, "secret");
        let good = format!("scram-sha-512 {credential} a\n");
        assert!(Users::parse(&good).is_ok());
        for (text, part) in [
            ("\nalice secret\n".to_owned(), "line 2 is not"),
            (
                format!("{good}{good}"),
                "line 2 defines the SCRAM-SHA-512 credential of a a second time",
            ),
        ] {
            let fault = Users::parse(&text).unwrap_err().to_string();
            assert!(fault.contains(part), "{fault}");
        }
    }
}
