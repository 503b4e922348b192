//! Explains a failed request in one line.
//!
//! The library's own message has the whole response, in which S3 repeats the signed request with
//! its session token. So only the error code and a few known elements are taken from it.

use crate::error::ArchiveError;
use object_store::Error;
use object_store::client::HttpError;
use std::error::Error as StdError;
use std::{io, iter};

pub(super) const NO_CONDITIONAL_WRITES: &str = "the store does not honour conditional writes \
    (If-None-Match and If-Match), so two runs could damage the archive. Upgrade the store, or \
    keep the archive in a directory and copy that";

pub(super) const ANOTHER_RUN: &str =
    "another run has updated the archive meanwhile. Start only one run at a time";

const WRONG_REGION: &str = "the bucket is in another region. Correct AWS_REGION";

/// Returns the text of the first XML element with this name.
fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0.trim())
}

fn causes(error: &Error) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    iter::successors(Some(error as &dyn StdError), |error| (*error).source())
}

/// Returns whether the store itself says that the object does not exist. The status 404 alone may
/// be about the bucket, or come from a proxy.
pub(super) fn is_missing(error: &Error) -> bool {
    element(&error.to_string(), "Code") == Some("NoSuchKey")
}

/// Returns whether a request has failed without a response.
pub(super) fn is_unanswered(error: &Error) -> bool {
    causes(error).any(<dyn StdError>::is::<HttpError>)
}

pub(super) fn convert(operation: &'static str, url: &str, error: &Error) -> ArchiveError {
    let reason = explain(error);
    if element(&error.to_string(), "Code") == Some("InvalidObjectState") {
        // Like an unreadable file on a disk, this affects only the moments that need the object.
        return ArchiveError::io(operation, url.as_ref())(io::Error::other(reason));
    }
    ArchiveError::Request(format!("cannot {operation} {url}: {reason}"))
}

pub(super) fn explain(error: &Error) -> String {
    if !is_unanswered(error) {
        return explain_response(&error.to_string());
    }
    let cause = causes(error).last().map(ToString::to_string);
    let cause = cause.unwrap_or_default();
    match cause.contains("certificate") {
        true => format!("{cause}. If the store has a private CA, name its file in AWS_CA_BUNDLE"),
        false => {
            format!("no response: {cause}. Check AWS_ENDPOINT_URL, AWS_REGION and the network")
        }
    }
}

fn explain_response(text: &str) -> String {
    let Some(code) = element(text, "Code") else {
        if text.contains("redirect without LOCATION") {
            return WRONG_REGION.to_owned();
        }
        return match text.split_once("status code: ") {
            Some((_, rest)) => format!(
                "the server responds with {}, and not as S3 does. Check AWS_ENDPOINT_URL",
                rest.split(':').next().unwrap_or_default()
            ),
            None => text.lines().next().unwrap_or_default().to_owned(),
        };
    };
    let advice = match code {
        "InvalidAccessKeyId" => "the store does not know the key. Correct AWS_ACCESS_KEY_ID",
        "SignatureDoesNotMatch" => "the secret key is wrong. Correct AWS_SECRET_ACCESS_KEY",
        "ExpiredToken" | "InvalidToken" | "InvalidTokenId" => {
            "the session token is wrong or has expired. Renew AWS_SESSION_TOKEN"
        }
        "NoSuchBucket" => "the bucket does not exist. Correct its name, or create it",
        "AuthorizationHeaderMalformed" | "PermanentRedirect" | "InvalidRegion" => WRONG_REGION,
        "RequestTimeTooSkewed" => "this machine's clock differs from the store's. Set the clock",
        "AccessDenied" => "the key lacks a permission. docs/archive.md lists the necessary ones",
        "InvalidObjectState" => "the object is in cold storage. Retrieve it first",
        "NotImplemented" if text.contains("PUT") => NO_CONDITIONAL_WRITES,
        "NoSuchUpload" => ANOTHER_RUN,
        _ => element(text, "Message").unwrap_or("the store has refused the request"),
    };
    let region = element(text, "Region").filter(|_| advice == WRONG_REGION);
    let region = region.map_or_else(String::new, |region| format!(" to {region}"));
    format!("{}{region} ({code})", advice.replace('\n', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_explained_in_one_line_without_the_signed_request() {
        let explained = |body: &str| {
            let text = format!("Server returned non-2xx status code: 400 Bad Request: {body}");
            let line = explain_response(&text);
            assert!(
                !line.contains(['\n', '<']) && !line.contains("token:"),
                "{line}"
            );
            line
        };
        let signature = "<Error><Code>SignatureDoesNotMatch</Code>\
            <CanonicalRequest>GET\nx-amz-security-token:abc</CanonicalRequest></Error>";
        assert!(explained(signature).contains("AWS_SECRET_ACCESS_KEY"));
        let region = "<Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region>";
        assert!(explained(region).contains("AWS_REGION to eu-west-1"));
        assert!(explained("<Code>RequestTimeTooSkewed</Code>").contains("clock"));
        assert_eq!(
            explained("<Code>Odd</Code><Message>a\nb</Message>"),
            "a b (Odd)"
        );
        assert!(explained("<html>\n</html>").contains("400 Bad Request, and not as S3"));
    }
}
