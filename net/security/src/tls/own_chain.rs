//! Builds the chain that this side presents from a certificate file, and finds when it expires.
//!
//! Issuers deliver files with repeated CAs, the root first, the next root in advance, or an expired
//! cross-certificate for old clients. Only the certificates that can lie on a path from the leaf
//! are presented, so the others can neither stop a start nor confuse a peer. Nothing here decides
//! whom to trust: the peer verifies the chain, as `chains.rs` does on this side.

use super::certificate::CertificateInfo;
use crate::SecurityError;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::parse_x509_certificate;

/// A certificate with its parsed fields.
struct DecodedCertificate<'a> {
    der: &'a CertificateDer<'static>,
    parsed_fields: CertificateInfo,
}

impl DecodedCertificate<'_> {
    /// Checks the signature, because a CA that is replaced often keeps its name.
    fn has_signed_certificate(&self, child: &Self) -> bool {
        if self.parsed_fields.subject != child.parsed_fields.issuer {
            return false;
        }
        let (Ok((_, issuer)), Ok((_, child))) = (
            parse_x509_certificate(self.der),
            parse_x509_certificate(child.der),
        ) else {
            return false;
        };
        let key = &issuer.public_key().subject_public_key.data;
        let algorithms = default_provider().signature_verification_algorithms.all;
        algorithms.iter().any(|algorithm| {
            algorithm
                .verify_signature(
                    key,
                    child.tbs_certificate.as_ref(),
                    &child.signature_value.data,
                )
                .is_ok()
        })
    }

    fn is_same_ca(&self, other: &Self) -> bool {
        self.parsed_fields.subject == other.parsed_fields.subject
            && self.parsed_fields.public_key == other.parsed_fields.public_key
    }
}

/// Parses certificates, and leaves out the malformed ones.
fn parse_certificates<'a>(all: &'a [CertificateDer<'static>]) -> Vec<DecodedCertificate<'a>> {
    all.iter()
        .filter_map(|der| {
            Some(DecodedCertificate {
                der,
                parsed_fields: CertificateInfo::from_der(der).ok()?,
            })
        })
        .collect()
}

/// Returns the certificate of `key` in `file`, followed by its issuers from the bottom up, and the
/// details of that leaf. Their `not_after_s` is the time from which this function would fail.
///
/// # Errors
/// Fails if the leaf is not valid at `now_s`, or if the file has the leaf's issuer but neither the
/// file nor `trusted` has a valid certificate of it.
pub(super) fn build_chain(
    file: &[CertificateDer<'static>],
    key: &PrivateKeyDer<'static>,
    trusted: &[CertificateDer<'static>],
    now_s: i64,
) -> Result<(Vec<CertificateDer<'static>>, CertificateInfo), SecurityError> {
    let mut all = parse_certificates(file);
    // The sort is stable, and prefers valid certificates.
    all.sort_by_key(|one| one.parsed_fields.validity_period_error(now_s).is_some());
    let signer = default_provider()
        .key_provider
        .load_private_key(key.clone_key())
        .ok();
    let public_key = signer.as_ref().and_then(|signer| signer.public_key());
    // A key that is unusable or fits no certificate is reported when it is paired with the chain.
    let der = all
        .iter()
        .find(|one| public_key.as_deref() == Some(&one.parsed_fields.public_key[..]))
        .map(|one| one.der)
        .or(file.first())
        .ok_or_else(|| SecurityError::new("there is no certificate"))?;
    let leaf = DecodedCertificate {
        der,
        parsed_fields: CertificateInfo::from_der(der)?,
    };
    let mut details = leaf.parsed_fields.clone();
    if let Some(fault) = details.validity_period_error(now_s) {
        return Err(fault);
    }
    if let Some(issuer) = all.iter().find(|one| one.has_signed_certificate(&leaf)) {
        let end_s = all
            .iter()
            .chain(&parse_certificates(trusted))
            .filter(|one| {
                one.is_same_ca(issuer) && one.parsed_fields.validity_period_error(now_s).is_none()
            })
            .map(|one| one.parsed_fields.not_after_s)
            .max();
        if let Some(end_s) = end_s {
            details.not_after_s = details.not_after_s.min(end_s);
        } else if let Some(fault) = issuer.parsed_fields.validity_period_error(now_s) {
            return Err(fault);
        }
    }
    let mut chain = vec![&leaf];
    let mut next = 0;
    while let Some(&child) = chain.get(next) {
        // Names suffice here, because a peer may know signature algorithms that this side lacks.
        for one in &all {
            if one.parsed_fields.subject == child.parsed_fields.issuer
                && one.parsed_fields.not_after_s >= now_s
                && chain.iter().all(|taken| taken.der != one.der)
            {
                chain.push(one);
            }
        }
        next += 1;
    }
    Ok((chain.iter().map(|one| one.der.clone()).collect(), details))
}

/// Returns the Unix time in seconds at which `chain`, or a CA that its owner relies on, expires.
///
/// The longest-lived path from the leaf to a certificate in `trusted` counts. Without such a path,
/// all unexpired issuers in `chain` count. If this side `verifies_peers`, any unexpired certificate
/// in `trusted` may be the one that a peer needs, so each counts until it is renewed or removed.
#[must_use]
pub fn effective_expiry_s(
    chain: &[CertificateDer<'static>],
    trusted: &[CertificateDer<'static>],
    verifies_peers: bool,
    now_s: i64,
) -> i64 {
    let mut all = parse_certificates(chain);
    let first_trusted = all.len();
    all.extend(parse_certificates(trusted));
    let Some(leaf) = all.first() else {
        return i64::MAX;
    };
    // For each certificate, the end of the longest-lived path from the leaf to it.
    let mut ends = vec![None; all.len()];
    ends[0] = Some(leaf.parsed_fields.not_after_s);
    let mut pending = vec![0];
    while let Some(child) = pending.pop() {
        for (index, issuer) in all.iter().enumerate() {
            let end_s = ends[child].min(Some(issuer.parsed_fields.not_after_s));
            if end_s > ends[index] && issuer.has_signed_certificate(&all[child]) {
                ends[index] = end_s;
                pending.push(index);
            }
        }
    }
    let own_s = ends[first_trusted..]
        .iter()
        .flatten()
        .max()
        .copied()
        .unwrap_or_else(|| {
            let reached = all
                .iter()
                .zip(&ends)
                .filter_map(|(one, end_s)| end_s.map(|_| one));
            next_expiry_s(reached, now_s).min(leaf.parsed_fields.not_after_s)
        });
    if verifies_peers {
        own_s.min(next_expiry_s(all[first_trusted..].iter(), now_s))
    } else {
        own_s
    }
}

/// Returns the next expiry that no renewal covers, or the last one if all have passed.
fn next_expiry_s<'a>(
    all: impl Iterator<Item = &'a DecodedCertificate<'a>> + Clone,
    now_s: i64,
) -> i64 {
    let ends = all.clone().filter_map(|one| {
        let renewals = all.clone().filter(|other| other.is_same_ca(one));
        renewals.map(|other| other.parsed_fields.not_after_s).max()
    });
    let next = ends.clone().filter(|end_s| *end_s >= now_s).min();
    next.or_else(|| ends.max()).unwrap_or(i64::MAX)
}
