//! The shared secret of a quorum: its file, and the three steps that replace it.
//!
//! The file has one line for each secret, the older one first:
//!
//! ```text
//! sign quorate1-BASE64
//! trust quorate1-BASE64
//! ```
//!
//! A node trusts the CAs of all secrets, and signs with the one that is marked `sign`. The base64
//! text has 32 random bytes, and the first 4 bytes of their SHA-256 hash. This checksum catches a
//! damaged copy. It also keeps out a password, which anyone who has seen a certificate could guess
//! offline.

mod authority;

pub use authority::SECRET_PRINCIPAL;
pub(super) use authority::check_not_reserved;

use crate::client::ClientSecurity;
use crate::files::Files;
use crate::settings::{NodeSettings, Protocol};
use crate::tls::stores::now_s;
use crate::{SecurityError, random};
use authority::Authority;
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::path::Path;

const SECRET_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = 4;
const SECRET_PREFIX: &str = "quorate1-";
const SIGNING_ROLE: &str = "sign";
const TRUSTED_ROLE: &str = "trust";

/// The names that every node's certificate has, so that a client on its machine can connect.
const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

type Secret = [u8; SECRET_BYTES];

/// The contents of a secret file: one secret, or two while it is being replaced.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretFile {
    secrets: Vec<Secret>,
    signing_index: usize,
}

/// Omits the secrets.
impl fmt::Debug for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecretFile").finish_non_exhaustive()
    }
}

fn generate_secret() -> Secret {
    // One in 2^32 derived numbers is too large for a private key.
    let mut candidates = std::iter::repeat_with(random::<SECRET_BYTES>);
    let usable = candidates.find(|secret| Authority::derive(secret).is_ok());
    usable.expect("the candidates never end")
}

