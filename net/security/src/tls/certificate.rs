//! Extracts the subject, issuer, validity and key usage from X.509 certificates.

use crate::SecurityError;
use rustls::pki_types::CertificateDer;
use std::fmt::Write as _;
use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Version};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attributes that have keywords in RFC 2253. All others are written as OIDs.
const RFC2253_KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.25", "DC"),
    ("0.9.2342.19200300.100.1.1", "UID"),
];

/// Returns whether `name` is an RFC 2253 attribute keyword, such as `CN`.
pub(crate) fn is_rfc2253_keyword(name: &str) -> bool {
    RFC2253_KEYWORDS.iter().any(|(_, keyword)| *keyword == name)
}

/// The fields of an X.509 certificate that this crate uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateInfo {
    /// The subject, formatted as Java does.
    pub(crate) subject: String,
    /// The subject as release 0.2.0 formatted it, with T61String and BMPString values in hex.
    pub(crate) legacy_subject: String,
    /// The common name, if the certificate has no DNS subject alternative name.
    pub(crate) host_from_common_name: Option<String>,
    /// Whether the certificate is X.509 v3, the only version that rustls accepts from a peer.
    pub(crate) is_version_3: bool,
    /// Whether the key usage extensions allow server authentication.
    pub(crate) allows_server_auth: bool,
    pub(crate) allows_client_auth: bool,
    /// Whether the key usage allows signatures. Java requires this, but rustls does not.
    pub(crate) allows_digital_signature: bool,
    /// The distinguished name of the issuer.
    pub(crate) issuer: String,
    pub(crate) public_key: Vec<u8>,
    /// The start of the validity period, in Unix seconds.
    pub(crate) not_before_s: i64,
    pub(crate) not_after_s: i64,
}

impl CertificateInfo {
    pub(crate) fn from_der(der: &CertificateDer<'_>) -> Result<Self, SecurityError> {
        let (_, certificate) = X509Certificate::from_der(der)
            .map_err(|_| SecurityError::new("a certificate cannot be read"))?;
        let validity = certificate.validity();
        let unreadable = |_| SecurityError::new("an extension of a certificate cannot be read");
        let purposes = certificate.extended_key_usage().map_err(unreadable)?;
        let purposes = purposes.map(|extension| extension.value);
        let usage = certificate.key_usage().map_err(unreadable)?;
        let usage = usage.map(|extension| extension.value);
        let is_for_tls = usage.is_none_or(|usage| {
            usage.digital_signature() || usage.key_encipherment() || usage.key_agreement()
        });
        let hosts = certificate.subject_alternative_name().map_err(unreadable)?;
        let mut hosts = hosts.iter().flat_map(|hosts| &hosts.value.general_names);
        let has_dns_name = hosts.any(|host| matches!(host, GeneralName::DNSName(_)));
        let common_name = certificate.subject().iter_common_name().last();
        Ok(Self {
            subject: format_distinguished_name(certificate.subject(), decode_string_attribute),
            legacy_subject: format_distinguished_name(certificate.subject(), decode_utf8_attribute),
            host_from_common_name: common_name
                .filter(|_| !has_dns_name)
                .and_then(decode_string_attribute),
            is_version_3: certificate.version() == X509Version::V3,
            allows_server_auth: is_for_tls && purposes.is_none_or(|all| all.server_auth || all.any),
            allows_client_auth: is_for_tls && purposes.is_none_or(|all| all.client_auth || all.any),
            allows_digital_signature: usage.is_none_or(|usage| usage.digital_signature()),
            issuer: format_distinguished_name(certificate.issuer(), decode_string_attribute),
            public_key: certificate.public_key().raw.to_vec(),
            not_before_s: validity.not_before.timestamp(),
            not_after_s: validity.not_after.timestamp(),
        })
    }

    /// Returns an error if the certificate is expired or not yet valid at `now_s`.
    pub(crate) fn validity_period_error(&self, now_s: i64) -> Option<SecurityError> {
        let subject = &self.subject;
        if now_s > self.not_after_s {
            let text = format!("the certificate of {subject} has expired. Replace it");
            return Some(SecurityError::new(text));
        }
        (now_s < self.not_before_s).then(|| {
            SecurityError::new(format!(
                "the certificate of {subject} is not valid yet. Check the clock of this machine"
            ))
        })
    }
}

/// Returns the common name of a certificate. As in Go, the last one counts if there are several.
#[must_use]
pub fn common_name(der: &[u8]) -> Option<String> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    decode_string_attribute(certificate.subject().iter_common_name().last()?)
        .filter(|name| !name.is_empty())
}

/// A function that decodes an attribute value as a string, if possible.
type AttributeDecoder = fn(&AttributeTypeAndValue<'_>) -> Option<String>;

fn decode_utf8_attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    attribute.as_str().ok().map(str::to_owned)
}

