//! Tests with certificate files as issuers deliver them, and of the expiry that a node reports.

use super::*;
use rcgen::BasicConstraints;

/// A CA certificate that expires at the start of a given year.
struct Ca {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Ca {
    fn new(name: &str, end: i32, parent: Option<&Self>) -> Self {
        Self::with_key(name, end, parent, KeyPair::generate().unwrap())
    }

    fn with_key(name: &str, end: i32, parent: Option<&Self>, key: KeyPair) -> Self {
        let mut own = parameters(name, &[], (2000, end));
        own.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let signed = match parent {
            Some(parent) => own.signed_by(&key, &parent.issuer),
            None => own.self_signed(&key),
        };
        Self {
            pem: signed.unwrap().pem(),
            issuer: Issuer::new(own, key),
        }
    }

    fn key(&self) -> KeyPair {
        KeyPair::from_pem(&self.issuer.key().serialize_pem()).unwrap()
    }
}

/// Connects two nodes whose certificate `signer` has issued. Returns the year of their expiry.
fn expiry(signer: &Ca, delivered: &[&Ca], trusted: &[&Ca]) -> Result<i64, String> {
    let dir = tempfile::tempdir().unwrap();
    let key = KeyPair::generate().unwrap();
    let leaf = parameters("node", &["localhost"], (2000, 2900)).signed_by(&key, &signer.issuer);
    let text = |all: &[&Ca]| all.iter().map(|ca| &*ca.pem).collect::<String>();
    let own = leaf.unwrap().pem() + &text(delivered) + &key.serialize_pem();
    fs::write(dir.path().join("own"), own).unwrap();
    fs::write(dir.path().join("ca"), text(trusted)).unwrap();
    let values = format!(
        "ssl.keystore.location={0}/own\nssl.truststore.location={0}/ca\nssl.client.auth=required",
        dir.path().display()
    );
    let gate = open_gate(settings(dir.path(), Protocol::Ssl, &values))
        .map_err(|error| error.to_string())?;
    let peer = client(&format!("security.protocol=SSL\n{values}")).unwrap();
    let (listener, caller) = meet(&gate, &peer, "localhost");
    caller.and(listener)?;
    Ok(1970 + gate.guard.days_left(0)[0].1 / 365)
}

#[test]
fn certificate_file_with_a_valid_chain_works_despite_extra_certificates() {
    let root = Ca::new("root", 2800, None);
    let middle = Ca::new("middle", 2700, Some(&root));
    let other = Ca::new("other", 2100, None);
    let cross = Ca::with_key("root", 2001, Some(&other), root.key());
    let expired = Ca::with_key("middle", 2001, Some(&root), middle.key());
    let namesake = Ca::new("middle", 2800, Some(&root));
    for delivered in [
        &[&middle; 9][..],
        &[&root, &middle],
        &[&middle, &root, &other],
        &[&middle, &cross],
        &[&expired, &middle],
        &[&namesake, &middle],
    ] {
        assert_eq!(expiry(&middle, delivered, &[&root]), Ok(2700));
    }
    assert_error_contains(
        &expiry(&middle, &[&expired, &namesake], &[&root]).map(drop),
        "has expired",
    );
    for delivered in [&[&middle, &root][..], &[&middle, &cross]] {
        assert_error_contains(
            &expiry(&middle, delivered, &[&other]).map(drop),
            "no certificate in ssl.truststore",
        );
    }
}

#[test]
fn reported_certificate_expiry_includes_cas_that_are_still_needed() {
    let root = Ca::new("root", 2200, None);
    let renewed = Ca::with_key("root", 2400, None, root.key());
    let namesake = Ca::new("root", 2400, None);
    let retired = Ca::new("retired", 2001, None);
    let of_clients = Ca::new("clients", 2100, None);
    for (other, end) in [
        (&renewed, 2400),
        (&namesake, 2200),
        (&retired, 2200),
        (&of_clients, 2100),
    ] {
        assert_eq!(expiry(&root, &[&root], &[&root, other]), Ok(end));
    }
}

#[test]
fn missing_trust_store_fails_only_listeners_that_need_one() {
    let ours = Certificates::new("ours");
    let own = ours.issue("node", &["localhost"], (2020, 2999));
    for (client_auth, starts) in [("none", true), ("requested", false), ("required", false)] {
        let values = format!(
            "ssl.keystore.location={own}\nssl.truststore.location={own}.gone
             ssl.client.auth={client_auth}"
        );
        let mut node = settings(ours.dir.path(), Protocol::Ssl, &values);
        assert!(open_gate(node.clone()).is_err(), "peers are verified");
        node.listeners[0].protocol = Protocol::Plaintext;
        assert_eq!(open_gate(node).is_ok(), starts);
    }
}