fn encode_secret(secret: &Secret) -> String {
    let hash = digest(&SHA256, secret);
    let bytes = [secret, &hash.as_ref()[..CHECKSUM_BYTES]].concat();
    format!("{SECRET_PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
}

fn decode_secret(text: &str) -> Option<Secret> {
    let bytes = URL_SAFE_NO_PAD.decode(text.strip_prefix(SECRET_PREFIX)?);
    let secret = *bytes.ok()?.first_chunk()?;
    (encode_secret(&secret) == text).then_some(secret)
}

impl SecretFile {
    /// Creates the contents of a file with one new secret.
    #[must_use]
    pub fn generate() -> Self {
        Self {
            secrets: vec![generate_secret()],
            signing_index: 0,
        }
    }

    /// Reads the file at `path`.
    ///
    /// # Errors
    /// Fails if the file is unreadable, or was not written by `quorate secret`. The message never
    /// quotes the file.
    pub fn read(path: &Path, files: &Files) -> Result<Self, SecurityError> {
        Self::parse(&files.text(path)?).map_err(|error| error.at(path.display()))
    }

    fn parse(text: &str) -> Result<Self, SecurityError> {
        let fault = |why: &str| {
            SecurityError::new(format!(
                "{why}. Copy the quorum's secret file again, or create one for a new quorum with \
                 `quorate secret new FILE`"
            ))
        };
        let mut entries = Vec::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            let entry = match Vec::from_iter(line.split_whitespace())[..] {
                _ if line.is_empty() || line.starts_with('#') => continue,
                [role @ (SIGNING_ROLE | TRUSTED_ROLE), text] => {
                    let damaged = || fault(&format!("the secret in line {number} is damaged"));
                    (role, decode_secret(text).ok_or_else(damaged)?)
                }
                _ => return Err(fault(&format!("line {number} is not a generated secret"))),
            };
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        let (roles, secrets): (Vec<_>, Vec<_>) = entries.into_iter().unzip();
        let signing_index = match roles[..] {
            [SIGNING_ROLE] | [SIGNING_ROLE, TRUSTED_ROLE] => 0,
            [TRUSTED_ROLE, SIGNING_ROLE] => 1,
            [] => return Err(fault("the file has no secret")),
            _ => {
                return Err(fault(
                    "the file needs one secret to sign, and at most one more",
                ));
            }
        };
        Ok(Self {
            secrets,
            signing_index,
        })
    }

    /// Returns the text of the file.
    #[must_use]
    pub fn to_text(&self) -> String {
        let mut text = "# The secret of a Quorate quorum. It gives full control.\n".to_owned();
        for (index, secret) in self.secrets.iter().enumerate() {
            let role = self.role(index);
            writeln!(text, "{role} {}", encode_secret(secret)).expect("a String takes everything");
        }
        text
    }

    /// Adds a new secret that is only trusted. This is the first step of a replacement.
    ///
    /// # Errors
    /// Fails if a replacement has already begun.
    pub fn add_secret(&mut self) -> Result<(), SecurityError> {
        self.check_next_step("add")?;
        self.secrets.push(generate_secret());
        Ok(())
    }

    /// Signs with the new secret. This is the second step of a replacement.
    ///
    /// # Errors
    /// Fails unless the first step was the last one.
    pub fn switch_to_new_secret(&mut self) -> Result<(), SecurityError> {
        self.check_next_step("switch")?;
        self.signing_index = 1;
        Ok(())
    }

    /// Removes the old secret. This is the third step of a replacement.
    ///
    /// # Errors
    /// Fails unless the second step was the last one.
    pub fn drop_old_secret(&mut self) -> Result<(), SecurityError> {
        self.check_next_step("drop")?;
        self.secrets.remove(0);
        self.signing_index = 0;
        Ok(())
    }

    fn check_next_step(&self, step: &str) -> Result<(), SecurityError> {
        let (state, next) = match (self.secrets.len(), self.signing_index) {
            (1, _) => ("has one secret", "add"),
            (_, 0) => (
                "trusts a new secret, but still signs with the old one",
                "switch",
            ),
            _ => (
                "signs with a new secret, but still trusts the old one",
                "drop",
            ),
        };
        if step == next {
            return Ok(());
        }
        Err(SecurityError::new(format!(
            "nothing was changed. The file {state}, so the next step is `quorate secret {next}`"
        )))
    }

    /// Returns the certificates of the CAs of all secrets, in PEM format.
    ///
    /// # Errors
    /// Fails if a certificate cannot be generated.
    pub fn ca_certificates(&self) -> Result<String, SecurityError> {
        let certificate = |secret: &Secret| Authority::derive(secret)?.certificate_pem();
        self.secrets.iter().map(certificate).collect()
    }

    /// Describes the file without revealing a secret, by the ids in the names of its CAs.
    pub(super) fn summary(&self) -> Result<String, SecurityError> {
        let describe = |(index, secret): (usize, &Secret)| {
            Ok(format!(
                "{} {:016x}",
                self.role(index),
                Authority::derive(secret)?.id
            ))
        };
        let parts = self.secrets.iter().enumerate().map(describe);
        Ok(parts.collect::<Result<Vec<_>, SecurityError>>()?.join(", "))
    }

    fn role(&self, index: usize) -> &'static str {
        if index == self.signing_index {
            SIGNING_ROLE
        } else {
            TRUSTED_ROLE
        }
    }

    /// Returns the `ssl.*` settings of a holder of the secret, with a new certificate for `hosts`.
    fn tls_settings(&self, hosts: &[&str]) -> Result<BTreeMap<String, String>, SecurityError> {
        let authority = Authority::derive(&self.secrets[self.signing_index])?;
        let (certificate, key) = authority.issue(hosts, now_s())?;
        let settings = [
            ("ssl.keystore.certificate.chain", certificate),
            ("ssl.keystore.key", key),
            ("ssl.truststore.certificates", self.ca_certificates()?),
            // Every certificate is one of a holder of the secret, who could sign any name.
            ("ssl.endpoint.identification.algorithm", String::new()),
        ];
        Ok(settings.map(|(key, value)| (key.to_owned(), value)).into())
    }

    /// Returns the settings with which a command acts as a super user on every listener.
    ///
    /// # Errors
    /// Fails if a certificate cannot be generated.
    pub fn client_security(&self) -> Result<ClientSecurity, SecurityError> {
        let settings = self.tls_settings(&[])?;
        let get = |key: &str| settings.get(key).cloned();
        ClientSecurity::new(Protocol::Ssl, &get, &Files::default(), None)
    }

    /// Returns `settings` with a new certificate for all names of the node, and with the CAs.
    pub(super) fn add_certificates(
        &self,
        settings: &NodeSettings,
    ) -> Result<NodeSettings, SecurityError> {
        let advertised = settings.listeners.iter().map(|it| &*it.advertised.host);
        let further = settings.host_names.iter().map(String::as_str);
        let mut hosts = Vec::from_iter(advertised.chain(further).chain(LOOPBACK_NAMES));
        hosts.sort_unstable();
        hosts.dedup();
        let mut settings = settings.clone();
        settings.values.append(&mut self.tls_settings(&hosts)?);
        Ok(settings)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_file_is_read_as_people_save_it() {
        let file = SecretFile::generate();
        let text = file.to_text();
        let utf16 = format!("\u{feff}{text}");
        for bytes in [
            text.replace('\n', "\r\n").into_bytes(),
            format!("\u{feff}\n  {}", text.trim_end()).into_bytes(),
            text.repeat(2).into_bytes(),
            utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ] {
            let saved = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(saved.path(), bytes).unwrap();
            let read = SecretFile::read(saved.path(), &Files::default());
            assert_eq!(read.as_ref(), Ok(&file));
        }
    }

    #[test]
    fn only_a_generated_secret_is_accepted_and_no_error_quotes_it() {
        let text = SecretFile::generate().to_text();
        let line = text.lines().last().unwrap();
        let two_signers = text.clone() + &SecretFile::generate().to_text();
        let mut wrong = vec![String::new(), "hunter2".to_owned(), two_signers];
        wrong.push(line.replace(SIGNING_ROLE, TRUSTED_ROLE));
        for at in 1..line.len() {
            let other = if &line[at..=at] == "A" { "B" } else { "A" };
            wrong.push([&line[..at], other, &line[at + 1..]].concat());
            wrong.push(line[..at].to_owned());
        }
        for text in wrong {
            let error = SecretFile::parse(&text).unwrap_err().to_string();
            assert!(!error.contains("hunter2") && !error.contains(&line[20..30]));
        }
    }

    #[test]
    fn steps_of_a_replacement_work_only_in_their_order() {
        let steps = [
            SecretFile::add_secret,
            SecretFile::switch_to_new_secret,
            SecretFile::drop_old_secret,
        ];
        let first = SecretFile::generate();
        let mut file = first.clone();
        for next in 0..steps.len() {
            for (number, step) in steps.iter().enumerate() {
                assert_eq!(step(&mut file.clone()).is_ok(), number == next);
            }
            steps[next](&mut file).unwrap();
            assert_eq!(SecretFile::parse(&file.to_text()).as_ref(), Ok(&file));
        }
        assert!(file.secrets.len() == 1 && file != first);
    }
}
