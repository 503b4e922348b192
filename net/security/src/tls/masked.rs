//! Lets webpki process certificates with two features that it refuses, but Go and OpenSSL accept.
//!
//! webpki gets a copy of each certificate in which single bytes are changed, or *masked*:
//!
//! - A critical `certificatePolicies` extension loses its critical flag. Any policy is acceptable,
//!   so the extension restricts nothing.
//! - A name constraint for URIs becomes one for registered IDs. `constraints.rs` checks the URIs.
//!
//! Signatures cover the original bytes, so [`OriginalSignatureVerifier`] substitutes those when
//! webpki verifies one. The checks of a path use the same lookup, [`find_original_certificate`]. A
//! peer that sends a masked copy itself is therefore judged by the certificate whose signature was
//! verified.

use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use std::ops::Range;
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

const URI_TAG: u8 = 0x86;
const REGISTERED_ID_TAG: u8 = 0x88;
const EXTENSIONS_TAG: u8 = 0xa3;
const DER_TRUE: [u8; 3] = [1, 1, 0xff];

/// A certificate, and the copy of it that webpki gets.
#[derive(Debug)]
pub(super) struct MaskedCertificate<'a> {
    pub original_der: &'a [u8],
    pub der_for_webpki: CertificateDer<'static>,
    /// The position of the signed part, which is the same in both.
    signed_byte_range: Range<usize>,
}

impl<'a> MaskedCertificate<'a> {
    /// Masks a certificate. A malformed one is left as it is, for webpki to refuse.
    pub(super) fn new(original_der: &'a [u8]) -> Self {
        let position = |part: &[u8]| part.as_ptr().addr() - original_der.as_ptr().addr();
        let signed = tbs_certificate_bytes(original_der);
        let mut copy = original_der.to_vec();
        if let Ok((_, certificate)) = X509Certificate::from_der(original_der) {
            let encoded = der_child_elements(signed).filter(|field| field[0] == EXTENSIONS_TAG);
            let encoded = encoded
                .flat_map(der_child_elements)
                .flat_map(der_child_elements);
            for (extension, encoded) in certificate.extensions().iter().zip(encoded) {
                match extension.parsed_extension() {
                    ParsedExtension::CertificatePolicies(_) => {
                        if let Some(flag) =
                            der_child_elements(encoded).find(|field| *field == DER_TRUE)
                        {
                            copy[position(flag) + 2] = 0;
                        }
                    }
                    ParsedExtension::NameConstraints(_) => {
                        let names = der_child_elements(extension.value)
                            .flat_map(der_child_elements)
                            .flat_map(der_child_elements);
                        for name in names.filter(|name| name[0] == URI_TAG) {
                            copy[position(name)] = REGISTERED_ID_TAG;
                        }
                    }
                    _ => {}
                }
            }
        }
        Self {
            original_der,
            der_for_webpki: copy.into(),
            signed_byte_range: position(signed)..position(signed) + signed.len(),
        }
    }
}

/// Iterates over the encoded elements of a constructed DER value.
fn der_child_elements(parent: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Any::from_der(parent).map_or(&[][..], |(_, value)| value.data);
    std::iter::from_fn(move || {
        let (after, _) = Any::from_der(rest).ok()?;
        rest.split_off(..rest.len() - after.len())
    })
}

/// Returns the part of a certificate that its issuer has signed.
pub(super) fn tbs_certificate_bytes(certificate: &[u8]) -> &[u8] {
    der_child_elements(certificate)
        .next()
        .unwrap_or(certificate)
}

/// Returns the first certificate of `chain` whose masked copy has the given signed part.
pub(super) fn find_original_certificate<'a>(
    chain: &[MaskedCertificate<'a>],
    signed: &[u8],
) -> Option<&'a [u8]> {
    let found = chain
        .iter()
        .find(|masked| masked.der_for_webpki[masked.signed_byte_range.clone()] == *signed);
    found.map(|masked| masked.original_der)
}

/// A signature algorithm that verifies the original of each masked certificate in `chain`.
#[derive(Debug)]
pub(super) struct OriginalSignatureVerifier<'a> {
    pub algorithm: &'a dyn SignatureVerificationAlgorithm,
    pub chain: &'a [MaskedCertificate<'a>],
}

impl SignatureVerificationAlgorithm for OriginalSignatureVerifier<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let original = find_original_certificate(self.chain, message).ok_or(InvalidSignature)?;
        self.algorithm
            .verify_signature(public_key, tbs_certificate_bytes(original), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
