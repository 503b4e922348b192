//! Checks the name constraints that webpki does not: those on URIs, and on a host name that a
//! certificate has only as its common name.

use std::net::Ipv4Addr;
use x509_parser::prelude::{GeneralName, GeneralSubtree, NameConstraints, X509Certificate};

/// Returns whether `constraints` allow each URI in the subject alternative names of `certificate`.
pub(super) fn allows_uris(
    constraints: &NameConstraints<'_>,
    certificate: &X509Certificate<'_>,
) -> bool {
    let Ok(names) = certificate.subject_alternative_name() else {
        return false;
    };
    names
        .iter()
        .flat_map(|names| &names.value.general_names)
        .all(|name| match name {
            GeneralName::URI(uri) => {
                uri_host(uri).is_some_and(|host| subtrees_allow_host(constraints, host, uri_domain))
            }
            GeneralName::Invalid(..) => false,
            _ => true,
        })
}

pub(super) fn allows_host(constraints: &NameConstraints<'_>, host: &str) -> bool {
    subtrees_allow_host(constraints, host, dns_domain)
}

fn uri_domain<'a>(subtree: &GeneralSubtree<'a>) -> Option<&'a str> {
    match subtree.base {
        GeneralName::URI(domain) => Some(domain),
        _ => None,
    }
}

fn dns_domain<'a>(subtree: &GeneralSubtree<'a>) -> Option<&'a str> {
    match subtree.base {
        GeneralName::DNSName(domain) => Some(domain),
        _ => None,
    }
}

fn subtrees_allow_host<'a>(
    constraints: &NameConstraints<'a>,
    host: &str,
    domain_of: fn(&GeneralSubtree<'a>) -> Option<&'a str>,
) -> bool {
    let mut all = constraints
        .permitted_subtrees
        .iter()
        .chain(&constraints.excluded_subtrees)
        .flatten();
    if all.any(|subtree| matches!(subtree.base, GeneralName::Invalid(..))) {
        return false;
    }
    let [permitted, excluded] = [
        &constraints.permitted_subtrees,
        &constraints.excluded_subtrees,
    ]
    .map(|subtrees| {
        subtrees
            .iter()
            .flatten()
            .filter_map(domain_of)
            .collect::<Vec<_>>()
    });
    let covers = |domains: &[&str]| domains.iter().any(|domain| is_in_domain(host, domain));
    (permitted.is_empty() || covers(&permitted)) && !covers(&excluded)
}

/// Returns the host of a URI if it is a plain domain name. No constraint can allow any other URI.
fn uri_host(uri: &str) -> Option<&str> {
    let authority = uri
        .split_once(':')?
        .1
        .strip_prefix("//")?
        .split(['/', '?', '#'])
        .next()?;
    let host = authority.rsplit('@').next()?.split(':').next()?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    let is_name = host
        .split('.')
        .all(|label| !label.is_empty() && label.bytes().all(is_plain));
    (is_name && host.parse::<Ipv4Addr>().is_err()).then_some(host)
}

/// As in Go, a domain covers itself and its subdomains, or only the latter if it begins with a dot.
fn is_in_domain(host: &str, domain: &str) -> bool {
    let host = host.to_ascii_lowercase();
    let domain = domain.to_ascii_lowercase();
    host.strip_suffix(&domain).is_some_and(|rest| {
        domain.is_empty() || domain.starts_with('.') || rest.is_empty() || rest.ends_with('.')
    })
}
