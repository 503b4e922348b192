//! Tests with the files and arguments that operators really use. Each either works, or produces a
//! message with the line and the cause.

use crate::common::{
    QUORATE, TestResult, WAIT_TIMEOUT, assert_refused, fixed_voter, format, read_all, run,
    scratch_dir, voter,
};
use quorate_security::Users;
use std::fs;
use std::process::Command;

/// The keys of Kafka's controller.properties that Quorate does not have.
const KAFKA_KEYS: [&str; 15] = [
    "log.retention.check.interval.ms",
    "log.retention.hours",
    "log.segment.bytes",
    "num.io.threads",
    "num.network.threads",
    "num.partitions",
    "num.recovery.threads.per.data.dir",
    "offsets.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "socket.receive.buffer.bytes",
    "socket.request.max.bytes",
    "socket.send.buffer.bytes",
    "transaction.state.log.min.isr",
    "transaction.state.log.replication.factor",
];

#[test]
fn kafka_controller_config_works_after_fixing_the_problems_in_the_first_error() -> TestResult {
    let mut voter = fixed_voter().configure()?;
    let peer = voter.peer_address(1);
    let client = voter.address(1);
    let own = format!(
        "process.roles=controller\nnode.id=1\ncontroller.quorum.bootstrap.servers={peer}\n\
         controller.listener.names=CONTROLLER\nlog.dirs={}\nadmin.listener=none\n\
         listeners=CONTROLLER://{peer}",
        voter.data_dir(1).display()
    );
    let text = KAFKA_KEYS.map(|key| format!("{key}=1\n")).concat() + &own;
    fs::write(voter.config(1), &text)?;
    let refused = format(voter.config(1), &[]);
    assert_refused(
        &refused,
        &["Remove the keys", "add a listener", "--standalone"],
    );
    assert!(!refused.stderr.contains("log.max.bytes"), "{refused:?}");

    let lines = text.lines().zip(1..);
    let kept = lines.filter(|(_, number)| !refused.stderr.contains(&format!("(line {number})")));
    let kept: Vec<_> = kept.map(|(line, _)| line).collect();
    fs::write(
        voter.config(1),
        format!("{},CLIENT://{client}", kept.join("\n")),
    )?;
    format(voter.config(1), &["--standalone"]).expect_success();
    voter.start_all()?;
    Ok(voter.append("one\n")?)
}

#[test]
fn tilde_expands_to_the_home_directory_and_a_relative_path_gets_a_warning() -> TestResult {
    let dir = scratch_dir();
    let mut voter = fixed_voter().configure()?;
    // Release 0.2.0 created directories that were literally named `~`.
    fs::create_dir_all(dir.path().join("~/old"))?;
    // Names like these are refused unless the directory exists.
    for name in ["\"data\"", "$HOME/data"] {
        fs::create_dir_all(dir.path().join(name))?;
    }
    for (value, place, warning) in [
        ("~/new", "home/new", None),
        ("~/old", "~/old", Some("working directory")),
        ("data", "data", Some("working directory")),
        ("\"data\"", "\"data\"", Some("Quotes")),
        ("$HOME/data", "$HOME/data", Some("Variables")),
    ] {
        voter.set(1, &format!("log.dirs={value}"))?;
        let mut command = Command::new(QUORATE);
        command
            .args(["format", "--flush-method=parallel", "--config"])
            .arg(voter.config(1));
        command
            .current_dir(&dir)
            .env("HOME", dir.path().join("home"));
        let said = run(command, "", WAIT_TIMEOUT).stderr;
        assert!(
            dir.path().join(place).join("meta.properties").exists(),
            "{value}: {said}"
        );
        assert_eq!(said.contains(": log.dirs = "), warning.is_some(), "{said}");
        assert!(said.contains(warning.unwrap_or_default()), "{said}");
    }
    Ok(())
}

#[test]
fn cluster_id_may_begin_with_a_dash_but_must_not_be_a_flag() -> TestResult {
    for id in ["-sf8pubbSH2hrykbyaOraA", "--f8pubbSH2hrykbyaOraA"] {
        let voter = fixed_voter().configure()?;
        for option in ["--ignore-formatted", "-g"] {
            assert_refused(
                &format(voter.config(1), &["--cluster-id", option]),
                &["id is missing"],
            );
        }
        let said = format(voter.config(1), &["--cluster-id", id]).expect_success();
        assert!(said.contains(&format!("of cluster {id},")), "{said}");
    }
    Ok(())
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

#[test]
fn append_reads_windows_text_and_stores_other_bytes_only_with_raw() -> TestResult {
    let voter = voter().start()?;
    let dir = scratch_dir();
    let append = |words: &[&str], input: &[u8]| {
        let path = dir.path().join("input");
        fs::write(&path, input).expect("an input file");
        let mut command = voter.client(words);
        command.stdin(fs::File::open(path).expect("an input file"));
        command.output().expect("a process")
    };
    for (input, line) in [
        (utf16("\u{feff}one\r\ntwo\r\n"), 1),
        (utf16("\u{feff}\none\n"), 1),
        (utf16("one\ntwo\n"), 1),
        (b"one\rtwo\r".to_vec(), 1),
        (b"one\nf\xfcr\n".to_vec(), 2),
    ] {
        for words in [&["append"][..], &["append", "--atomic"]] {
            let refused = append(words, &input);
            let said = String::from_utf8(refused.stderr)?;
            assert_eq!(refused.status.code(), Some(1), "{said}");
            assert!(
                said.contains(&format!("line {line} is not")) && said.contains("--raw"),
                "{said}"
            );
        }
    }
    assert!(
        append(&["append"], "\u{feff}für\r\n\r\nb".as_bytes())
            .status
            .success()
    );
    assert!(
        append(&["append", "--raw"], b"\xff\xfe\0\r\n")
            .status
            .success()
    );
    let values: Vec<_> = read_all(&voter.bootstrap())
        .into_iter()
        .filter_map(|one| one.value)
        .collect();
    assert_eq!(values, ["für".as_bytes(), b"", b"b", b"\xff\xfe\0\r"]);
    Ok(())
}

#[test]
fn password_file_is_decoded_or_refused_but_never_misread() -> TestResult {
    let dir = scratch_dir();
    let users = dir.path().join("users.txt");
    let add_user = |password: &[u8]| {
        let path = dir.path().join("password");
        fs::write(&path, password).expect("a password file");
        let mut command = Command::new(QUORATE);
        command.args(["user", "add", "ann", "--file"]).arg(&users);
        command.stdin(fs::File::open(path).expect("a password file"));
        command.output().expect("a process")
    };
    let marked = "\u{feff}sésame\r\n";
    for saved in [
        "sésame".into(),
        marked.into(),
        utf16(marked),
        utf16("\u{feff}sésame\n"),
    ] {
        assert!(add_user(&saved).status.success());
        assert!(Users::parse(&fs::read_to_string(&users)?)?.fits("ann", "sésame"));
        fs::remove_file(&users)?;
    }
    for (saved, cause) in [
        (b"s\xe9same\n".to_vec(), "not valid UTF-8"),
        (b"sesame \r\n".to_vec(), "ends with a space"),
        (utf16("sesame\n"), "UTF-16 without a byte-order mark"),
    ] {
        let said = String::from_utf8(add_user(&saved).stderr)?;
        assert!(said.contains(cause) && !said.contains("same"), "{said}");
        assert!(!users.exists());
    }
    Ok(())
}
