//! Tests of `--config-file`, which reads etcd's YAML configuration format.

use crate::common::members::Members;
use crate::common::{PROGRAM, assert_has};
use quorate_etcd::start::flags::Flags;
use std::fs;

fn read(text: impl AsRef<[u8]>, words: &str) -> Result<Flags, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, text).unwrap();
    let mut words = Vec::from_iter(words.split_whitespace().map(String::from));
    words.push(format!("--config-file={}", file.path().display()));
    Flags::from_args_and_env(&words, std::iter::empty())
}

#[test]
fn yaml_values_parse_as_they_do_in_etcd() {
    for text in [
        "name: a",
        "NAME: 'a'",
        "name:\nname: a",
        "name: a\nName: 'a'",
        "\u{feff}---\r\nname: a # note\r\n...\r\n",
        "name: a\n---\n# nothing\n---\n",
        "name: a # no\u{a0}break\nx: 'no\u{a0}break'",
        "{\n\t\"name\": \"a\",\n\t\"log-outputs\": [\n\t\t\"stderr\"\n\t]\n}\n",
        "x: &x a\nname: *x",
        "x: &x {name: b}\n<<: *x\nname: a",
        "x: &x {name: a}\ndata-dir: b\n<<: *x",
        "x: &x {name: a}\nz: &z {name: b}\n<<: [*x, *z]",
        "name: !!str a\nmine: {deep: [{er: 1}]}",
        "name:\ta",
        "name: 'a'# note",
        "x:\n  y: [\n  1,\n  '\u{e4}', {z: [1,\n2]}\n]\nname: a",
        "x:\n  y: 'it''s\nb'\nz: \"\\\"\nb\"\nname: \"\\\na\"",
        "name: >-\n  a\n",
        "name: a\nlog-outputs: [\n  stderr,\n  stdout\n]\n",
        "name: a\ncors: ''\nproxy: off\nauto-tls: No\ncipher-suites: []\nwal-dir: NULL",
        "name: a\ndiscovery-config: {token: '', client: {endpoints: [], dial-timeout: 2000}}",
        "name: a\npeer-transport-security: {peer-client-cert-auth: no, ca-file: , other: ''}",
    ] {
        let flags = read(text, "").unwrap_or_else(|error| panic!("{text}: {error}"));
        assert_eq!(flags.get_str("name"), "a", "{text}");
    }
    let wide = "\u{feff}name: a".encode_utf16().flat_map(u16::to_le_bytes);
    assert_eq!(read(Vec::from_iter(wide), "").unwrap().get_str("name"), "a");
    assert_eq!(read("# nothing", "--name a").unwrap().get_str("name"), "a");
    for number in ["8.589934592e+09", "8_589_934_592", "0x200000000"] {
        let flags = read(format!("quota-backend-bytes: {number}"), "").unwrap();
        assert_eq!(flags.get("quota-backend-bytes"), Ok(Some(8_i64 << 30)));
    }
}

#[test]
fn file_that_would_lose_a_setting_is_refused_with_the_line() {
    let demand = "client-transport-security:\n  client-cert-auth: true\n";
    let again = "line 3: client-transport-security is set again, which would drop its value of \
                 line 1";
    for (rest, cause) in [
        ("client-transport-security:\n  cert-file: a\n", again),
        ("client-transport-security:\n", again),
        ("<<: {client-transport-security: {cert-file: a}}", again),
        (
            "  client-cert-auth: false",
            "line 3: client-cert-auth is set again",
        ),
        (
            "  Client-Cert-Auth: false",
            "line 3: Client-Cert-Auth is set again",
        ),
        ("---\nname: a", "line 3: a second document"),
        ("---\n---\nname: a", "line 4: a second document"),
        ("...\nname: a", "a second document"),
        ("---\n[", "line"),
        ("name:\u{a0}a", "line 3: the line has a no-break space"),
        (
            "\u{a0}\u{a0}\u{a0}\u{a0}trusted-ca-file: a",
            "line 3: the line has a no-break space",
        ),
    ] {
        assert_has(&read([demand, rest].concat(), "").err().expect(rest), cause);
    }
}

