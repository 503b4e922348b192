//! Classifies a failed request, and explains it in one line.
//!
//! The library's own message has the whole response, in which S3 repeats the signed request with
//! its session token. So only the store's code and message are taken from it.

use super::transport::element;
use crate::error::ArchiveError;
use object_store::Error;
use object_store::client::{HttpError, HttpErrorKind};
use quick_xml::escape::unescape;
use std::error::Error as StdError;
use std::{io, iter};

pub(super) const NO_CONDITIONAL_WRITES: &str = "the store does not honour conditional writes \
    (If-None-Match and If-Match), so two runs could damage the archive. Upgrade the store, or \
    keep the archive in a directory and copy that";

pub(super) const ANOTHER_RUN: &str =
    "another run has updated the archive meanwhile. Start only one run at a time";

const WRONG_REGION: &str = "the bucket is in another region. Correct AWS_REGION";

/// The number of characters of a store's message that an error repeats.
const QUOTED_CHARS_MAX: usize = 300;

fn causes(error: &Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    iter::successors(Some(error as &dyn StdError), |error| (*error).source())
}

/// Returns how the request has failed, if it has got no complete response.
fn transport_failure(error: &Error) -> Option<HttpErrorKind> {
    let failure = causes(error).find_map(<dyn StdError>::downcast_ref::<HttpError>);
    failure.map(HttpError::kind)
}

/// Returns the rest of the library's message from the status on, which it exposes in no other way.
fn response(text: &str) -> Option<&str> {
    Some(text.split_once("status code: ")?.1)
}

fn status(error: &Error) -> Option<u16> {
    response(&error.to_string())?.get(..3)?.parse().ok()
}

fn code(text: &str) -> Option<&str> {
    element(text, "Code").map(str::trim)
}

/// Returns whether the store itself says that the object does not exist. The status 404 alone may
/// be about the bucket, or come from a proxy.
pub(super) fn is_missing(error: &Error) -> bool {
    code(&error.to_string()) == Some("NoSuchKey")
}

pub(super) fn is_false_condition(error: &Error) -> bool {
    matches!(status(error), Some(304 | 412)) || is_missing(error)
}

/// Returns whether the requested range begins after the end of the object.
pub(super) fn is_outside_object(error: &Error) -> bool {
    status(error) == Some(416)
}

/// Returns whether a request has failed without a response.
pub(super) fn is_unanswered(error: &Error) -> bool {
    transport_failure(error).is_some()
}

/// Returns whether the store has accepted the connection, but has not responded in time.
pub(super) fn is_silence(error: &Error) -> bool {
    let is_connecting = causes(error).any(|cause| cause.to_string().contains("(Connect)"));
    transport_failure(error) == Some(HttpErrorKind::Timeout) && !is_connecting
}

/// Returns whether the same request may succeed a little later.
pub(super) fn is_transient(error: &Error) -> bool {
    if let Some(kind) = transport_failure(error) {
        return kind != HttpErrorKind::InvalidRequest && !describe(error).contains("certificate");
    }
    let text = error.to_string();
    // These codes also come with the status 200 or 400, or for one key of a deletion.
    let has_code = |name| code(&text) == Some(name) || text.contains(&format!("(code: {name})"));
    let codes = [
        "InternalError",
        "RequestTimeout",
        "ServiceUnavailable",
        "SlowDown",
    ];
    matches!(
        status(error),
        Some(408 | 409 | 429 | 500 | 502..=506 | 508..)
    ) || codes.into_iter().any(has_code)
        || text.contains("invalid multipart response")
}

/// Returns whether the store refuses a write because it has no checksum.
pub(super) fn demands_checksum(error: &Error) -> bool {
    let text = error.to_string().to_ascii_lowercase();
    let message = element(&text, "message").unwrap_or_default();
    status(error) == Some(400) && (message.contains("content-md5") || message.contains("checksum"))
}

pub(super) fn convert(operation: &'static str, url: &str, error: &Error) -> ArchiveError {
    let reason = explain(error);
    if code(&error.to_string()) == Some("InvalidObjectState") {
        // Like an unreadable file on a disk, this affects only the moments that need the object.
        return ArchiveError::io(operation, url.as_ref())(io::Error::other(reason));
    }
    ArchiveError::Request(format!("cannot {operation} {url}: {reason}"))
}

/// Returns what has happened, without any advice.
pub(super) fn describe(error: &Error) -> String {
    match causes(error).last().filter(|_| is_unanswered(error)) {
        Some(cause) => cause.to_string(),
        None => describe_response(&error.to_string()),
    }
}

