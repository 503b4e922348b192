//! The ready configuration files that `quorate user add --save` writes for a user's clients.
//!
//! librdkafka refuses Java's keys, so each needs a file of its own. The one for Java, the Rust
//! client and the commands has the CAs inline, so that it works wherever it is copied.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use quorate_security::{ClientSecurity, Files, SecurityError, install_security_file};
use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf, absolute};

pub(super) const CLIENT_FILE_NAME: &str = "client.properties";
pub(super) const LIBRDKAFKA_FILE_NAME: &str = "librdkafka.properties";
const CA_FILE_NAME: &str = "ca.pem";
const INLINE_CA_KEY: &str = "ssl.truststore.certificates";

/// The suffix of a file whose password the quorum may not have yet.
const PENDING_SUFFIX: &str = "new";

/// Files that are written, but do not replace those of an earlier password yet.
pub(super) struct PendingClientFiles(Vec<PathBuf>);

fn io_error(path: &Path) -> impl Fn(io::Error) -> SecurityError {
    move |error| SecurityError::new(format!("cannot write {}: {error}", path.display()))
}

fn encode_certificate(der: &[u8]) -> String {
    // 48 bytes make a line of 64 characters.
    let lines: String = der
        .chunks(48)
        .map(|it| STANDARD.encode(it) + "\n")
        .collect();
    format!("-----BEGIN CERTIFICATE-----\n{lines}-----END CERTIFICATE-----\n")
}

impl PendingClientFiles {
    /// Writes the files with which `user` reaches the quorum that `admin` is connected to.
    pub(super) fn write(
        dir: &Path,
        (user, password): (&str, &str),
        servers: Option<&str>,
        admin: &ClientSecurity,
    ) -> Result<Self, SecurityError> {
        let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
        let dir = created
            .and_then(|()| absolute(dir))
            .map_err(io_error(dir))?;
        let trusted = admin.trusted_certificates();
        let protocol = trusted.map_or("SASL_PLAINTEXT", |_| "SASL_SSL");
        let trusted = trusted.unwrap_or_default().iter();
        let certificates: String = trusted.map(|der| encode_certificate(der)).collect();
        let ca_path = dir.join(CA_FILE_NAME).display().to_string();

        let mut shared = vec![
            ("security.protocol", protocol),
            ("sasl.mechanism", "SCRAM-SHA-256"),
        ];
        shared.extend(servers.map(|servers| ("bootstrap.servers", servers)));
        let quoted_user = user.replace('\\', r"\\").replace('"', "\\\"");
        let login = format!(
            "org.apache.kafka.common.security.scram.ScramLoginModule required \
             username=\"{quoted_user}\" password=\"{password}\";"
        );
        let mut for_java = [&shared[..], &[("sasl.jaas.config", &login)]].concat();
        let mut for_librdkafka = shared;
        for_librdkafka.extend([("sasl.username", user), ("sasl.password", password)]);
        let mut files = Vec::new();
        if !certificates.is_empty() {
            for_java.extend([
                ("ssl.truststore.type", "PEM"),
                (INLINE_CA_KEY, &certificates),
            ]);
            for_librdkafka.push(("ssl.ca.location", &ca_path));
            files.push((CA_FILE_NAME, certificates.clone()));
        }
        files.push((CLIENT_FILE_NAME, quorate_properties::write(&[], &for_java)));
        // kcat knows no escapes.
        let lines = for_librdkafka
            .iter()
            .map(|(key, value)| format!("{key}={value}\n"));
        files.push((LIBRDKAFKA_FILE_NAME, lines.collect()));

        let mut pending = Self(Vec::new());
        for (name, text) in files {
            let path = dir.join(name).with_added_extension(PENDING_SUFFIX);
            install_security_file(&path, &text, true)?;
            pending.0.push(path);
        }
        Ok(pending)
    }

    /// Gives the files their final names, once the quorum has the password.
    pub(super) fn publish(mut self) -> Result<(), SecurityError> {
        for path in std::mem::take(&mut self.0) {
            let named = path.with_extension("");
            fs::rename(&path, &named).map_err(io_error(&named))?;
        }
        Ok(())
    }
}

impl Drop for PendingClientFiles {
    fn drop(&mut self) {
        for path in &self.0 {
            // A leftover is harmless, and the next attempt replaces it.
            let _ = fs::remove_file(path);
        }
    }
}

/// Replaces the CAs in the files that [`PendingClientFiles`] has written to `dir`.
pub(super) fn replace_ca_certificates(dir: &Path, certificates: &str) -> Result<(), SecurityError> {
    let path = dir.join(CLIENT_FILE_NAME);
    let text = Files::default().text(&path)?;
    let entries = quorate_properties::parse(&text);
    let entries =
        entries.map_err(|error| SecurityError::new(error.to_string()).at(path.display()))?;
    if entries.iter().all(|entry| entry.key != INLINE_CA_KEY) {
        let why =
            format!("it has no {INLINE_CA_KEY}. Name a directory of `quorate user add --save`");
        return Err(SecurityError::new(why).at(path.display()));
    }
    let updated = entries.iter().map(|entry| match &*entry.key {
        INLINE_CA_KEY => (INLINE_CA_KEY, certificates),
        key => (key, &*entry.value),
    });
    let text = quorate_properties::write(&[], &Vec::from_iter(updated));
    install_security_file(&path, &text, true)?;
    install_security_file(&dir.join(CA_FILE_NAME), certificates, true)?;
    Ok(())
}