#[test]
fn invalid_byte_is_harmless_in_a_comment_and_refused_in_a_value() {
    let flags = read(b"# f\xfcr\nname: a # f\xfcr", "").unwrap();
    assert_eq!(flags.get_str("name"), "a");
    let values: [&[u8]; 3] = [b"f\xfcr", b"'a # f\xfcr'", b"[a, f\xfcr]"];
    for value in values {
        let error = read([b"# one\r\nname: ", value].concat(), "")
            .err()
            .unwrap();
        assert_has(
            &error,
            "line 2: the line has a byte that is not valid UTF-8",
        );
    }
}

#[test]
fn utf16_without_a_byte_order_mark_is_refused_with_that_cause() {
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let bytes = Vec::from_iter("# one\nname: a".encode_utf16().flat_map(to_bytes));
        assert_has(&read(bytes, "").err().unwrap(), "UTF-16 without");
    }
}

#[test]
fn client_and_peer_tls_sections_set_their_respective_flags() {
    let text = "client-transport-security: &both\n  Client-Cert-Auth: on\n  allowed-cn: [a, b]\n\
                peer-transport-security:\n  <<: *both\n  allowed-hostname: c\n  \
                client-cert-file: d\nClientTLSInfo: {CRLFile: e}";
    let flags = read(text, "").unwrap();
    assert_eq!(flags.get_bool("peer-client-cert-auth"), Ok(Some(true)));
    for (name, value) in [
        ("client-cert-allowed-cn", "a,b"),
        ("peer-cert-allowed-cn", "a,b"),
        ("peer-cert-allowed-hostname", "c"),
        ("peer-client-cert-file", "d"),
        ("client-crl-file", "e"),
    ] {
        assert_eq!(flags.get_str(name), value);
    }
}

#[test]
fn unsafe_malformed_or_endlessly_expanding_config_file_is_refused() {
    let level = |n: u8| format!("a{n}: &a{n} [{}]\n", format!("*a{},", n - 1).repeat(9));
    let bomb = format!("a0: &a0 x\n{}", String::from_iter((1..40).map(level)));
    for (text, cause) in [
        ("trusted-ca-flie: x", "--trusted-ca-file"),
        (
            "client_transport_security: {a: b}",
            "client-transport-security",
        ),
        (
            "client-transport-security: {ca: x}",
            "security.ca is unknown",
        ),
        ("peer-transport-security: x", "needs lines"),
        ("peer-transport-security: {allowed-cn: ['']}", "empty name"),
        ("peer-transport-security: {allowed-cn: ['a,b']}", "comma"),
        ("trusted-ca-file: {path: x}", "not a section"),
        (
            "discovery-config: {client: {endpoints: [a]}}",
            "not supported",
        ),
        ("- name", "name: value"),
        ("name: a\nb: [", "line"),
        ("a:\n  b: [\nc: d", "line"),
        ("a:\n  b: 'c\nd", "line"),
        ("a: &a [*a]", "contains itself"),
        (&"- ".repeat(100_000), "too deeply"),
        (&bomb, "expand too far"),
    ] {
        assert_has(&read(text, "").err().expect(text), cause);
    }
}

#[test]
fn non_empty_config_file_values_override_flags_and_environment_variables() {
    let mut members = Members::new(1, "");
    let file = format!(
        "name: file\ndata-dir: ''\nlisten-client-urls: {}\nenable-grpc-gateway: yes\n\
         watch-progress-notify-interval: 5000000000\nown-notes: {{a: b}}\n",
        members.url(0)
    );
    fs::write(members.path("etcd.yml"), file).unwrap();
    let words = "--config-file etcd.yml --name flag --data-dir kept --enable-grpc-gateway=1 \
                 --listen-peer-urls http://127.0.0.1:0";
    let mut command = members.command(PROGRAM, words);
    command.env("ETCD_LISTEN_CLIENT_URLS", members.url(1));
    members.spawn(0, &mut command);
    (members.session(0)).run("members {} => {members: [{name: file}]}");
    assert!(fs::exists(members.path("kept")).unwrap());
    let warning = "overrides these flags or variables: --listen-client-urls, --name\n";
    for line_end in [warning, "no effect here: own-notes\n"] {
        members.wait_for(line_end, || members.log(0).find(line_end));
    }
}
