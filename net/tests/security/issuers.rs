//! Tests which certificates may sign others, as roots and as intermediates.

use super::*;
use rcgen::{
    BasicConstraints, CertifiedIssuer, CustomExtension, ExtendedKeyUsagePurpose, KeyUsagePurpose,
};

const VALID: (i32, i32) = (2020, 2999);

type Edit = fn(&mut CertificateParams);

fn ca_parameters(name: &str, edit: Edit) -> CertificateParams {
    let mut ca = parameters(name, &[], VALID);
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    edit(&mut ca);
    ca
}

/// Builds a chain of a leaf, an intermediate and a root. The trust store has one version of the
/// root for each of `roots`, all with the same name and key.
///
/// Returns the verdict of a listener on a client with this chain, and that of a client on a
/// listener with this chain.
fn verdicts(roots: &[Edit], intermediate: Edit) -> [Result<(), String>; 2] {
    let key = || KeyPair::generate().unwrap();
    let files = Certificates::new("other");
    let root_key = key();
    let leaf_key = key();
    let mut trusted = files.ca.clone();
    for edit in roots {
        trusted += &ca_parameters("root", *edit)
            .self_signed(&root_key)
            .unwrap()
            .pem();
    }
    let root = Issuer::new(ca_parameters("root", |_| {}), root_key);
    let middle =
        CertifiedIssuer::signed_by(ca_parameters("middle", intermediate), key(), &root).unwrap();
    let leaf = parameters("leaf", &["localhost"], VALID)
        .signed_by(&leaf_key, &middle)
        .unwrap();
    let tested = files.path("tested.pem");
    fs::write(
        &tested,
        [leaf.pem(), middle.pem(), leaf_key.serialize_pem()].concat(),
    )
    .unwrap();
    fs::write(files.path("trusted.pem"), trusted).unwrap();

    let stores = |keys: &str| {
        format!(
            "ssl.keystore.location={keys}\nssl.truststore.location={}\n\
             ssl.client.auth=required\nsecurity.protocol=SSL",
            files.path("trusted.pem")
        )
    };
    let connect = |listener_keys: &str, client_keys: &str| {
        let gate = open_gate(settings(
            files.dir.path(),
            Protocol::Ssl,
            &stores(listener_keys),
        ))
        .unwrap();
        meet(&gate, &client(&stores(client_keys)).unwrap(), "localhost")
    };
    let ordinary = files.issue("ordinary", &["localhost"], VALID);
    [connect(&ordinary, &tested).0, connect(&tested, &ordinary).1]
}

fn expired(ca: &mut CertificateParams) {
    ca.not_after = date_time_ymd(2021, 1, 1);
}

fn without_cert_sign(ca: &mut CertificateParams) {
    ca.key_usages = vec![KeyUsagePurpose::DigitalSignature];
}

fn with_unknown_critical_extension(ca: &mut CertificateParams) {
    let mut extension = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
    extension.set_criticality(true);
    ca.custom_extensions.push(extension);
}

#[test]
fn chain_that_violates_the_trust_anchors_constraints_is_rejected() {
    let cases: [(Edit, &str); 8] = [
        (|ca| ca.is_ca = IsCa::ExplicitNoCa, "is not a CA"),
        (|ca| ca.is_ca = IsCa::NoCa, "is not a CA"),
        (expired, "has expired"),
        (
            |ca| ca.not_before = date_time_ymd(2998, 1, 1),
            "is not valid yet",
        ),
        (
            |ca| ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0)),
            "allows fewer",
        ),
        (without_cert_sign, "may not sign"),
        (
            |ca| ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::CodeSigning],
            "lacks extendedKeyUsage",
        ),
        (
            with_unknown_critical_extension,
            "has an unsupported critical",
        ),
    ];
    for (root, fault) in cases {
        for verdict in verdicts(&[root], |_| {}) {
            assert_error_contains(&verdict, &format!("\"CN=root\", which {fault}"));
        }
    }
}

#[test]
fn a_root_whose_constraints_allow_the_chain_is_accepted() {
    let root: Edit = |ca| {
        ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(1));
        ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::Any];
    };
    assert_eq!(verdicts(&[root], |_| {}), [Ok(()), Ok(())]);
}

#[test]
fn root_ca_restricted_to_servers_admits_no_client() {
    let root: Edit = |ca| ca.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    let [as_client, as_server] = verdicts(&[root], |_| {});
    assert_error_contains(&as_client, "lacks extendedKeyUsage=clientAuth");
    assert_eq!(as_server, Ok(()));
}

#[test]
fn intermediate_ca_without_key_cert_sign_usage_is_rejected() {
    for verdict in verdicts(&[|_| {}], without_cert_sign) {
        assert_error_contains(&verdict, "\"CN=middle\", which may not sign");
    }
}

#[test]
fn renewed_root_ca_is_used_although_the_expired_one_is_still_in_the_store() {
    assert_eq!(verdicts(&[expired, |_| {}], |_| {}), [Ok(()), Ok(())]);
    assert_eq!(verdicts(&[|_| {}, expired], |_| {}), [Ok(()), Ok(())]);
}
