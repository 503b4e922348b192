//! Translates TLS errors into messages for operators.

use super::refusal::CertificateRejection;
use super::stores::X509_V1_UNSUPPORTED_MESSAGE;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

pub(super) const WRONG_KEY_USAGE_MESSAGE: &str = "is not meant for this use. A node needs \
    keyUsage=digitalSignature and extendedKeyUsage=serverAuth,clientAuth, or neither extension. A \
    client needs clientAuth";

/// Describes a TLS error for an operator, with a remedy where possible.
pub(crate) fn describe_tls_error(error: &Error) -> String {
    use CertificateError as Bad;
    if let Some(refusal) = CertificateRejection::from_tls_error(error) {
        return refusal.to_string();
    }
    let words = match error {
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the other side does not use TLS. Set its security.protocol to SSL or SASL_SSL"
        }
        Error::NoCertificatesPresented => {
            "it has no certificate, and ssl.client.auth=required asks for one"
        }
        Error::InvalidCertificate(bad) => match bad {
            Bad::Expired | Bad::ExpiredContext { .. } => "its certificate has expired",
            Bad::NotValidYet | Bad::NotValidYetContext { .. } => {
                "its certificate is not valid yet. Check the clocks"
            }
            Bad::UnknownIssuer => "no certificate in ssl.truststore has signed its certificate",
            Bad::NotValidForNameContext {
                expected,
                presented,
            } if presented.is_empty() => {
                return format!(
                    "its certificate has no subjectAltName for {}. Its CN is only matched against \
                     host names. Reissue the certificate with -addext \
                     subjectAltName=DNS:HOST,IP:ADDRESS",
                    expected.to_str()
                );
            }
            Bad::InvalidPurpose | Bad::InvalidPurposeContext { .. } => {
                return format!("its certificate {WRONG_KEY_USAGE_MESSAGE}");
            }
            Bad::UnsupportedSignatureAlgorithmContext { .. } => {
                "its certificate has a weak or unknown signature, such as SHA-1. Sign it again \
                 with -sha256"
            }
            Bad::Other(other) if other.to_string() == "UnsupportedCertVersion" => {
                return format!("its certificate {X509_V1_UNSUPPORTED_MESSAGE}");
            }
            Bad::Other(other) if other.to_string() == "CaUsedAsEndEntity" => {
                "its certificate is a CA certificate (CA:TRUE). Put it into ssl.truststore, or \
                 reissue it with openssl req -addext basicConstraints=CA:FALSE"
            }
            Bad::NotValidForNameContext {
                expected,
                presented,
            } => {
                let expected = expected.to_str();
                let presented = presented.join(", ");
                return format!("its certificate is for {presented}, not for {expected}");
            }
            Bad::NotValidForName => "its certificate is for another host",
            Bad::BadSignature => "its certificate has an invalid signature",
            _ => return format!("its certificate is refused: {error}"),
        },
        Error::AlertReceived(alert) => return describe_tls_alert(*alert),
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "it has no cipher in common with this side"
        }
        Error::PeerIncompatible(_) => {
            "it has no TLS version in common with this side (ssl.enabled.protocols)"
        }
        other => return format!("TLS failed: {other}"),
    };
    words.to_owned()
}

fn describe_tls_alert(alert: AlertDescription) -> String {
    use AlertDescription as Alert;
    let why = match alert {
        Alert::UnknownCA => "no certificate in its trust store has signed it",
        Alert::CertificateExpired => "it has expired",
        Alert::CertificateRequired => return "it asks for a client certificate".to_owned(),
        Alert::BadCertificate | Alert::CertificateUnknown | Alert::UnsupportedCertificate => {
            "it is not accepted there"
        }
        Alert::ProtocolVersion => {
            return "it has no TLS version in common with this side".to_owned();
        }
        other => return format!("it ended the TLS connection with {other:?}"),
    };
    format!("it refuses the certificate of this side: {why}")
}
