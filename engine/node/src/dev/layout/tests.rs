//! Tests the creation of a quorum's directory, and its changes between two runs.

use super::*;

fn options(dir: &Path) -> DevOptions {
    DevOptions {
        voters: None,
        dir: dir.to_owned(),
        base_port: None,
        json: false,
        logging: crate::dev::VoterLogging::default(),
        now_s: 0,
    }
}

fn addresses(layout: &QuorumLayout) -> Vec<(String, String)> {
    let addresses = |voter: &VoterSpec| {
        let client = voter.client_address().unwrap();
        (client.to_string(), voter.peer_address().to_string())
    };
    layout.voters.iter().map(addresses).collect()
}

/// Creates a quorum without the file system check, which the tests' temporary directory might
/// fail.
fn create_quorum(dir: &Path, base_port: u16, count: u8) -> QuorumLayout {
    create_cluster(dir, base_port, count, 0, false, &[]).unwrap();
    QuorumLayout::load_existing(&options(dir)).unwrap()
}

#[test]
fn voters_get_the_documented_ports_and_the_same_cluster_id() {
    let dir = tempfile::tempdir().unwrap();
    let layout = create_quorum(dir.path(), 9092, 3);
    let expected = [
        ("127.0.0.1:9092", "127.0.0.1:9192"),
        ("127.0.0.1:9093", "127.0.0.1:9193"),
        ("127.0.0.1:9094", "127.0.0.1:9194"),
    ];
    let expected = expected.map(|(client, peer)| (client.to_owned(), peer.to_owned()));
    assert_eq!(addresses(&layout), expected);
    for voter in &layout.voters {
        let meta = format::check_formatted(&voter.config).unwrap();
        assert_eq!(meta.cluster_id, layout.cluster_id);
        assert_eq!(meta.node_id, voter.id);
        assert_eq!(voter.config.bootstrap_servers.len(), 3);
        assert!(voter.config.voters.is_empty(), "they can change");
    }
}

#[test]
fn existing_quorum_refuses_a_different_voter_count() {
    let dir = tempfile::tempdir().unwrap();
    create_quorum(dir.path(), 9092, 3);
    let asked = |voters| {
        QuorumLayout::load_existing(&DevOptions {
            voters: Some(voters),
            ..options(dir.path())
        })
    };
    assert_eq!(asked(3).unwrap().voters.len(), 3);
    let fault = asked(5).unwrap_err().to_string();
    assert!(
        fault.contains("has 3 voters") && fault.contains("--voters is 5"),
        "{fault}"
    );
}

#[test]
fn new_base_port_or_directory_regenerates_all_config_files() {
    let dir = tempfile::tempdir().unwrap();
    let old = dir.path().join("old");
    fs::create_dir(&old).unwrap();
    let cluster_id = create_quorum(&old, 9092, 2).cluster_id;
    let place = dir.path().join("new\\place");
    fs::rename(&old, &place).unwrap();
    let moved = DevOptions {
        base_port: Some(20_000),
        ..options(&place)
    };
    let layout = QuorumLayout::load_existing(&moved).unwrap();
    assert_eq!(layout.cluster_id, cluster_id);
    let ports = addresses(&layout);
    assert_eq!(ports[1].0, "127.0.0.1:20001");
    assert_eq!(ports[1].1, "127.0.0.1:20101");
    let config = &layout.voters[1].config;
    assert_eq!(
        config.log_dir,
        absolute_path(&place).unwrap().join("voter-2")
    );
}

#[test]
fn old_config_files_gain_the_newer_listeners_unless_edited() {
    let dir = tempfile::tempdir().unwrap();
    create_quorum(dir.path(), 9092, 2);
    let without = |id: NodeId, keys: &[&str]| {
        let path = properties_path(dir.path(), id);
        let text = fs::read_to_string(&path).unwrap();
        let is_kept = |line: &&str| !keys.iter().any(|key| line.starts_with(key));
        let lines = text.lines().filter(is_kept);
        fs::write(
            &path,
            lines.map(|line| format!("{line}\n")).collect::<String>(),
        )
        .unwrap();
    };
    without(1, &["admin.", "http."]);
    without(2, &["http."]);
    let layout = QuorumLayout::load_existing(&options(dir.path())).unwrap();
    let pages: Vec<_> = layout
        .voters
        .iter()
        .map(VoterSpec::status_page_url)
        .collect();
    let expected = ["http://127.0.0.1:9242/", "http://127.0.0.1:9243/"];
    assert_eq!(pages, expected.map(|page| Some(page.to_owned())));
    assert!(layout.voters.iter().all(|voter| voter.http_url().is_some()));
}

