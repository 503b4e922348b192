//! Tests with the kinds of certificates and key formats that operators use in practice.

use super::*;
use rcgen::{BasicConstraints, ExtendedKeyUsagePurpose};

const NOW: (i32, i32) = (2020, 2999);

fn stores(keys: &str, trusted: &str) -> String {
    format!(
        "ssl.keystore.location={keys}\nssl.truststore.location={trusted}\n\
         ssl.client.auth=required\n"
    )
}

/// Writes a new certificate and its private key to `path`. It is self-signed if `issuer` is `None`.
fn write(path: &str, parameters: &CertificateParams, issuer: Option<&Certificates>) {
    let key = KeyPair::generate().unwrap();
    let signed = match issuer {
        Some(ours) => parameters.signed_by(&key, &ours.issuer),
        None => parameters.self_signed(&key),
    };
    fs::write(path, signed.unwrap().pem() + &key.serialize_pem()).unwrap();
}

fn open(ours: &Certificates, values: &str) -> Result<Gate, String> {
    open_gate(settings(ours.dir.path(), Protocol::Ssl, values)).map_err(|error| error.to_string())
}

fn ssl_client(values: &str) -> ClientSecurity {
    client(&format!("security.protocol=SSL\n{values}")).unwrap()
}

#[test]
fn ca_certificate_is_accepted_as_a_leaf_only_if_directly_trusted() {
    let ours = Certificates::new("ours");
    let own = ours.path("own.pem");
    let other = ours.path("other.pem");
    let mut authority = parameters("localhost", &["localhost"], NOW);
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    write(&own, &authority, None);
    write(&other, &authority, None);
    let gate = open(&ours, &stores(&own, &own)).unwrap();
    let meet = |keys: &str, host| meet(&gate, &ssl_client(&stores(keys, &own)), host);
    assert_eq!(meet(&own, "localhost"), (Ok(()), Ok(())));
    assert_error_contains(&meet(&own, "example.org").1, "not for example.org");
    assert_error_contains(&meet(&other, "localhost").0, "CA:FALSE");

    write(&own, &authority, Some(&ours));
    assert_error_contains(
        &open(&ours, &stores(&own, &ours.path("ca.pem"))).map(drop),
        "CA:FALSE",
    );
}

#[test]
fn common_name_matches_the_host_only_without_alternative_names() {
    let ours = Certificates::new("ours");
    for (hosts, host, fault) in [
        (&[][..], "localhost", None),
        (&[], "example.org", Some("no subjectAltName")),
        (&["example.org"], "localhost", Some("not for localhost")),
    ] {
        let values = stores(&ours.issue("localhost", hosts, NOW), &ours.path("ca.pem"));
        let (_, end) = meet(&open(&ours, &values).unwrap(), &ssl_client(&values), host);
        match fault {
            Some(fault) => assert_error_contains(&end, fault),
            None => assert_eq!(end, Ok(())),
        }
    }
}

#[test]
fn trusted_certificate_gets_a_warning_before_expiry_unless_renewed() {
    let ours = Certificates::new("ours");
    let node = ours.issue("node", &["localhost"], NOW);
    let all = ours.path("all");
    let mut trusted = ours.ca.clone();
    let key = KeyPair::generate().unwrap();
    let day = std::time::Duration::from_secs(86_400);
    let today = date_time_ymd(1970, 1, 1) + std::time::UNIX_EPOCH.elapsed().unwrap();
    for (name, days) in [
        ("soon", 29),
        ("later", 32),
        ("renewed", 5),
        ("renewed", 400),
    ] {
        let mut authority = parameters(name, &[], NOW);
        authority.not_after = today + day * days;
        trusted += &authority.self_signed(&key).unwrap().pem();
    }
    fs::write(&all, trusted).unwrap();
    let state = open(&ours, &stores(&node, &all))
        .unwrap()
        .guard
        .loaded_config();
    let warnings = Vec::from_iter(state.listeners.expiry_warnings());
    assert!(
        matches!(&warnings[..], [only] if only.contains("\"CN=soon\" expires soon")),
        "{warnings:?}"
    );
}

#[test]
fn reload_rejects_a_certificate_that_peers_would_refuse() {
    let ours = Certificates::new("ours");
    let theirs = Certificates::new("theirs");
    let node = ours.issue("node", &["localhost"], NOW);
    let values = stores(&node, &ours.path("ca.pem"));
    let gate = open(&ours, &values).unwrap();
    let peer = ssl_client(&values);
    let with_usage = |usage| {
        let mut parameters = parameters("node", &["localhost"], NOW);
        parameters.extended_key_usages = vec![usage];
        parameters
    };
    let mut for_encryption = parameters("node", &["localhost"], NOW);
    for_encryption.key_usages = vec![rcgen::KeyUsagePurpose::KeyEncipherment];
    for (parameters, issuer, fault) in [
        (for_encryption, &ours, "keyUsage=digitalSignature"),
        (
            with_usage(ExtendedKeyUsagePurpose::ServerAuth),
            &ours,
            "serverAuth,clientAuth",
        ),
        (
            with_usage(ExtendedKeyUsagePurpose::ClientAuth),
            &ours,
            "serverAuth,clientAuth",
        ),
        (
            parameters("node", &["elsewhere"], NOW),
            &ours,
            "not for localhost",
        ),
        (
            parameters("node", &["localhost"], NOW),
            &theirs,
            "no certificate in ssl.truststore",
        ),
    ] {
        write(&node, &parameters, Some(issuer));
        assert_error_contains(&Err(gate.guard.reload().remove(0).to_string()), fault);
        assert_eq!(meet(&gate, &peer, "localhost"), (Ok(()), Ok(())));
    }
    ours.issue("node", &["localhost"], NOW);
    assert_eq!(gate.guard.reload(), []);
}