/// Returns what has happened, and what the user can do about it.
pub(super) fn explain(error: &Error) -> String {
    let cause = describe(error);
    match transport_failure(error) {
        None => explain_response(&error.to_string()),
        Some(HttpErrorKind::InvalidRequest) => cause,
        Some(_) if cause.contains("certificate") => {
            format!("{cause}. If the store has a private CA, name its file in AWS_CA_BUNDLE")
        }
        Some(_) => {
            format!("no response: {cause}. Check AWS_ENDPOINT_URL, AWS_REGION and the network")
        }
    }
}

/// Returns the words of a response as one short line, without markup and before any session token.
fn quote(text: &str) -> String {
    let token = text.to_ascii_lowercase().find("security-token");
    let between_tags = text[..token.unwrap_or(text.len())].split('<');
    let between_tags = between_tags.map(|part| part.split_once('>').map_or(part, |(_, rest)| rest));
    let line = Vec::from_iter(between_tags.flat_map(str::split_whitespace)).join(" ");
    let line = unescape(&line).unwrap_or(line.as_str().into());
    let visible = line.chars().filter(|c| !c.is_control());
    visible.take(QUOTED_CHARS_MAX).collect()
}

fn describe_response(text: &str) -> String {
    match (code(text), element(text, "Message")) {
        (Some(code), Some(message)) => quote(&format!("{code}: {message}")),
        (Some(code), None) => quote(code),
        (None, _) => quote(response(text).unwrap_or(text)),
    }
}

fn explain_response(text: &str) -> String {
    let words = describe_response(text);
    let advice = match code(text) {
        None if text.contains("redirect without LOCATION") => return WRONG_REGION.to_owned(),
        None if response(text).is_none() => return words,
        None => "the server does not respond as S3 does. Check AWS_ENDPOINT_URL",
        Some("InvalidAccessKeyId") => "the store does not know the key. Correct AWS_ACCESS_KEY_ID",
        Some("SignatureDoesNotMatch") => "the secret key is wrong. Correct AWS_SECRET_ACCESS_KEY",
        Some("ExpiredToken" | "InvalidToken" | "InvalidTokenId") => {
            "the session token is wrong or has expired. Renew AWS_SESSION_TOKEN"
        }
        Some("NoSuchBucket") => "the bucket does not exist. Correct its name, or create it",
        Some("AuthorizationHeaderMalformed" | "PermanentRedirect" | "InvalidRegion") => {
            WRONG_REGION
        }
        Some("RequestTimeTooSkewed") => {
            "this machine's clock differs from the store's. Set the clock"
        }
        Some("AccessDenied") => {
            "the key may lack a permission. docs/archive.md lists the necessary ones"
        }
        Some("InvalidObjectState") => "the object is in cold storage. Retrieve it first",
        Some("NotImplemented") if text.contains("/.probe ") => NO_CONDITIONAL_WRITES,
        Some("NoSuchUpload") => ANOTHER_RUN,
        Some(code) if code.ends_with("QuotaExceeded") || code.ends_with("StorageFull") => {
            "the bucket is full. Raise its quota, or run `quorate archive prune`"
        }
        Some(_) => "the store has refused the request",
    };
    let region = element(text, "Region").filter(|_| advice == WRONG_REGION);
    let region = region.map_or_else(String::new, |region| format!(" to {}", quote(region)));
    format!("{advice}{region} ({words})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_keeps_the_words_of_the_store_in_one_line_without_the_signed_request() {
        let explained = |body: &str| {
            let text = format!("Server returned non-2xx status code: 400 Bad Request: {body}");
            let line = explain_response(&text);
            assert!(
                !line.contains(['\n', '<']) && !line.contains("hush"),
                "{line}"
            );
            line
        };
        let signature = "<Error><Code>SignatureDoesNotMatch</Code>\
            <CanonicalRequest>GET\nx-amz-security-token:hush</CanonicalRequest></Error>";
        assert!(explained(signature).contains("AWS_SECRET_ACCESS_KEY"));
        let region = "<Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region>";
        assert!(explained(region).contains("AWS_REGION to eu-west-1"));
        assert!(explained("<Code>RequestTimeTooSkewed</Code>").contains("clock"));
        let denied = "<Code>AccessDenied</Code><Message>no\n&quot;kms:Decrypt&quot;</Message>";
        assert!(explained(denied).ends_with("(AccessDenied: no \"kms:Decrypt\")"));
        let page = "<html>\n<h1>Blocked</h1> X-Amz-Security-Token: hush</html>";
        assert!(explained(page).contains("as S3 does. Check AWS_ENDPOINT_URL (400 Bad Request: B"));
    }
}
