//! Refuses the requests of browsers, so that no web page can use a node that its visitor can reach.
//!
//! A browser marks a request with `Origin` or `Sec-Fetch-Site`, except for a GET to a plain HTTP
//! address other than loopback. That one still has `Accept-Language`, which a page cannot remove. A
//! page can read the response only if it has pointed its own host name at the node (DNS rebinding).
//!
//! Some HTTP libraries send `Accept-Language` too. Node.js adds `Sec-Fetch-Mode`, which no page can
//! set. The others are served as long as they use TLS or a name of the node.

use hyper::HeaderMap;
use hyper::header::{ACCEPT_LANGUAGE, HOST, ORIGIN, USER_AGENT};
use hyper::http::uri::Authority;
use std::net::IpAddr;

/// Returns whether a request may come from a browser. `own_names` is `None` if TLS has verified the
/// host name.
pub(crate) fn may_be_from_browser(headers: &HeaderMap, own_names: Option<&[String]>) -> bool {
    if headers.contains_key(ORIGIN) || headers.contains_key("sec-fetch-site") {
        return true;
    }
    if !headers.contains_key(ACCEPT_LANGUAGE) || headers.contains_key("sec-fetch-mode") {
        return false;
    }
    let agent = headers.get(USER_AGENT);
    agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
        || own_names.is_some_and(|names| !has_own_host(headers, names))
}

fn has_own_host(headers: &HeaderMap, own_names: &[String]) -> bool {
    let authority = (headers.get(HOST)).and_then(|host| Authority::try_from(host.as_bytes()).ok());
    authority.is_some_and(|authority| {
        let host = authority.host().trim_matches(['[', ']', '.']);
        let mut names = own_names.iter().map(String::as_str).chain(["localhost"]);
        host.parse::<IpAddr>().is_ok() || names.any(|name| name.eq_ignore_ascii_case(host))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_refused(lines: &str) -> bool {
        let header = |line: &str| {
            let (name, value) = line.split_once(": ").unwrap();
            (name.parse().unwrap(), value.parse().unwrap())
        };
        let headers = lines.split('|').map(header).collect();
        may_be_from_browser(&headers, Some(&["one.example".to_owned()]))
    }

    #[test]
    fn browsers_are_refused_and_libraries_that_resemble_them_are_served() {
        for browser in [
            "Host: 127.0.0.1:1|Origin: null",
            "Host: localhost|Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: no-cors",
            "Host: 10.0.0.1|Accept-Language: en|User-Agent: Mozilla/5.0",
            "Host: page.test:1|Accept-Language: *|User-Agent: node",
        ] {
            assert!(is_refused(browser), "{browser}");
        }
        for library in [
            "Host: any.svc|User-Agent: curl/8",
            "Host: any.svc|Accept-Language: *|Sec-Fetch-Mode: cors|User-Agent: node",
            "Host: any.svc|User-Agent: Mozilla/5.0 (Windows NT 10.0) PowerShell/7.5",
            "Host: One.Example.:1|Accept-Language: en|User-Agent: CFNetwork",
            "Host: [::1]:1|Accept-Language: en",
        ] {
            assert!(!is_refused(library), "{library}");
        }
    }
}
