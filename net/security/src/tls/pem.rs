//! Parses PEM certificates and keys, including the single-line form used in configuration files.

use super::encrypted_key::{CONVERT_KEY_HINT, decrypt};
use crate::SecurityError;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};

/// Iterates over the label and DER bytes of each PEM block. Skips text between blocks, and blocks
/// whose first line is commented out.
///
/// rustls supports few labels and needs the markers on separate lines, so each block is rewrapped
/// as a certificate for decoding.
fn parse_pem_blocks(text: &str) -> impl Iterator<Item = Result<(&str, Vec<u8>), SecurityError>> {
    let parts = text.split("-----BEGIN ");
    let blocks = parts.clone().zip(parts.skip(1));
    // A comment goes on to the end of its line, also over several blocks.
    let mut is_comment = false;
    blocks
        .filter(move |(before, _)| {
            is_comment = ends_in_comment(before) || (is_comment && !before.contains(['\n', '\r']));
            !is_comment
        })
        .map(|(_, block)| {
            let cut = || SecurityError::new("the PEM text ends before an END line");
            let (label, rest) = block.split_once("-----").ok_or_else(cut)?;
            let (body, _) = rest
                .split_once(&format!("-----END {label}-----"))
                .ok_or_else(cut)?;
            if body.contains("Proc-Type") {
                let text =
                    format!("the private key is encrypted in an old format. {CONVERT_KEY_HINT}");
                return Err(SecurityError::new(text));
            }
            let body: String = body.split_whitespace().collect();
            let pem = format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
            let der = CertificateDer::from_pem_slice(pem.as_bytes());
            let der =
                der.map_err(|_| SecurityError::new(format!("{label} is not valid base64")))?;
            Ok((label, der.to_vec()))
        })
}

/// Returns whether the last line of `text` starts or ends with a comment marker.
fn ends_in_comment(text: &str) -> bool {
    let line = text.rsplit(['\n', '\r']).next().unwrap_or(text).trim();
    let marks = ["#", ";", "//"];
    (marks.iter()).any(|mark| line.starts_with(mark) || line.ends_with(mark))
}

/// Parses all certificates in PEM text, in order.
pub(crate) fn parse_certificates(
    text: &str,
) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    let mut found = Vec::new();
    for (label, der) in parse_pem_blocks(text).collect::<Result<Vec<_>, _>>()? {
        let has_more =
            x509_parser::parse_x509_certificate(&der).is_ok_and(|(rest, _)| !rest.is_empty());
        let fault = match label {
            "TRUSTED CERTIFICATE" if has_more => {
                "it has a TRUSTED CERTIFICATE with OpenSSL's trust settings, which would be \
                 ignored. Convert it: openssl x509 -in OLD -out NEW"
            }
            "X509 CRL" => "it has a revocation list, which would be ignored. Remove the list",
            "PKCS7" => "it is PKCS #7. Convert it: openssl pkcs7 -print_certs -in OLD -out NEW",
            label => {
                found.extend(label.ends_with("CERTIFICATE").then(|| der.into()));
                continue;
            }
        };
        return Err(SecurityError::new(fault));
    }
    Ok(found)
}

/// Parses the certificates in PEM text, and skips blocks of any other kind, as Go does.
///
/// # Errors
/// Fails if a block is incomplete or malformed.
pub fn parse_certificates_lenient(
    text: &str,
) -> Result<Vec<CertificateDer<'static>>, SecurityError> {
    parse_pem_blocks(text)
        .filter(|block| !matches!(block, Ok((label, _)) if *label != "CERTIFICATE"))
        .map(|block| Ok(block?.1.into()))
        .collect()
}

/// Parses the first private key in PEM text, decrypting it if needed.
///
/// # Errors
/// Fails if there is no key that can be read.
pub fn parse_private_key(
    text: &str,
    password: Option<&str>,
) -> Result<PrivateKeyDer<'static>, SecurityError> {
    for (label, der) in parse_pem_blocks(text).collect::<Result<Vec<_>, _>>()? {
        return match label {
            "PRIVATE KEY" => Ok(PrivatePkcs8KeyDer::from(der).into()),
            "RSA PRIVATE KEY" => Ok(PrivatePkcs1KeyDer::from(der).into()),
            "EC PRIVATE KEY" => Ok(PrivateSec1KeyDer::from(der).into()),
            "ENCRYPTED PRIVATE KEY" => decrypt(&der, password),
            _ => continue,
        };
    }
    Err(SecurityError::new(
        "there is no private key. Put the key and the certificate into one file",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pem_block_parses_the_same_on_one_line_or_many() {
        let lines = "subject=x\r\n-----BEGIN CERTIFICATE-----\r\nAQID\r\nBAUG\r\n-----END \
                     CERTIFICATE-----\r\n";
        let line = lines.replace("\r\n", " ");
        for text in [lines, &line] {
            let found = parse_certificates(text).unwrap();
            assert_eq!(found, [CertificateDer::from(vec![1, 2, 3, 4, 5, 6])]);
        }
    }

    #[test]
    fn commented_out_pem_block_is_ignored() {
        let block =
            |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----");
        for mark in ["#", "# ", "  # old: ", ";", "// "] {
            let first_line = format!("{mark}{}", block("AQID"));
            let all_lines = first_line.replace('\n', &format!("\n{mark}"));
            let one_line = format!("{first_line} {}", block("BwgJ")).replace('\n', " ");
            for old in [first_line, all_lines, one_line] {
                let found = parse_certificates(&format!("{old}\n# new\n{}\n{old}", block("BAUG")));
                assert_eq!(found.unwrap(), [CertificateDer::from(vec![4, 5, 6])]);
            }
        }
    }

    #[test]
    fn invalid_pem_gets_a_descriptive_error() {
        for (text, part) in [
            ("-----BEGIN CERTIFICATE-----\nAQID", "ends before"),
            (
                "-----BEGIN PRIVATE KEY-----\n!\n-----END PRIVATE KEY-----",
                "not valid base64",
            ),
            ("nothing", "no private key"),
            (
                "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAQID\n-----END ENCRYPTED PRIVATE KEY-----",
                "ssl.key.password",
            ),
            (
                "-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n\nAQID\n-----END RSA \
                 PRIVATE KEY-----",
                "openssl pkcs8",
            ),
        ] {
            let fault = parse_private_key(text, None).unwrap_err().to_string();
            assert!(fault.contains(part), "{fault}");
        }
    }
}