#[test]
fn edited_config_file_is_used_and_never_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    create_quorum(dir.path(), 9092, 2);
    let path = properties_path(dir.path(), 2);
    let text = fs::read_to_string(&path).unwrap() + "quorate.cores=fused\n";
    fs::write(&path, &text).unwrap();
    let layout = QuorumLayout::load_existing(&options(dir.path())).unwrap();
    assert_eq!(layout.voters[1].config.cores, quorate_config::Cores::Fused);
    let elsewhere = DevOptions {
        base_port: Some(20_000),
        ..options(dir.path())
    };
    let fault = QuorumLayout::load_existing(&elsewhere)
        .unwrap_err()
        .to_string();
    assert!(
        fault.contains("was edited") && fault.contains("--base-port"),
        "{fault}"
    );
    assert_eq!(fs::read_to_string(&path).unwrap(), text);
}

#[test]
fn voter_that_lost_its_data_is_not_reformatted() {
    for lost in ["voter-1", "voter-2", "voter-2/__cluster_metadata-0"] {
        let dir = tempfile::tempdir().unwrap();
        create_quorum(dir.path(), 9092, 3);
        fs::remove_dir_all(dir.path().join(lost)).unwrap();
        let fault = QuorumLayout::load_or_create(&options(dir.path()), false, &[]).unwrap_err();
        assert!(
            matches!(fault, DevError::Incomplete { .. }),
            "{lost}: {fault}"
        );
        assert!(!dir.path().join(lost).exists());
    }
}

#[test]
fn running_a_single_voter_requires_an_existing_dev_quorum() {
    let dir = tempfile::tempdir().unwrap();
    for dir in [dir.path().to_owned(), dir.path().join("none")] {
        let fault = crate::dev::only(&options(&dir), 1).unwrap_err();
        assert!(matches!(fault, DevError::NothingThere { .. }), "{fault}");
    }
    create_quorum(dir.path(), 9092, 3);
    assert_eq!(
        crate::dev::only(&options(dir.path()), 3).unwrap().node_id,
        3
    );
    let fault = crate::dev::only(&options(dir.path()), 4).unwrap_err();
    assert!(matches!(fault, DevError::NoSuchVoter { voters: 3, .. }));
}

#[test]
fn settings_survive_a_port_change_and_apply_to_an_added_voter() {
    let dir = tempfile::tempdir().unwrap();
    let cluster_id = create_quorum(dir.path(), 9092, 2).cluster_id;
    let set = |key: &str, value: &str| {
        QuorumLayout::load_or_create(&options(dir.path()), false, &[(key.into(), value.into())])
    };
    set("quorate.cores", "fused").unwrap();
    set("quorum.topic.name", "first").unwrap();
    set("quorum.topic.name", "second").unwrap();
    for (key, value) in [
        ("quorum.topic.name", "a\nb"),
        ("node.id", "7"),
        ("log.max.byte", "1"),
    ] {
        let error = set(key, value).unwrap_err().to_string();
        assert!(error.contains(key), "{error}");
    }
    let elsewhere = DevOptions {
        base_port: Some(20_000),
        ..options(dir.path())
    };
    let layout = QuorumLayout::load_existing(&elsewhere).unwrap();
    assert_eq!(layout.cluster_id, cluster_id);
    for voter in layout
        .voters
        .iter()
        .chain([&layout.create_additional_node(0).unwrap()])
    {
        assert_eq!(voter.config.topic_name, "second");
        assert_eq!(voter.config.cores, quorate_config::Cores::Fused);
    }
}

#[test]
fn topic_edited_in_config_files_applies_once_all_voters_agree() {
    let dir = tempfile::tempdir().unwrap();
    create_quorum(dir.path(), 9092, 2);
    let edit = |id| {
        let text = read_properties(dir.path(), id).unwrap() + "quorum.topic.name=orders\n";
        write_properties(dir.path(), id, &text).unwrap();
        QuorumLayout::load_or_create(&options(dir.path()), false, &[])
    };
    let error = edit(1).unwrap_err().to_string();
    assert!(error.contains("the same quorum.topic.name"), "{error}");
    assert!(edit(2).unwrap().voters[0].dir.join("orders-0").exists());
}
