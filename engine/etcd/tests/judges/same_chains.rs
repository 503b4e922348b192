//! Compares the certificate verifier with Go's `crypto/x509`, on the chains of `go/chains`.

use super::built;
use crate::common::output;
use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_engine::CertificateRules;
use quorate_engine::internal::tls_parts::{client_chain_verifier, server_chain_verifier};
use rustls::pki_types::{CertificateDer, UnixTime};
use serde::Deserialize;
use std::process::Command;

/// The variations that Go may accept although we refuse them. security-reference.md lists each.
const REFUSED: [&str; 9] = [
    "leaf: CA",
    "leaf: path length 0",
    "leaf: path length 1",
    "leaf: requires a policy",
    "intermediate: requires a policy",
    "leaf: inhibits any policy",
    "intermediate: inhibits any policy",
    "intermediate: permits emails",
    "root: permits emails",
];

/// A chain, with Go's verdict on it as the chain of a client and of a server.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Judged {
    variations: Vec<String>,
    chain: [String; 3],
    client: bool,
    server: bool,
}

fn verdicts([leaf, intermediate, root]: [Vec<u8>; 3]) -> [Result<(), rustls::Error>; 2] {
    let leaf = leaf.into();
    let above = [intermediate.into()];
    let now = UnixTime::now();
    let trusted = vec![CertificateDer::from(root)];
    let of_clients =
        client_chain_verifier(trusted.clone(), CertificateRules::default(), true).unwrap();
    let of_servers = server_chain_verifier(trusted).unwrap();
    let host = "node.example.org".try_into().unwrap();
    [
        of_clients.verify_client_cert(&leaf, &above, now).map(drop),
        of_servers
            .verify_server_cert(&leaf, &above, &host, &[], now)
            .map(drop),
    ]
}

#[test]
fn certificate_chain_validation_matches_go_except_for_known_rejections() {
    let mut differences = Vec::new();
    let mut accepted = 0;
    let mut forged = 0;
    for line in output(&mut Command::new(built("chains"))).unwrap().lines() {
        let judged: Judged = serde_json::from_str(line).unwrap();
        let mut chain = judged
            .chain
            .map(|text| BASE64_STANDARD.decode(text).unwrap());
        let is_listed = judged
            .variations
            .iter()
            .any(|name| REFUSED.contains(&&**name));
        for (ours, of_go) in verdicts(chain.clone())
            .into_iter()
            .zip([judged.client, judged.server])
        {
            accepted += usize::from(ours.is_ok());
            if ours.is_ok() != of_go && !(of_go && is_listed) {
                differences.push(format!("{:?}: {ours:?}", judged.variations));
            }
        }
        // The verifier masks a URI constraint for webpki. A peer must not be able to do the same.
        let constraint = b"\x86\x0bexample.org";
        if let Some(at) = chain[1]
            .windows(constraint.len())
            .position(|bytes| bytes == constraint)
        {
            chain[1][at] = 0x88;
            assert!(
                verdicts(chain).iter().all(Result::is_err),
                "{:?}",
                judged.variations
            );
            forged += 1;
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(
        accepted > 3_000 && forged > 100,
        "{accepted} accepted, {forged} forged"
    );
}
