//! Tests of formatting and its error cases, on real directories.

use super::*;
use std::collections::BTreeMap;

const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

fn format(config: &ServerConfig, request: FormatRequest<'_>) -> Result<Formatted, FormatError> {
    format_directory(config, request, &FirstVoters::Configured, None)
}

fn config(dir: &Path, node_id: NodeId) -> ServerConfig {
    let text = format!(
        "node.id={node_id}\nprocess.roles=controller\nlisteners=C://h:1\n\
         controller.listener.names=C\ncontroller.quorum.voters={node_id}@h:1\nlog.dirs={}\n",
        dir.display()
    );
    ServerConfig::from_text(Path::new("server.properties"), &text, "").unwrap()
}

fn request(cluster_id: Option<&str>) -> FormatRequest<'_> {
    FormatRequest {
        cluster_id,
        ignore_formatted: false,
        now_s: 0,
    }
}

fn ignoring(cluster_id: Option<&str>) -> FormatRequest<'_> {
    FormatRequest {
        ignore_formatted: true,
        ..request(cluster_id)
    }
}

fn new(result: Result<Formatted, FormatError>) -> Meta {
    match result.unwrap() {
        Formatted::New(meta) => meta,
        Formatted::Already(meta) => panic!("was formatted: {meta:?}"),
    }
}

/// Returns the contents of all files under `dir`, keyed by path.
fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path));
        } else {
            found.insert(path.clone(), fs::read(&path).unwrap());
        }
    }
    found
}

fn assert_refused<T: std::fmt::Debug>(result: Result<T, FormatError>, parts: &[&str]) {
    let message = result.unwrap_err().to_string();
    assert!(!message.contains('\n'), "{message}");
    for part in parts {
        assert!(message.contains(part), "{part}: {message}");
    }
}

#[test]
fn a_formatted_directory_passes_the_startup_check() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(&dir.path().join("a/b"), 1);
    let meta = new(format(&config, request(Some(CLUSTER))));
    assert_eq!(meta.cluster_id, CLUSTER);
    assert_eq!(check_formatted(&config).unwrap(), meta);
    let topic = fs::read(config.topic_dir().join(PARTITION_METADATA_FILE)).unwrap();
    assert_eq!(topic, b"version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAAAQ");
}

#[test]
fn formatting_generates_a_random_cluster_id_if_none_is_given() {
    let dir = tempfile::tempdir().unwrap();
    let first = new(format(&config(&dir.path().join("1"), 1), request(None)));
    let second = new(format(&config(&dir.path().join("2"), 2), request(None)));
    assert!(uuid::decode(&first.cluster_id).is_some());
    assert_ne!(first.cluster_id, second.cluster_id);
    assert_ne!(first.directory_id, second.directory_id);
}

#[test]
fn formatting_leaves_a_formatted_directory_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    let meta = new(format(&config, request(Some(CLUSTER))));
    let before = files(dir.path());
    assert_refused(
        format(&config, request(Some(CLUSTER))),
        &["already formatted", CLUSTER, "--ignore-formatted"],
    );
    for cluster_id in [Some(CLUSTER), None] {
        let again = format(&config, ignoring(cluster_id)).unwrap();
        assert_eq!(again, Formatted::Already(meta.clone()));
    }
    assert_eq!(files(dir.path()), before);
}

#[test]
fn node_or_cluster_id_mismatch_error_shows_expected_and_actual_id() {
    let dir = tempfile::tempdir().unwrap();
    let own = config(dir.path(), 1);
    let other = config(dir.path(), 2);
    new(format(&own, request(Some(CLUSTER))));
    let before = files(dir.path());
    let path = meta_path(&own).display().to_string();
    let nodes = ["node.id=1", "node.id=2", "server.properties", &path];
    assert_refused(format(&other, ignoring(None)), &nodes);
    assert_refused(check_formatted(&other), &nodes);
    let clusters = [CLUSTER, "OTHER", &path];
    assert_refused(format(&own, ignoring(Some("OTHER"))), &clusters);
    assert_eq!(files(dir.path()), before);
}

#[test]
fn startup_refuses_an_unformatted_directory() {
    let dir = tempfile::tempdir().unwrap();
    let says = ["not formatted", "quorate format --config server.properties"];
    assert_refused(check_formatted(&config(dir.path(), 1)), &says);
    assert_refused(check_formatted(&config(&dir.path().join("no"), 1)), &says);
    assert!(files(dir.path()).is_empty());
}

#[test]
fn startup_refuses_meta_properties_without_a_log() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    new(format(&config, request(None)));
    fs::remove_dir_all(config.topic_dir()).unwrap();
    assert_refused(check_formatted(&config), &["its log is missing"]);
    fs::create_dir(config.topic_dir()).unwrap();
    assert_refused(check_formatted(&config), &["its log is missing"]);
}

#[test]
fn formatting_refuses_a_log_without_meta_properties() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    new(format(&config, request(None)));
    fs::remove_file(meta_path(&config)).unwrap();
    fs::write(config.topic_dir().join("00000000000000000000.log"), "x").unwrap();
    assert_refused(format(&config, request(None)), &["contains a log"]);
}

#[test]
fn an_interrupted_formatting_can_be_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    new(format(&config, request(None)));
    fs::remove_file(meta_path(&config)).unwrap();
    fs::write(config.topic_dir().join("partition.metadata.tmp"), "").unwrap();
    new(format(&config, request(None)));
    check_formatted(&config).unwrap();
}

