//! Lets webpki process certificates with two features that it refuses, but Go and OpenSSL accept.
//!
//! webpki gets a copy of each certificate in which single bytes are changed, or *masked*:
//!
//! - A critical `certificatePolicies` extension loses its critical flag. Any policy is acceptable,
//!   so the extension restricts nothing.
//! - A name constraint for URIs becomes one for registered IDs. `constraints.rs` checks the URIs.
//!
//! Signatures cover the original bytes, so [`UnmaskingVerifier`] substitutes those when webpki
//! verifies one. The checks of a path use the same lookup, [`original_of`]. A peer that sends a
//! masked copy itself is therefore judged by the certificate whose signature was verified.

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
pub(super) struct Masked<'a> {
    pub original: &'a [u8],
    pub copy: CertificateDer<'static>,
    /// The position of the signed part, which is the same in both.
    signed: Range<usize>,
}

impl<'a> Masked<'a> {
    /// Masks a certificate. A malformed one is left as it is, for webpki to refuse.
    pub(super) fn new(original: &'a [u8]) -> Self {
        let position = |part: &[u8]| part.as_ptr().addr() - original.as_ptr().addr();
        let signed = signed_part(original);
        let mut copy = original.to_vec();
        if let Ok((_, certificate)) = X509Certificate::from_der(original) {
            let encoded = children(signed).filter(|field| field[0] == EXTENSIONS_TAG);
            let encoded = encoded.flat_map(children).flat_map(children);
            for (extension, encoded) in certificate.extensions().iter().zip(encoded) {
                match extension.parsed_extension() {
                    ParsedExtension::CertificatePolicies(_) => {
                        if let Some(flag) = children(encoded).find(|field| *field == DER_TRUE) {
                            copy[position(flag) + 2] = 0;
                        }
                    }
                    ParsedExtension::NameConstraints(_) => {
                        let names = children(extension.value)
                            .flat_map(children)
                            .flat_map(children);
                        for name in names.filter(|name| name[0] == URI_TAG) {
                            copy[position(name)] = REGISTERED_ID_TAG;
                        }
                    }
                    _ => {}
                }
            }
        }
        Self {
            original,
            copy: copy.into(),
            signed: position(signed)..position(signed) + signed.len(),
        }
    }
}

/// Iterates over the encoded elements of a constructed DER value.
fn children(parent: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut rest = Any::from_der(parent).map_or(&[][..], |(_, value)| value.data);
    std::iter::from_fn(move || {
        let (after, _) = Any::from_der(rest).ok()?;
        rest.split_off(..rest.len() - after.len())
    })
}

/// Returns the part of a certificate that its issuer has signed.
pub(super) fn signed_part(certificate: &[u8]) -> &[u8] {
    children(certificate).next().unwrap_or(certificate)
}

/// Returns the first certificate of `chain` whose masked copy has the given signed part.
pub(super) fn original_of<'a>(chain: &[Masked<'a>], signed: &[u8]) -> Option<&'a [u8]> {
    let found = chain
        .iter()
        .find(|masked| masked.copy[masked.signed.clone()] == *signed);
    found.map(|masked| masked.original)
}

/// A signature algorithm that verifies the original of each masked certificate in `chain`.
#[derive(Debug)]
pub(super) struct UnmaskingVerifier<'a> {
    pub algorithm: &'a dyn SignatureVerificationAlgorithm,
    pub chain: &'a [Masked<'a>],
}

impl SignatureVerificationAlgorithm for UnmaskingVerifier<'_> {
    fn verify_signature(
        &self,
        public_key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let original = original_of(self.chain, message).ok_or(InvalidSignature)?;
        self.algorithm
            .verify_signature(public_key, signed_part(original), signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
