//! The file of users: one line for each mechanism by which a user can log in.
//!
//! `SCRAM-SHA-256 salt=..,stored_key=..,server_key=..,iterations=4096 alice`. The name is the rest
//! of the line, so it may contain spaces. Lines that begin with `#` are comments.

use super::scram::{Credential, Hash};
use crate::SecurityError;
use std::collections::{BTreeMap, BTreeSet};

/// A user who is not there looks like one of the first so many.
const MODELS_MAX: usize = 64;

/// Who can log in.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    credentials: BTreeMap<String, BTreeMap<Hash, Credential>>,
    /// When a command has set a user's password in this file, in ms since 1970.
    set_at: BTreeMap<String, i64>,
}

/// One change of the file.
#[derive(Clone, Debug)]
pub enum UserChange {
    /// A user can log in so.
    Set(String, Hash, Credential),
    /// A user cannot log in so any more.
    Remove(String, Hash),
}

impl UserChange {
    pub(crate) fn hash(&self) -> Hash {
        let (Self::Set(_, hash, _) | Self::Remove(_, hash)) = self;
        *hash
    }

    fn is_about(&self, user: &str, mechanism: Hash) -> bool {
        let (Self::Set(name, hash, _) | Self::Remove(name, hash)) = self;
        name == user && *hash == mechanism
    }
}

/// The name, if a user can have it.
///
/// # Errors
/// It does not fit into a line of the file.
pub fn user_name(name: &str) -> Result<String, SecurityError> {
    let fits = !name.is_empty() && name.trim() == name && !name.contains(char::is_control);
    match fits {
        true => Ok(name.to_owned()),
        false => Err(SecurityError::new(format!(
            "{name:?} is no user name. A name has at least one character, no line break, and no \
             space at its ends"
        ))),
    }
}

fn line(text: &str) -> Option<(Hash, Credential, &str)> {
    let (mechanism, rest) = text.split_once(char::is_whitespace)?;
    let (credential, name) = rest.trim_start().split_once(char::is_whitespace)?;
    let known = |hash: &Hash| hash.mechanism().eq_ignore_ascii_case(mechanism);
    let hash = Hash::ALL.into_iter().find(known)?;
    Some((hash, Credential::parse(credential)?, name.trim()))
}

fn is_comment(text: &str) -> bool {
    text.is_empty() || text.starts_with('#')
}

/// Begins the comment `# set at MS: NAME`.
const SET_AT: &str = "# set at ";

fn time_line(text: &str) -> Option<(&str, i64)> {
    let (time, name) = text.strip_prefix(SET_AT)?.split_once(": ")?;
    Some((name, time.parse().ok()?))
}

/// The comments that say that these changes have set passwords at this time.
pub(crate) fn time_lines(changes: &[UserChange], now_ms: i64) -> String {
    let line = |change: &UserChange| match change {
        UserChange::Set(name, ..) => Some(format!("{SET_AT}{now_ms}: {name}\n")),
        UserChange::Remove(..) => None,
    };
    String::from_iter(BTreeSet::from_iter(changes.iter().filter_map(line)))
}

impl Users {
    /// Reads the text of a file.
    ///
    /// # Errors
    /// The first line that is wrong, by its number.
    pub fn parse(text: &str) -> Result<Self, SecurityError> {
        let mut users = Self::default();
        for (number, text) in (1..).zip(text.lines()) {
            let text = text.trim();
            if is_comment(text) {
                let time = time_line(text).map(|(name, time)| (name.to_owned(), time));
                users.set_at.extend(time);
                continue;
            }
            let Some((hash, credential, name)) = line(text) else {
                return Err(SecurityError::new(format!(
                    "line {number} is not MECHANISM CREDENTIAL NAME. `quorate user add` writes \
                     such lines"
                )));
            };
            let of_user = users.credentials.entry(name.to_owned()).or_default();
            if of_user.insert(hash, credential).is_some() {
                let mechanism = hash.mechanism();
                let text = format!("line {number} names {mechanism} of {name} a second time");
                return Err(SecurityError::new(text));
            }
        }
        Ok(users)
    }

    /// What is known of a user's password.
    #[must_use]
    pub fn get(&self, name: &str, hash: Hash) -> Option<&Credential> {
        self.credentials.get(name)?.get(&hash)
    }

    /// The passwords of one user.
    pub(crate) fn of_user(&self, name: &str) -> Option<&BTreeMap<Hash, Credential>> {
        self.credentials.get(name)
    }

