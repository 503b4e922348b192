//! Recognizes headers that a caller has meant as a fence, a condition or a TTL, but that are none.
//! HTTP ignores unknown headers, so such a write would otherwise be stored without its guard.

use crate::problem::Problem;
use hyper::HeaderMap;

const GUARDS: [&str; 4] = [
    "quorate-lease",
    "if-match",
    "if-none-match",
    "idempotency-key",
];

/// The preconditions that HTTP defines only for reads.
const READ_PRECONDITIONS: [&str; 2] = ["if-range", "if-modified-since"];

/// The header of a response that a caller may copy into a write.
const TTL_HEADER: &str = "quorate-ttl-ms";

/// The names of the API's parameters and of other conventions, without their separators.
const GUESSES: [&str; 15] = [
    "lease",
    "leaseid",
    "fencingtoken",
    "ttl",
    "ttlms",
    "ttlseconds",
    "timetolive",
    "waitms",
    "ifabsent",
    "ifoffset",
    "ifother",
    "ifend",
    "nonematch",
    "etag",
    "contentrange",
];

const LETTERS_PER_TYPO: usize = 4;

/// Returns whether the lowercase `name` is such a header.
fn is_misspelt(name: &str) -> bool {
    if GUARDS.contains(&name) || READ_PRECONDITIONS.contains(&name) {
        return false;
    }
    // Proxies put `X-` before their own headers, which may name the product.
    let is_reserved = name.starts_with("quorate");
    let unprefixed = name.strip_prefix("x-").or(name.strip_prefix("x_"));
    let name = unprefixed.unwrap_or(name);
    let has_reserved_prefix = is_reserved || name.split(['-', '_']).next() == Some("if");
    let subject = name.strip_prefix("quorate").unwrap_or(name);
    let letters = || subject.bytes().filter(u8::is_ascii_alphanumeric);
    let is_guess = |guess: &str| letters().eq(guess.bytes());
    let is_near = |known: &str| strsim::osa_distance(known, name) <= known.len() / LETTERS_PER_TYPO;
    // The distance is too costly for the headers that every request has.
    let may_be_near = name.starts_with(['i', 'q']) || name.ends_with("lease");
    has_reserved_prefix
        || GUESSES.into_iter().any(is_guess)
        || (may_be_near && GUARDS.into_iter().chain([TTL_HEADER]).any(is_near))
}

pub(crate) fn refuse_misspelt_headers(headers: &HeaderMap) -> Result<(), Problem> {
    match headers.keys().find(|name| is_misspelt(name.as_str())) {
        Some(name) => Err(Problem::invalid(format!(
            "the header {name} would have no effect. A write takes Quorate-Lease, If-Match, \
             If-None-Match and Idempotency-Key, and a TTL as the parameter ttl_ms"
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guesses_and_typos_are_recognized() {
        let names = "x-quorate-ttl ttl-ms ttl_ms x-ttl-ms if_absent ifabsent x-if-absent if_offset \
                     qourate-ttl-ms quorum-lease none-match etag if ifmatch x-idempotency-key";
        for name in names.split_whitespace() {
            assert!(is_misspelt(name), "{name}");
        }
    }

    #[test]
    fn headers_of_clients_and_proxies_are_harmless() {
        let names = "host content-length x-request-id traceparent x-release sentry-release \
                     x-cache-ttl quorum-id iframe-id istio-version if-modified-since if-match \
                     x-quorate-route x-quorate-node";
        for name in names.split_whitespace() {
            assert!(!is_misspelt(name), "{name}");
        }
    }
}
