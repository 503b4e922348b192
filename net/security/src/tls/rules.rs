//! Checks certificates against revocation lists and allowed names.

use super::certificate::common_name;
use super::masked::MaskedCertificate;
use rustls::client::verify_server_name;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateRevocationListDer, ServerName};
use rustls::server::ParsedCertificate;
use std::collections::BTreeSet;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// Additional checks for a peer's certificate: revocation lists and allowed names.
///
/// A node configures them with `quorate.ssl.crl.location` and `quorate.ssl.allowed.*`. An
/// application can also use them on its own listeners. They supplement chain validation and do not
/// replace it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct CertificateRules {
    revoked_serials: BTreeSet<Vec<u8>>,
    common_names: Vec<String>,
    host_names: Vec<ServerName<'static>>,
}

impl CertificateRules {
    /// Creates the rules. `crl` holds revocation lists in PEM, or one in DER. A certificate must
    /// have one of `common_names` and be valid for one of `host_names`. An empty list allows any
    /// name.
    ///
    /// # Errors
    /// Fails if `crl` contains no complete list or a host name is invalid.
    pub fn new(
        crl: Option<&[u8]>,
        common_names: &[String],
        host_names: &[String],
    ) -> Result<Self, String> {
        let host = |name: &String| {
            ServerName::try_from(name.clone())
                .map_err(|_| format!("{name:?} is not a valid host name"))
        };
        Ok(Self {
            revoked_serials: crl
                .map(parse_revoked_serials)
                .transpose()?
                .unwrap_or_default(),
            common_names: common_names.to_vec(),
            host_names: host_names.iter().map(host).collect::<Result<_, _>>()?,
        })
    }

    /// Checks a chain of DER certificates, leaf first.
    ///
    /// # Errors
    /// Returns the reason for rejecting the chain.
    pub fn check(&self, chain: &[impl AsRef<[u8]>]) -> Result<(), String> {
        self.check_revocation(chain)?;
        if self.common_names.is_empty() && self.host_names.is_empty() {
            return Ok(());
        }
        let der = chain.first().ok_or("it has no certificate")?.as_ref();
        let name = common_name(der).unwrap_or_default();
        if !self.common_names.is_empty() && !self.common_names.contains(&name) {
            return Err(format!("its common name {name:?} is not allowed"));
        }
        let der = MaskedCertificate::new(der).der_for_webpki;
        let parsed = ParsedCertificate::try_from(&der).map_err(unreadable_certificate_message)?;
        let is_for = |host| verify_server_name(&parsed, host).is_ok();
        if self.host_names.is_empty() || self.host_names.iter().any(is_for) {
            Ok(())
        } else {
            Err(format!("its certificate of {name:?} names no allowed host"))
        }
    }

    /// Rejects a chain that contains a revoked serial number. The CRL's issuer is ignored, so that
    /// no list is skipped by mistake.
    fn check_revocation(&self, chain: &[impl AsRef<[u8]>]) -> Result<(), String> {
        for der in chain.iter().filter(|_| !self.revoked_serials.is_empty()) {
            let (_, one) =
                parse_x509_certificate(der.as_ref()).map_err(unreadable_certificate_message)?;
            if self.revoked_serials.contains(&one.serial.to_bytes_be()) {
                let serial = one.raw_serial_as_string();
                return Err(format!("its certificate {serial} is revoked"));
            }
        }
        Ok(())
    }

    pub(crate) fn has_any_rule(&self) -> bool {
        !(self.revoked_serials.is_empty()
            && self.common_names.is_empty()
            && self.host_names.is_empty())
    }
}

fn unreadable_certificate_message(error: impl std::fmt::Display) -> String {
    format!("its certificate cannot be read: {error}")
}

fn parse_revoked_serials(file: &[u8]) -> Result<BTreeSet<Vec<u8>>, String> {
    const DAMAGED: &str = "it has no complete revocation list in PEM or DER format";
    let text = quorate_properties::decode_pem(file).map_err(|error| error.to_string())?;
    let lists: Result<Vec<_>, _> =
        CertificateRevocationListDer::pem_slice_iter(text.as_bytes()).collect();
    let mut lists = lists.map_err(|_| DAMAGED)?;
    if lists.is_empty() {
        lists.push(file.into());
    }
    let mut serials = BTreeSet::new();
    for der in &lists {
        let Ok(([], list)) = parse_x509_crl(der) else {
            return Err(DAMAGED.to_owned());
        };
        let revoked = list.iter_revoked_certificates();
        serials.extend(revoked.map(|one| one.serial().to_bytes_be()));
    }
    Ok(serials)
}