    /// 0 if the file does not say it.
    pub(crate) fn set_at(&self, name: &str) -> i64 {
        self.set_at.get(name).copied().unwrap_or(0)
    }

    /// Whether this is a user with this password. It takes as long if there is no such user.
    #[must_use]
    pub fn fits(&self, name: &str, password: &str) -> bool {
        self.has_password(name, password)
    }

    /// All users with their mechanisms.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &BTreeMap<Hash, Credential>)> {
        self.credentials
            .iter()
            .map(|(name, of_user)| (name.as_str(), of_user))
    }
}

/// The users that can log in at one moment.
pub(crate) trait Passwords: Send + Sync {
    fn find(&self, name: &str, hash: Hash) -> Option<Credential>;

    /// A credential that no password fits, and that looks like that of a user.
    fn decoy(&self, name: &str, hash: Hash) -> Credential;

    /// Tells this user from an earlier one with its name.
    fn since(&self, _name: &str) -> i64 {
        0
    }

    /// Whether a login may fail only because the node does not know its user yet.
    fn is_unsure(&self) -> bool {
        false
    }

    /// The credential with which a login is checked. It takes as long if there is no such user.
    fn credential(&self, name: &str, hash: Hash) -> Credential {
        let decoy = self.decoy(name, hash);
        self.find(name, hash).unwrap_or(decoy)
    }

    fn has_password(&self, name: &str, password: &str) -> bool {
        let has = |hash: &Hash| self.find(name, *hash).is_some();
        let hash = Hash::ALL.into_iter().find(has).unwrap_or(Hash::Sha256);
        self.credential(name, hash).fits(hash, password)
    }
}

impl Passwords for Users {
    fn find(&self, name: &str, hash: Hash) -> Option<Credential> {
        self.get(name, hash).cloned()
    }

    fn decoy(&self, name: &str, hash: Hash) -> Credential {
        let any = self.credentials.values().flat_map(BTreeMap::values).next();
        let (secret, number) = any.map(|any| any.secret_for(name)).unwrap_or_default();
        let mut models = self.credentials.values().take(MODELS_MAX);
        let model = models.nth(number % self.credentials.len().clamp(1, MODELS_MAX));
        let model = model.and_then(|of_user| of_user.get(&hash));
        Credential::of_nobody(&secret, name, model)
    }
}

/// The text of a file after some changes. All other lines stay as they are.
#[must_use]
pub fn changed_users(text: &str, changes: &[UserChange]) -> String {
    let is_kept = |text: &&str| match line(text.trim()) {
        Some((hash, _, name)) => !changes.iter().any(|change| change.is_about(name, hash)),
        None => time_line(text.trim())
            .is_none_or(|(name, _)| !changes.iter().any(|it| it.is_about(name, it.hash()))),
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
    fn a_change_keeps_all_other_lines() {
        let credential = Credential::of_password(Hash::Sha256, "secret");
        let set = |name: &str| UserChange::Set(name.to_owned(), Hash::Sha256, credential.clone());
        let text = changed_users("# our users\r\n\n", &[set("alice"), set("Bob the builder")]);
        let users = Users::parse(&text).unwrap();
        assert!(users.fits("Bob the builder", "secret") && !users.fits("bob", "secret"));
        assert!(!users.fits("alice", ""));
        let text = changed_users(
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

    /// Release 0.2.0 gave each user a random count of iterations.
    #[test]
    fn a_user_who_is_not_there_looks_like_one_who_is() {
        let credential = Credential::of_salted(Hash::Sha256, b"x", b"salt", 5000);
        let users = Users::parse(&format!("SCRAM-SHA-256 {credential} alice")).unwrap();
        let of = |name| users.credential(name, Hash::Sha256);
        assert_eq!(of("bob").iterations(), 5000);
        assert_eq!(of("bob"), of("bob"));
        assert_ne!(of("bob"), of("eve"));
    }

    #[test]
    fn a_wrong_line_is_named() {
        let credential = Credential::of_password(Hash::Sha512, "secret");
        let good = format!("scram-sha-512 {credential} a\n");
        assert!(Users::parse(&good).is_ok());
        for (text, part) in [
            ("\nalice secret\n".to_owned(), "line 2 is not"),
            (
                format!("{good}{good}"),
                "line 2 names SCRAM-SHA-512 of a a second time",
            ),
        ] {
            let fault = Users::parse(&text).unwrap_err().to_string();
            assert!(fault.contains(part), "{fault}");
        }
    }
}
