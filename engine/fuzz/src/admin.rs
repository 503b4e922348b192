//! Fuzzes the admin listener's HTTP parser. Once it has accepted or rejected a prefix, further
//! bytes must not make the request incomplete again.

use quorate_observe::admin::is_valid_http_request;

/// Parses every prefix of `data` as an HTTP request.
pub fn admin(data: &[u8]) {
    let mut decided = None;
    for end in 0..=data.len() {
        let now = is_valid_http_request(&data[..end]);
        if decided.is_some() {
            assert!(now.is_some(), "a decision was taken back after {end} bytes");
        }
        decided = now.or(decided);
    }
}
