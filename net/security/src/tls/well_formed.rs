//! Rejects violations of RFC 5280 that Go refuses and webpki lets pass.

use x509_parser::prelude::{GeneralName, X509Certificate};

/// Checks the serial number, the name constraints and the subject alternative names of one
/// certificate of a chain.
pub(super) fn check_well_formed(certificate: &X509Certificate<'_>) -> Result<(), &'static str> {
    if certificate
        .raw_serial()
        .first()
        .is_some_and(|byte| byte & 0x80 != 0)
    {
        return Err("has a negative serial number");
    }
    if has_unknown_critical_constraint(certificate) {
        return Err("has a critical name constraint for a kind of name that cannot be checked");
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
            GeneralName::URI(uri) if !is_uri(uri) => {
                return Err("has a subjectAltName with a malformed URI");
            }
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

fn has_unknown_critical_constraint(certificate: &X509Certificate<'_>) -> bool {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
    let Ok(Some(constraints)) = certificate.name_constraints() else {
        return false;
    };
    let permitted = &constraints.value.permitted_subtrees;
    let excluded = &constraints.value.excluded_subtrees;
    let mut subtrees = permitted.iter().chain(excluded).flatten();
    constraints.critical
        && subtrees.any(|tree| {
            !matches!(
                tree.base,
                DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_)
            )
        })
}

/// Returns whether `text` has only the characters and escapes that RFC 3986 allows in a URI.
fn is_uri(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !br#""<>\^`{|}"#.contains(&byte);
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    text.bytes().all(is_allowed) && text.split('%').skip(1).all(is_escape)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, GeneralSubtree, KeyPair, NameConstraints};
    use x509_parser::prelude::FromDer;

    /// Checks a sound certificate in which the bytes `old` are replaced with `new`.
    fn check_with(old: &[u8], new: &[u8]) -> Result<(), &'static str> {
        let mut parameters = CertificateParams::new(["joerg.test".to_owned()]).unwrap();
        parameters.serial_number = Some(b"serial".to_vec().into());
        parameters.name_constraints = Some(NameConstraints {
            permitted_subtrees: vec![GeneralSubtree::DnsName("zone".to_owned())],
            excluded_subtrees: Vec::new(),
        });
        let certificate = parameters
            .self_signed(&KeyPair::generate().unwrap())
            .unwrap();
        let mut der = certificate.der().to_vec();
        let at = der
            .windows(old.len())
            .position(|bytes| bytes == old)
            .unwrap();
        der[at..at + old.len()].copy_from_slice(new);
        check_well_formed(&X509Certificate::from_der(&der).unwrap().1)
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
        // The tags 0x82, 0x86 and 0x88 mark a host name, a URI and a registered id.
        let with_uri = |uri: &[u8]| check_with(b"\x82\x0ajoerg.test", &[b"\x86\x0a", uri].concat());
        assert_eq!(with_uri(b"a://b/%20c"), Ok(()));
        assert!(with_uri(b"a://b c/de").is_err() && with_uri(b"a://b/%2xc").is_err());
        assert!(check_with(b"\x82\x04zone", b"\x88\x04zone").is_err());
    }
}
