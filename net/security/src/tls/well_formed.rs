//! Rejects violations of RFC 5280 that Go refuses and webpki lets pass.

use x509_parser::prelude::{GeneralName, X509Certificate};

/// Checks the serial number and the subject alternative names of one certificate of a chain.
pub(super) fn check(certificate: &X509Certificate<'_>) -> Result<(), &'static str> {
    if certificate
        .raw_serial()
        .first()
        .is_some_and(|byte| byte & 0x80 != 0)
    {
        return Err("has a negative serial number");
    }
    let extension = certificate
        .subject_alternative_name()
        .map_err(|_| "has a subjectAltName that cannot be read")?;
    let Some(extension) = extension else {
        return Ok(());
    };
    let mut has_usable_name = false;
    for name in &extension.value.general_names {
        match name {
            GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => {
                if !text.is_ascii() {
                    return Err("has a subjectAltName that is not ASCII");
                }
                has_usable_name = true;
            }
            GeneralName::IPAddress(bytes) if matches!(bytes.len(), 4 | 16) => {
                has_usable_name = true
            }
            GeneralName::IPAddress(_) | GeneralName::Invalid(..) => {
                return Err("has a subjectAltName that cannot be read");
            }
            _ => {}
        }
    }
    if extension.critical && !has_usable_name {
        return Err("has a critical subjectAltName without a host, an address, an email or a URI");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair};
    use x509_parser::prelude::FromDer;

    /// Checks a sound certificate in which the bytes `old` are replaced with `new`.
    fn check_with(old: &[u8], new: &[u8]) -> Result<(), &'static str> {
        let mut parameters = CertificateParams::new(["joerg.test".to_owned()]).unwrap();
        parameters.serial_number = Some(b"serial".to_vec().into());
        let certificate = parameters
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap();
        let mut der = certificate.der().to_vec();
        let at = der
            .windows(old.len())
            .position(|bytes| bytes == old)
            .unwrap();
        der[at..at + old.len()].copy_from_slice(new);
        check(&X509Certificate::from_der(&der).unwrap().1)
    }

    #[test]
    fn malformed_serial_numbers_and_names_are_refused() {
        assert_eq!(check_with(b"serial", b"Serial"), Ok(()));
        assert!(
            check_with(b"serial", b"\x90erial")
                .unwrap_err()
                .contains("negative")
        );
        assert!(
            check_with(b"joerg", "jörg".as_bytes())
                .unwrap_err()
                .contains("ASCII")
        );
        assert!(check_with(b"joerg", b"j\xf6erg").is_err());
    }
}
