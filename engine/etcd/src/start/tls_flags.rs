//! Interprets and validates the client and peer TLS flags.

use super::flags::Flags;
use crate::tls::Files;
use rustls::SupportedCipherSuite;
use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
use rustls::version::{TLS12, TLS13};

/// The TLS 1.3 cipher suite names. As in Go, they are accepted but have no effect, because these
/// suites are always enabled.
const TLS_13_CIPHER_SUITES: &str =
    "TLS_AES_128_GCM_SHA256 TLS_AES_256_GCM_SHA384 TLS_CHACHA20_POLY1305_SHA256";

/// The cipher suites that Go supports but rustls does not.
const GO_ONLY_CIPHER_SUITES: &str = "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA \
    TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA \
    TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256 \
    TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256 TLS_ECDHE_ECDSA_WITH_RC4_128_SHA \
    TLS_ECDHE_RSA_WITH_RC4_128_SHA TLS_RSA_WITH_RC4_128_SHA TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA \
    TLS_RSA_WITH_3DES_EDE_CBC_SHA TLS_RSA_WITH_AES_128_CBC_SHA TLS_RSA_WITH_AES_256_CBC_SHA \
    TLS_RSA_WITH_AES_128_CBC_SHA256 TLS_RSA_WITH_AES_128_GCM_SHA256 \
    TLS_RSA_WITH_AES_256_GCM_SHA384";

pub fn missing_certificate_error(side: &str) -> String {
    format!("an https URL needs --{side}cert-file and --{side}key-file, or --{side}auto-tls")
}

/// Reads the TLS flags with the prefix `side`, which is empty for clients or `peer-` for peers.
///
/// `is_used` says whether any of the listeners uses TLS; if not, the result is `None`. An empty
/// certificate path in the result requests a self-signed certificate.
pub fn parse_tls_files(flags: &Flags, side: &str, is_used: bool) -> Result<Option<Files>, String> {
    let [cert, key, authority] = ["cert-file", "key-file", "trusted-ca-file"]
        .map(|name| flags.get_str(&format!("{side}{name}")).to_owned());
    let other = if side.is_empty() { "client-" } else { side };
    let guards = ["crl-file", "cert-allowed-cn", "cert-allowed-hostname"]
        .map(|name| format!("{other}{name}"));
    let mut files = Files {
        cert,
        key,
        authority,
        crl_file: flags.get_str(&guards[0]).to_owned(),
        allowed_common_names: parse_allowed_names(flags, &guards[1])?,
        allowed_host_names: parse_allowed_names(flags, &guards[2])?,
        ..Files::default()
    };
    apply_versions_and_ciphers(flags, &mut files, side.is_empty())?;
    let cert_auth = format!("{side}client-cert-auth");
    let guard = match flags.get_bool(&cert_auth)? {
        Some(true) => Some(&cert_auth),
        _ => guards.iter().find(|name| !flags.get_str(name).is_empty()),
    };
    let has_own = !files.cert.is_empty() || !files.key.is_empty();
    let wants_auto = flags.get_bool(&format!("{side}auto-tls"))? == Some(true);
    let is_auto = wants_auto && !has_own;
    if is_auto && !side.is_empty() && (guard.is_some() || !files.authority.is_empty()) {
        return Err(format!(
            "--{} cannot work with --peer-auto-tls, because no CA signs those certificates. Use \
             --peer-cert-file and --peer-key-file",
            guard.map_or("peer-trusted-ca-file", |name| name)
        ));
    } else if let Some(guard) = guard.filter(|_| files.authority.is_empty()) {
        return Err(format!("--{guard} needs --{side}trusted-ca-file"));
    } else if !files.allowed_common_names.is_empty() && !files.allowed_host_names.is_empty() {
        let [_, common, host] = guards;
        return Err(format!(
            "--{common} and --{host} are mutually exclusive. Remove one of them"
        ));
    } else if is_used && !is_auto && (files.cert.is_empty() || files.key.is_empty()) {
        return Err(missing_certificate_error(side));
    } else if !is_used && (has_own || !files.authority.is_empty()) {
        return Err(format!(
            "--{side}cert-file and the related TLS flags would have no effect, because their \
             listeners use http. Use https, or remove these flags"
        ));
    }
    if wants_auto && !is_used {
        tracing::warn!("--{side}auto-tls has no effect, because its listeners use http");
    } else if wants_auto && has_own {
        tracing::warn!("--{side}auto-tls has no effect, because --{side}cert-file is given");
    }
    Ok(is_used.then_some(files))
}

fn parse_allowed_names(flags: &Flags, flag: &str) -> Result<Vec<String>, String> {
    let names = flags.parse_value(flag, |text| {
        let names = text.split_terminator(',').map(str::trim);
        let names: Option<Vec<_>> = names
            .map(|name| (!name.is_empty()).then(|| name.to_owned()))
            .collect();
        names.ok_or("a name is empty")
    });
    names.map(Option::unwrap_or_default)
}

/// Applies the TLS version and cipher suite flags to `files`. Clients and peers share these flags,
/// so only one caller sets `warns`, to avoid duplicate warnings.
fn apply_versions_and_ciphers(flags: &Flags, files: &mut Files, warns: bool) -> Result<(), String> {
    let [min, max] = ["tls-min-version", "tls-max-version"]
        .map(|name| flags.get_choice(name, &[("TLS1.2", 0), ("TLS1.3", 1)]));
    files.versions = [&TLS12, &TLS13][min?.unwrap_or(0)..max?.unwrap_or(1) + 1].to_vec();
    if files.versions.is_empty() {
        return Err("--tls-min-version is above --tls-max-version".to_owned());
    }
    let names = parse_allowed_names(flags, "cipher-suites")?;
    let mut missing = Vec::new();
    for name in &names {
        let is_among = |list: &str| list.split(' ').any(|known| known == name);
        match find_cipher_suite(name) {
            Some(suite) => files.cipher_suites.push(suite),
            None if is_among(TLS_13_CIPHER_SUITES) => {}
            None if is_among(GO_ONLY_CIPHER_SUITES) => missing.push(name.as_str()),
            None => {
                return Err(format!(
                    "--cipher-suites has the unknown suite {name}. Use Go's names, such as \
                     TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
                ));
            }
        }
    }
    if warns && !missing.is_empty() {
        let missing = missing.join(", ");
        tracing::warn!("these cipher suites are not supported, and are left out: {missing}");
    }
    if !names.is_empty() && files.cipher_suites.is_empty() && files.versions[0] == &TLS12 {
        files.versions.remove(0);
        if files.versions.is_empty() {
            return Err(
                "--cipher-suites has no supported suite for TLS 1.2. Add one with ECDHE and GCM, \
                 or remove --tls-max-version"
                    .to_owned(),
            );
        } else if warns {
            tracing::warn!(
                "--cipher-suites has no supported suite for TLS 1.2, so TLS 1.2 is disabled"
            );
        }
    }
    Ok(())
}

/// Looks up a TLS 1.2 cipher suite by name. As in Go, ChaCha20 suites may omit the `_SHA256`
/// suffix.
fn find_cipher_suite(name: &str) -> Option<SupportedCipherSuite> {
    let hash = if name.ends_with("_POLY1305") {
        "_SHA256"
    } else {
        ""
    };
    let name = format!("{name}{hash}");
    (ALL_CIPHER_SUITES.iter().copied())
        .find(|suite| suite.tls13().is_none() && suite.suite().as_str() == Some(&name))
}