fn decode_string_attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    let bytes = value.as_bytes();
    match value.tag() {
        Tag::T61String => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
        Tag::BmpString => {
            let (units, rest) = bytes.as_chunks::<2>();
            let units: Vec<u16> = units.iter().map(|two| u16::from_be_bytes(*two)).collect();
            String::from_utf16(&units).ok().filter(|_| rest.is_empty())
        }
        _ => decode_utf8_attribute(attribute),
    }
}

/// Formats a name like Java's `X500Principal.getName`, which is what Kafka ACLs expect.
fn format_distinguished_name(name: &X509Name<'_>, text_of: AttributeDecoder) -> String {
    let parts: Vec<_> = name.iter_rdn().collect();
    let part = |rdn: &&x509_parser::x509::RelativeDistinguishedName<'_>| {
        let attributes: Vec<String> = rdn
            .iter()
            .map(|one| format_name_attribute(one, text_of))
            .collect();
        attributes.join("+")
    };
    let parts: Vec<String> = parts.iter().rev().map(part).collect();
    parts.join(",")
}

fn format_name_attribute(
    attribute: &AttributeTypeAndValue<'_>,
    text_of: AttributeDecoder,
) -> String {
    let number = attribute.attr_type().to_id_string();
    let keyword = RFC2253_KEYWORDS.iter().find(|(known, _)| *known == number);
    match (keyword, text_of(attribute)) {
        (Some((_, keyword)), Some(value)) => {
            format!("{keyword}={}", escape_attribute_value(&value))
        }
        _ => {
            let value = attribute.attr_value();
            let bytes = value.as_bytes();
            let mut text = format!("{number}=#{:02x}", value.tag().0);
            // Names are short: their length takes one byte.
            for byte in [bytes.len() as u8].iter().chain(bytes) {
                write!(text, "{byte:02x}").expect("a String takes everything");
            }
            text
        }
    }
}

fn escape_attribute_value(value: &str) -> String {
    let last = value.trim_end_matches(' ').len();
    let mut text = String::new();
    for (at, c) in value.char_indices() {
        let is_outer_space = c == ' ' && (at == 0 || at >= last);
        if is_outer_space || matches!(c, ',' | '=' | '+' | '<' | '>' | '#' | ';' | '"' | '\\') {
            text.push('\\');
        }
        text.push(c);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, DnType, DnValue, KeyPair};

    fn details(names: &[(DnType, &str)]) -> CertificateInfo {
        let mut parameters = CertificateParams::new(vec!["h".to_owned()]).unwrap();
        parameters.distinguished_name = rcgen::DistinguishedName::new();
        for (kind, value) in names {
            let value = DnValue::Utf8String((*value).to_owned());
            parameters.distinguished_name.push(kind.clone(), value);
        }
        let key = KeyPair::generate().unwrap();
        CertificateInfo::from_der(parameters.self_signed(&key).unwrap().der()).unwrap()
    }

    /// Checks that certificate subjects are formatted exactly as Java formats them.
    #[test]
    fn subject_names_are_formatted_as_in_java() {
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        let names = [
            (DnType::CountryName, "DE"),
            (DnType::StateOrProvinceName, "S"),
            (email, "a@b.c"),
            (DnType::CommonName, "ä"),
        ];
        let subject = details(&names).subject;
        assert_eq!(
            subject,
            "CN=ä,1.2.840.113549.1.9.1=#0c056140622e63,ST=S,C=DE"
        );
        let names = [
            (DnType::OrganizationName, "Ex, Inc"),
            (DnType::CommonName, "a=b#c+d"),
        ];
        assert_eq!(details(&names).subject, r"CN=a\=b\#c\+d,O=Ex\, Inc");
    }

    /// Checks that T61String and BMPString subjects are decoded as in Java 25, and that their older
    /// hex form is still available.
    #[test]
    fn t61_and_bmp_subjects_decode_as_text_and_keep_a_legacy_hex_name() {
        for (value, subject, former) in [
            (
                DnValue::TeletexString("a_b".try_into().unwrap()),
                "CN=a_b",
                "2.5.4.3=#1403615f62",
            ),
            (
                DnValue::BmpString("ü€".try_into().unwrap()),
                "CN=ü€",
                "2.5.4.3=#1e0400fc20ac",
            ),
        ] {
            let mut parameters = CertificateParams::default();
            parameters
                .distinguished_name
                .push(DnType::CommonName, value);
            let signed = parameters.self_signed(&KeyPair::generate().unwrap());
            let der = signed.unwrap().der().clone();
            assert_eq!(common_name(&der).as_deref(), subject.strip_prefix("CN="));
            let details = CertificateInfo::from_der(&der).unwrap();
            assert_eq!(
                (&*details.subject, &*details.legacy_subject),
                (subject, former)
            );
        }
    }

    #[test]
    fn certificate_is_valid_only_within_its_validity_period() {
        let details = details(&[(DnType::CommonName, "n")]);
        assert_eq!(details.validity_period_error(details.not_before_s), None);
        let fault = |now_s| details.validity_period_error(now_s).unwrap().to_string();
        assert!(fault(details.not_after_s + 1).contains("of CN=n has expired"));
        assert!(fault(details.not_before_s - 1).contains("not valid yet"));
    }
}
