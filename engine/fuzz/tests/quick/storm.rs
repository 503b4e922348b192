//! Sends 10,000 random and corrupted requests per API version to a node without sockets. Nothing
//! may panic, every response must be encodable, and no client may cause a leader change.

use quorate_fuzz::{corpus, flood_with_requests};
use quorate_wire::{ApiKey, ListenerKind};

const REQUESTS_EACH: usize = 10_000;

/// A splitmix64 random number generator.
struct Chance(u64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut word = self.0;
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound.max(1) as u64) as usize
    }

    /// Returns either a corpus body with up to three mutations or random bytes.
    fn body(&mut self, known: &[Vec<u8>]) -> Vec<u8> {
        if known.is_empty() || self.below(8) == 0 {
            return (0..self.below(100)).map(|_| self.next() as u8).collect();
        }
        let mut body = known[self.below(known.len())].clone();
        for _ in 0..self.below(4) {
            let at = self.below(body.len());
            match self.below(4) {
                0 => body.truncate(at),
                1 => body.insert(at, self.next() as u8),
                _ if body.is_empty() => {}
                2 => body[at] = [0, 1, 2, 0x7f, 0xff][self.below(5)],
                _ => body[at] ^= 1 << self.below(8),
            }
        }
        body
    }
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
            let mut chance = Chance(api.code().unsigned_abs().into());
            flood_with_requests(kind, *api, version, REQUESTS_EACH, || chance.body(&known));
        }
    }
}

#[test]
fn random_ttl_headers_and_renewals_expire_only_the_right_keys() {
    let known = corpus::read("expiry").expect("a corpus");
    let mut chance = Chance(1);
    for _ in 0..300 {
        quorate_fuzz::expiry(&[chance.body(&known), chance.body(&known)].concat());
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
