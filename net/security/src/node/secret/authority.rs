//! The certificate authority (CA) that a secret stands for.
//!
//! Its P-256 key is derived with HKDF-SHA-256, and its name from that key. Every holder of the
//! secret therefore signs as the same CA. Ed25519 would also make the CA's own certificate the same
//! each time, but Java supports it only from release 15 on.

use crate::SecurityError;
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hkdf::{HKDF_SHA256, Salt};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use rustls::pki_types::{PrivateKeyDer, PrivateSec1KeyDer};
use std::time::Duration;

/// The user that every holder of the secret is.
pub const SECRET_PRINCIPAL: &str = "User:CN=quorate-secret";
const COMMON_NAME: &str = "quorate-secret";

/// Refuses a login name that would make its owner a holder of the secret.
pub(in crate::node) fn check_not_reserved(login_name: &str) -> Result<(), SecurityError> {
    if SECRET_PRINCIPAL.strip_prefix("User:") != Some(login_name) {
        return Ok(());
    }
    Err(SecurityError::new(format!(
        "the user name {login_name} is reserved for the holders of the secret. Choose another name"
    )))
}

const KEY_DERIVATION_LABEL: &[u8] = b"quorate ca key 1";

/// The bytes around a P-256 private key in an `ECPrivateKey` of RFC 5915.
const KEY_DER_START: [u8; 7] = [0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20];
const KEY_DER_END: [u8; 12] = [
    0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07,
];

/// How long before its creation a certificate becomes valid, for peers whose clocks are behind.
const BACKDATING: Duration = Duration::from_hours(24);
const VALIDITY: Duration = Duration::from_hours(90 * 24);

pub(super) struct Authority {
    /// The hash of the public key with which the name of the CA ends.
    pub id: u64,
    parameters: CertificateParams,
    key: KeyPair,
}

fn generation_error(error: impl std::fmt::Display) -> SecurityError {
    SecurityError::new(format!(
        "cannot generate a certificate from the secret: {error}"
    ))
}

fn with_common_name(mut parameters: CertificateParams, name: &str) -> CertificateParams {
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    parameters
}

impl Authority {
    pub(super) fn derive(secret: &[u8]) -> Result<Self, SecurityError> {
        let mut number = [0; 32];
        let material = Salt::new(HKDF_SHA256, &[]).extract(secret);
        let expanded = material.expand(&[KEY_DERIVATION_LABEL], HKDF_SHA256);
        (expanded.and_then(|bytes| bytes.fill(&mut number))).map_err(generation_error)?;
        let der = PrivateSec1KeyDer::from([&KEY_DER_START[..], &number, &KEY_DER_END].concat());
        let key =
            KeyPair::from_der_and_sign_algo(&PrivateKeyDer::Sec1(der), &PKCS_ECDSA_P256_SHA256)
                .map_err(generation_error)?;
        // Clients find a CA by its name, so the old and the new one need different names.
        let hash = digest(&SHA256, key.public_key_raw());
        let id = u64::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes"));
        let name = format!("Quorate CA {id:016x}");
        let mut parameters = with_common_name(CertificateParams::default(), &name);
        parameters.not_before = date_time_ymd(1970, 1, 2);
        parameters.not_after = date_time_ymd(9999, 12, 30);
        parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        Ok(Self {
            id,
            parameters,
            key,
        })
    }

    pub(super) fn certificate_pem(&self) -> Result<String, SecurityError> {
        let signed = self.parameters.self_signed(&self.key);
        Ok(signed.map_err(generation_error)?.pem())
    }

    /// Returns a new certificate for a client and for a server at `hosts`, and its key, as PEM.
    pub(super) fn issue(
        &self,
        hosts: &[&str],
        now_s: i64,
    ) -> Result<(String, String), SecurityError> {
        let hosts = Vec::from_iter(hosts.iter().map(|&host| host.to_owned()));
        let named = CertificateParams::new(hosts).map_err(generation_error)?;
        let mut parameters = with_common_name(named, COMMON_NAME);
        let now = Duration::from_secs(now_s.unsigned_abs());
        parameters.not_before = date_time_ymd(1970, 1, 1) + now.saturating_sub(BACKDATING);
        parameters.not_after = date_time_ymd(1970, 1, 1) + now + VALIDITY;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        parameters.use_authority_key_identifier_extension = true;
        let key = KeyPair::generate().map_err(generation_error)?;
        let issuer = Issuer::from_params(&self.parameters, &self.key);
        let signed = parameters.signed_by(&key, &issuer);
        Ok((signed.map_err(generation_error)?.pem(), key.serialize_pem()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::certificate::CertificateInfo;
    use crate::tls::pem::parse_certificates;

    fn describe(pem: &str) -> CertificateInfo {
        CertificateInfo::from_der(&parse_certificates(pem).unwrap()[0]).unwrap()
    }

    /// Another derivation would split a quorum in an upgrade, and lock its clients out.
    #[test]
    fn derivation_of_the_ca_never_changes() {
        let authority = Authority::derive(&[7; 32]).unwrap();
        let subject = describe(&authority.certificate_pem().unwrap()).subject;
        assert_eq!(subject, "CN=Quorate CA 012c1a0d87150847");
    }

    #[test]
    fn certificate_is_dated_back_a_day_and_names_the_user_of_the_secret() {
        let now_s = 1_800_000_000;
        let authority = Authority::derive(&[7; 32]).unwrap();
        let issued = describe(&authority.issue(&["a", "::1"], now_s).unwrap().0);
        assert_eq!(now_s - issued.not_before_s, 86_400);
        assert_eq!(format!("User:{}", issued.subject), SECRET_PRINCIPAL);
    }
}