#[test]
fn openssl_files_load_or_the_error_gives_a_conversion_command() {
    let read = |name: &str, password: &str| {
        let path = format!(
            "{}/tests/security/openssl/{name}.pem",
            env!("CARGO_MANIFEST_DIR")
        );
        let values = format!(
            "security.protocol=SSL\n{}ssl.key.password={password}",
            stores(&path, &path)
        );
        client(&values).map(drop).map_err(|error| error.to_string())
    };
    for name in ["des3", "pbe-sha1-3des"] {
        assert_eq!(read(name, "secret"), Ok(()), "{name}");
        assert_error_contains(&read(name, "wrong"), "Check ssl.key.password");
    }
    assert_error_contains(&read("pbe-sha1-2des", "secret"), "openssl pkcs8 -topk8");
    assert_error_contains(&read("version-1", ""), "openssl x509 -req -extfile");
    assert_error_contains(&read("trusted", ""), "openssl x509 -in");

    let ours = Certificates::new("ours");
    let key = KeyPair::generate().unwrap();
    let certificate = parameters("node", &[], NOW).self_signed(&key).unwrap();
    for (der, command) in [
        (&certificate.der()[..], "x509"),
        (&key.serialize_der(), "pkey"),
    ] {
        let path = ours.path("file.der");
        fs::write(&path, der).unwrap();
        assert_error_contains(
            &open(&ours, &stores(&path, &path)).map(drop),
            &format!("openssl {command} -inform DER"),
        );
    }
    let path = ours.path("file.p12");
    fs::write(
        &path,
        [&[0x30, 0x82, 1, 3, 2, 1, 3, 0x30][..], &[0; 255]].concat(),
    )
    .unwrap();
    assert_error_contains(
        &open(&ours, &stores(&path, &path)).map(drop),
        "openssl pkcs12 -in",
    );
}

#[test]
fn acls_match_a_certificate_subject_in_current_and_legacy_format() {
    let user = principal::Principal {
        name: "User:CN=a_b".to_owned(),
        legacy_name: Some("User:2.5.4.3=#1403615f62".to_owned()),
    };
    let text = "allow ALL topic * 2.5.4.3=#1403615f62\ndeny WRITE topic * CN=a_b";
    let rules = Rules {
        rules: parse_rules(text).unwrap(),
        ..Rules::default()
    };
    let may = |operation| {
        rules
            .principal_permissions(&user, HERE)
            .has(Resource::Topic, operation)
    };
    assert!(may(Operation::Read) && !may(Operation::Write));
}

#[test]
fn name_allowlists_reject_unlisted_certificates_from_a_trusted_ca() {
    let ours = Certificates::new("ours");
    let now = (2020, 2999);
    let stores = |name, hosts| {
        let own = ours.issue(name, hosts, now);
        let ca = ours.path("ca.pem");
        format!("ssl.keystore.location={own}\nssl.truststore.location={ca}\n")
    };
    let node = stores("node", &["localhost"]) + "ssl.client.auth=required\n";
    let gate = |more| {
        open_gate(settings(
            ours.dir.path(),
            Protocol::Ssl,
            &format!("{node}{more}"),
        ))
    };
    let [ann, bob] = [stores("ann", &["ann.example"]), stores("bob", &[])]
        .map(|values| client(&format!("security.protocol=SSL\n{values}")).unwrap());
    for (rule, refusal) in [
        (
            "quorate.ssl.allowed.common.names=node, ann",
            "\"bob\" is not allowed",
        ),
        (
            "quorate.ssl.allowed.host.names=localhost,ann.example",
            "no allowed host",
        ),
    ] {
        let gate = gate(rule).unwrap();
        assert_eq!(meet(&gate, &ann, "localhost"), (Ok(()), Ok(())));
        assert_error_contains(&meet(&gate, &bob, "localhost").0, refusal);
    }
    let no_list = format!("quorate.ssl.crl.location={}", ours.path("ca.pem"));
    for (wrong, cause) in [
        (&*no_list, "no complete revocation list"),
        (
            "quorate.ssl.cipher.suites=TLS_RSA_WITH_RC4_128_SHA",
            "is not allowed",
        ),
        (
            "quorate.ssl.allowed.common.names=ann\nssl.client.auth=requested",
            "do not restrict",
        ),
    ] {
        assert_error_contains(
            &gate(wrong).map(drop).map_err(|error| error.to_string()),
            cause,
        );
    }
}