#[test]
fn leftovers_of_a_failed_restore_do_not_enter_a_new_log() {
    let snapshot = "00000001000000000020-0000100001.checkpoint";
    for name in [snapshot, "quorate-history", BOOTSTRAP_SNAPSHOT_FILE] {
        let dir = tempfile::tempdir().unwrap();
        let config = config(dir.path(), 1);
        fs::create_dir(config.topic_dir()).unwrap();
        fs::write(config.topic_dir().join(name), "").unwrap();
        assert_refused(format(&config, request(None)), &["a format that failed"]);
    }
}

#[test]
fn startup_refuses_a_log_with_another_topic_id() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path(), 1);
    new(format(&config, request(None)));
    config.topic_id[15] = 2;
    let ids = ["AAAAAAAAAAAAAAAAAAAAAQ", "AAAAAAAAAAAAAAAAAAAAAg"];
    assert_refused(check_formatted(&config), &ids);
    fs::write(
        config.topic_dir().join(PARTITION_METADATA_FILE),
        "version: 1",
    )
    .unwrap();
    assert_refused(check_formatted(&config), &["partition.metadata is damaged"]);
}

#[test]
fn empty_overlong_or_malformed_cluster_ids_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    for given in ["", "a b", "a\nb", "ä", &"x".repeat(256)] {
        assert_refused(
            format(&config, request(Some(given))),
            &["is not a valid cluster id"],
        );
    }
    assert!(files(dir.path()).is_empty());
}

/// The bootstrap snapshot written by `kafka-storage format --standalone`.
const STANDALONE: &[u8] =
    include_bytes!("../../../../storage/format/testdata/bootstrap-standalone-0-0.checkpoint");

#[test]
fn directory_formatted_by_kafka_is_accepted() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 7);
    let meta = new(format(&config, request(Some(CLUSTER))));
    fs::remove_file(config.topic_dir().join(PARTITION_METADATA_FILE)).unwrap();
    assert_refused(check_formatted(&config), &["its log is missing"]);
    // With static voters, the snapshot does not list them.
    let snapshot = config.topic_dir().join(BOOTSTRAP_SNAPSHOT_FILE);
    fs::write(&snapshot, b"").unwrap();
    assert_eq!(check_formatted(&config).unwrap(), meta);
    fs::write(&snapshot, STANDALONE).unwrap();
    assert_eq!(check_formatted(&config).unwrap(), meta);
    // If other files are present, the snapshot does not indicate a new directory.
    fs::write(&snapshot, b"").unwrap();
    fs::write(config.topic_dir().join("quorum-state"), b"").unwrap();
    assert_refused(check_formatted(&config), &["its log is missing"]);
}

fn joining(dir: &Path, node_id: NodeId, servers: &str) -> ServerConfig {
    let text = format!(
        "node.id={node_id}\nprocess.roles=controller\nlisteners=C://h:{node_id}\n\
         controller.listener.names=C\ncontroller.quorum.bootstrap.servers={servers}\n\
         log.dirs={}\n",
        dir.display()
    );
    ServerConfig::from_text(Path::new("server.properties"), &text, "").unwrap()
}

/// Returns the ID and address of each voter in the bootstrap snapshot.
fn first_voters(config: &ServerConfig) -> Vec<(NodeId, String)> {
    let snapshot = fs::read(config.topic_dir().join(BOOTSTRAP_SNAPSHOT_FILE)).unwrap();
    let mut found = Vec::new();
    for batch in quorate_format::batches(&snapshot) {
        let (_, range) = batch.unwrap();
        let set = quorate_storage::voters_in(&snapshot[range]);
        found.extend(set.into_iter().flat_map(|set| set.voters.voters));
    }
    let shown = |voter: &LoggedVoter| (voter.key.id, voter.listeners[0].endpoint.to_string());
    found.iter().map(shown).collect()
}

#[test]
fn formatting_stores_the_initial_voters_in_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let alone = joining(&dir.path().join("alone"), 1, "h:1");
    assert_refused(
        format(&alone, request(None)),
        &["lists only this node", "--standalone"],
    );
    let meta = format_directory(&alone, request(None), &FirstVoters::OnlyThis, None);
    assert_eq!(check_formatted(&alone).unwrap(), new(meta));
    assert_eq!(first_voters(&alone), [(1, "h:1".to_owned())]);

    let text = "1@h:1:AAAAAAAAAAAAAAAAAAAAAQ,2@h:2:AAAAAAAAAAAAAAAAAAAAAg";
    let both = FirstVoters::These(crate::parse_first_voters(text).unwrap());
    let second = joining(&dir.path().join("second"), 2, "h:1,h:2");
    let meta = new(format_directory(&second, request(None), &both, None));
    assert_eq!(meta.directory_id[15], 2);
    assert_eq!(first_voters(&second).len(), 2);
    let third = joining(&dir.path().join("third"), 3, "h:1,h:2");
    assert_refused(
        format_directory(&third, request(None), &both, None),
        &["does not list node 3"],
    );
    new(format(&third, request(None)));
    assert!(!third.topic_dir().join(BOOTSTRAP_SNAPSHOT_FILE).exists());
    assert_refused(
        format_directory(
            &config(&dir.path().join("old"), 1),
            request(None),
            &both,
            None,
        ),
        &["controller.quorum.voters", "bootstrap.servers"],
    );
}

#[test]
fn unset_cluster_id_is_adopted_from_the_quorum_only_once() {
    let dir = tempfile::tempdir().unwrap();
    let config = config(dir.path(), 1);
    let mut meta = new(format(&config, request(Some(FROM_QUORUM))));
    for id in ["first", "second"] {
        Meta::adopt_cluster(dir.path(), id, 0).unwrap();
    }
    meta.cluster_id = "first".to_owned();
    assert_eq!(check_formatted(&config).unwrap(), meta);
    let again = format(&config, ignoring(Some(FROM_QUORUM))).unwrap();
    assert_eq!(again, Formatted::Already(meta));
}
