//! What a certificate says: whose it is, who signed it, and until when it counts.

use crate::SecurityError;
use rustls::pki_types::CertificateDer;
use std::fmt::Write as _;
use x509_parser::asn1_rs::Tag;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate, X509Version};
use x509_parser::x509::{AttributeTypeAndValue, X509Name};

/// The attributes that have names in RFC 2253. All others are written as numbers.
const KEYWORDS: [(&str, &str); 9] = [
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

/// Whether a subject can have an attribute of this name.
pub(crate) fn is_keyword(name: &str) -> bool {
    KEYWORDS.iter().any(|(_, keyword)| *keyword == name)
}

/// What a certificate says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Details {
    /// Its owner, as Java writes the name.
    pub(crate) subject: String,
    /// Its owner, as release 0.2.0 wrote the name: T61String and BMPString were numbers.
    pub(crate) former_subject: String,
    /// Its CN, if it has no DNS name.
    pub(crate) host_by_name: Option<String>,
    /// Its version is 3, the only one that rustls takes from the other side.
    pub(crate) is_version_3: bool,
    /// The uses that its extensions allow.
    pub(crate) is_for_servers: bool,
    pub(crate) is_for_clients: bool,
    /// Its key may sign. Java refuses it otherwise, and rustls does not.
    pub(crate) may_sign: bool,
    /// Who signed it.
    pub(crate) issuer: String,
    /// The time in which it counts, in seconds since 1970.
    pub(crate) not_before_s: i64,
    pub(crate) not_after_s: i64,
}

impl Details {
    pub(crate) fn read(der: &CertificateDer<'_>) -> Result<Self, SecurityError> {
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
            subject: name(certificate.subject(), text_of),
            former_subject: name(certificate.subject(), plain_text_of),
            host_by_name: common_name.filter(|_| !has_dns_name).and_then(text_of),
            is_version_3: certificate.version() == X509Version::V3,
            is_for_servers: is_for_tls && purposes.is_none_or(|all| all.server_auth || all.any),
            is_for_clients: is_for_tls && purposes.is_none_or(|all| all.client_auth || all.any),
            may_sign: usage.is_none_or(|usage| usage.digital_signature()),
            issuer: name(certificate.issuer(), text_of),
            not_before_s: validity.not_before.timestamp(),
            not_after_s: validity.not_after.timestamp(),
        })
    }

    /// Why it does not count now.
    pub(crate) fn fault_at(&self, now_s: i64) -> Option<SecurityError> {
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

/// Reads the value of an attribute, if it is a text.
type TextOf = fn(&AttributeTypeAndValue<'_>) -> Option<String>;

fn plain_text_of(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    attribute.as_str().ok().map(str::to_owned)
}

fn text_of(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let value = attribute.attr_value();
    let bytes = value.as_bytes();
    match value.tag() {
        Tag::T61String => Some(bytes.iter().map(|byte| char::from(*byte)).collect()),
        Tag::BmpString => {
            let (units, rest) = bytes.as_chunks::<2>();
            let units: Vec<u16> = units.iter().map(|two| u16::from_be_bytes(*two)).collect();
            String::from_utf16(&units).ok().filter(|_| rest.is_empty())
        }
        _ => plain_text_of(attribute),
    }
}

/// The name in the form of `X500Principal.getName`, which Kafka's rules are written for.
fn name(name: &X509Name<'_>, text_of: TextOf) -> String {
    let parts: Vec<_> = name.iter_rdn().collect();
    let part = |rdn: &&x509_parser::x509::RelativeDistinguishedName<'_>| {
        let attributes: Vec<String> = rdn.iter().map(|one| attribute(one, text_of)).collect();
        attributes.join("+")
    };
    let parts: Vec<String> = parts.iter().rev().map(part).collect();
    parts.join(",")
}

fn attribute(attribute: &AttributeTypeAndValue<'_>, text_of: TextOf) -> String {
    let number = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == number);
    match (keyword, text_of(attribute)) {
        (Some((_, keyword)), Some(value)) => format!("{keyword}={}", escaped(&value)),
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

fn escaped(value: &str) -> String {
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

    fn details(names: &[(DnType, &str)]) -> Details {
        let mut parameters = CertificateParams::new(vec!["h".to_owned()]).unwrap();
        parameters.distinguished_name = rcgen::DistinguishedName::new();
        for (kind, value) in names {
            let value = DnValue::Utf8String((*value).to_owned());
            parameters.distinguished_name.push(kind.clone(), value);
        }
        let key = KeyPair::generate().unwrap();
        Details::read(parameters.self_signed(&key).unwrap().der()).unwrap()
    }

    /// The expected names are Java's.
    #[test]
    fn names_are_written_as_java_writes_them() {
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

    /// The expected names are those of Java 25.
    #[test]
    fn older_kinds_of_strings_are_texts_and_keep_their_former_names() {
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
            let details = Details::read(signed.unwrap().der()).unwrap();
            assert_eq!(
                (&*details.subject, &*details.former_subject),
                (subject, former)
            );
        }
    }

    #[test]
    fn a_certificate_counts_in_its_time() {
        let details = details(&[(DnType::CommonName, "n")]);
        assert_eq!(details.fault_at(details.not_before_s), None);
        let fault = |now_s| details.fault_at(now_s).unwrap().to_string();
        assert!(fault(details.not_after_s + 1).contains("of CN=n has expired"));
        assert!(fault(details.not_before_s - 1).contains("not valid yet"));
    }
}
