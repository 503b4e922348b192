//! Sends 10,000 random and corrupted requests per API version to a node without sockets. Nothing
//! may panic, every response must be encodable, and no client may cause a leader change.

use fastrand::Rng;
use quorate_fuzz::{corpus, flood_with_requests};
use quorate_wire::{ApiKey, ListenerKind};

const REQUESTS_EACH: usize = 10_000;

/// Returns either a corpus body with up to three mutations or random bytes.
fn random_body(rng: &mut Rng, known: &[Vec<u8>]) -> Vec<u8> {
    if known.is_empty() || rng.usize(..8) == 0 {
        return (0..rng.usize(..100)).map(|_| rng.u8(..)).collect();
    }
    let mut body = known[rng.usize(..known.len())].clone();
    for _ in 0..rng.usize(..4) {
        let at = rng.usize(..body.len().max(1));
        match rng.usize(..4) {
            0 => body.truncate(at),
            1 => body.insert(at, rng.u8(..)),
            _ if body.is_empty() => {}
            2 => body[at] = [0, 1, 2, 0x7f, 0xff][rng.usize(..5)],
            _ => body[at] ^= 1 << rng.usize(..8),
        }
    }
    body
}

/// Returns the request bodies in the corpus for the given listener kind, API and version.
fn known_bodies(inputs: &[Vec<u8>], kind: ListenerKind, api: ApiKey, version: i16) -> Vec<Vec<u8>> {
    let of =
        |input: &&Vec<u8>| quorate_fuzz::selected_listener_and_api(input) == (kind, api, version);
    let inputs = inputs.iter().filter(|input| input.len() > 3).filter(of);
    inputs.map(|input| input[3..].to_vec()).collect()
}

fn withstands(kind: ListenerKind) {
    let inputs = corpus::read("requests").expect("a corpus");
    for (api, versions) in kind.apis() {
        for version in versions.clone() {
            let known = known_bodies(&inputs, kind, *api, version);
            let mut chance = Rng::with_seed(api.code().unsigned_abs().into());
            flood_with_requests(kind, *api, version, REQUESTS_EACH, || {
                random_body(&mut chance, &known)
            });
        }
    }
}

#[test]
fn random_ttl_headers_and_renewals_expire_only_the_right_keys() {
    let known = corpus::read("expiry").expect("a corpus");
    let mut chance = Rng::with_seed(1);
    for _ in 0..300 {
        quorate_fuzz::expiry(
            &[
                random_body(&mut chance, &known),
                random_body(&mut chance, &known),
            ]
            .concat(),
        );
    }
}

#[test]
fn a_client_listener_withstands_ten_thousand_requests_of_every_kind() {
    withstands(ListenerKind::Client);
}

#[test]
fn a_controller_listener_withstands_ten_thousand_requests_of_every_kind() {
    withstands(ListenerKind::Controller);
}
