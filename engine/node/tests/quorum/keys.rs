//! The client's key API under lost responses, failovers, compaction, restores and ACL rules.

use crate::common::keys::{
    client_of, client_with, failure_of, lose_responses, offset_of, relayed, set_policy,
    with_conditions,
};
use crate::common::{
    AuthMethod as Login, FailureDetection, Secured, TestResult, WAIT_TIMEOUT, assert_refused,
    fixed_voter, fixed_voters, quorate, read_all, run, s, scratch_dir, voter, voters, wait_for,
};
use crate::quorum::restoring::{SMALL, compact_past, log_start, restore, save, set_compact};
use crate::quorum::transfer::ensure_leader;
use quorate_client::{
    Client, ClientOptions, Condition, KeyError, ListenerKind, Offset, Write, batch,
};
use quorate_storage::{FileDisk, read_log_version};
use quorate_testbed::Voters;
use tokio::runtime::Handle;
use tokio::task::block_in_place;

fn wait_for_end(voters: &Voters, end: i64) {
    wait_for("the commits", || {
        (voters.try_leader()?.high_watermark.0 >= end).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_of_a_refused_write_stays_refused_after_255_later_writes_and_a_restart() -> TestResult
{
    let (mut voter, network) = relayed(voter().configure()?)?;
    let client = client_of(&voter).await?;
    let taken = client.put("lock", "first").await?;
    let write = |write| {
        let client = client.clone();
        tokio::spawn(async move { client.write(&[write]).await })
    };
    lose_responses(&network, 1);
    let refused = write(Write::put("lock", "second").only_if(Condition::Absent));
    wait_for_end(&voter, taken.0 + 2);
    // After these writes, evaluating any condition again would give the opposite result.
    let mut later = vec![write(
        Write::delete("lock").only_if(Condition::Offset(taken)),
    )];
    later.extend((0..254_u8).map(|key| write(Write::put([key], "").only_if(Condition::Absent))));
    wait_for_end(&voter, taken.0 + 257);
    assert!(!refused.is_finished());
    network.break_connections(1);
    voter.kill(1)?;
    voter.restart(1)?;
    network.heal();
    assert_eq!(failure_of(refused.await?), (0, Some(taken)));
    for write in later {
        assert!(write.await??.0 < taken.0 + 257);
    }
    assert_eq!(offset_of(&client, "lock").await?, None);
    assert_eq!(read_all(&voter.bootstrap()).len(), 256);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_100_conditional_writes_wins_and_failover_duplicates_no_append() -> TestResult {
    let mut voters = voters(3).start()?;
    let client = client_of(&voters).await?;
    let options = ClientOptions {
        batches_in_flight_max: 32,
        ..ClientOptions::default()
    };
    let mut producer = client_with(&voters, options).await?;
    let mut watch = client.watch("key", None).await?;
    let first = client.put("key", "first").await?;
    let leader = voters.leader()?.leader_id;
    voters
        .others(leader)
        .into_iter()
        .try_for_each(|id| voters.pause(id))?;
    let write = |number: u8| {
        let client = client.clone();
        let write = Write::put("key", [number]).only_if(Condition::Offset(first));
        tokio::spawn(async move { client.write(&[write]).await })
    };
    let writers: Vec<_> = (0..100).map(write).collect();
    let appends = tokio::spawn(async move {
        let batches: Vec<_> = (0..100).map(|number| batch([[number]])).collect();
        producer.produce_many(&batches, |_, _| {}).await
    });
    wait_for("the leader has appended the writes", || {
        let replicas = voters.describe(leader)?.current_voters;
        let own = replicas.iter().find(|one| one.replica_id == leader)?;
        (own.log_end_offset.0 > first.0 + 101).then_some(())
    });
    // The leader has these writes and has acknowledged none. With the longest log, it leads again.
    voters.kill_all(&[1, 2, 3])?;
    // Failure detection was off so that the isolated leader kept appending. The failover needs it.
    for id in 1..=3 {
        voters.set(id, "controller.quorum.fetch.timeout.ms=")?;
    }
    voters.start(leader)?;
    voters.start(voters.others(leader)[0])?;
    appends.await??;
    let mut results = Vec::new();
    for writer in writers {
        results.push(writer.await?);
    }
    let winner = client.get("key").await?.entry.expect("a value");
    assert_eq!(results.remove(winner.value[0].into())?, winner.offset);
    assert!(
        results
            .into_iter()
            .all(|result| failure_of(result) == (0, Some(winner.offset)))
    );
    assert_eq!(read_all(&voters.bootstrap()).len(), 102);
    let mut changes = Vec::new();
    while changes.len() < 2 {
        changes.extend(watch.next().await?.iter().map(|change| change.offset));
    }
    assert_eq!(changes, [first, winner.offset]);
    Ok(())
}

#[tokio::test]
async fn write_without_a_majority_has_an_unknown_outcome_and_an_unsent_write_fails() -> TestResult {
    let mut voters = fixed_voters(3)
        .failure_detection(FailureDetection::Fixed)
        .start()?;
    let options = ClientOptions {
        deadline: s(3),
        ..ClientOptions::default()
    };
    let client = client_with(&voters, options.clone()).await?;
    let leader = voters.leader()?.leader_id;
    let unused = client_with(&voters, options).await?;
    let others = voters.others(leader);
    voters.kill(others[0])?;
    assert_refused(
        &set_policy(&voters, &["conditions=on"]),
        &[&format!("conditions: {}.", others[0])],
    );
    client.put("a", "1").await?;
    voters.kill(others[1])?;
    assert!(matches!(
        client.put("a", "2").await,
        Err(KeyError::Unknown(_))
    ));
    voters.kill(leader)?;
    // The kernel may close the node's sockets after its exit. This read waits for that.
    assert!(unused.get("a").await.is_err());
    assert!(matches!(
        unused.put("a", "3").await,
        Err(KeyError::Failed(_))
    ));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_survive_compaction_and_restore_and_a_stale_watch_must_relist() -> TestResult {
    let mut voter = with_conditions(fixed_voter().setting(SMALL).start()?);
    set_compact(&voter, "0");
    let client = client_of(&voter).await?;
    let kept = client.put("app/kept", "1").await?;
    let old = client.put("app/gone", "2").await?;
    let tombstone = client.delete("app/gone").await?;
    compact_past(&voter, tombstone.0);
    let next = async |from| {
        client
            .watch("", Some(from))
            .await?
            .allow_skips()
            .next()
            .await
    };
    wait_for("the tombstone expires", || {
        let result = block_in_place(|| Handle::current().block_on(next(tombstone)));
        matches!(result, Err(KeyError::ListAgain(_))).then_some(())
    });
    next(Offset(tombstone.0 + 1)).await?;
    // Without a retention, a snapshot that finishes during the backup would make it fail.
    set_compact(&voter, "86400000");
    let backup = scratch_dir();
    let backup = backup.path().join("backup");
    save(&voter, &backup);
    let inspected = quorate(
        &["snapshot", "inspect", &backup.to_string_lossy()],
        "",
        WAIT_TIMEOUT,
    );
    assert!(inspected.expect_success().contains("conditions=on"));
    for is_restored in [false, true] {
        if is_restored {
            let lost =
                Write::put("app/late", "").only_if(Condition::End(client.get("").await?.end));
            restore(&mut voter, &backup)?;

            assert!(matches!(
                next(Offset(tombstone.0 + 1)).await,
                Err(KeyError::ListAgain(_))
            ));
            assert_eq!(failure_of(client.write(&[lost]).await).0, 0);
        } else {
            voter.stop(1)?;
            voter.restart(1)?;
        }
        assert_eq!(read_log_version(&FileDisk, &voter.log_dir(1))?, 2);
        let listing = client.list("app/").await?;
        assert_eq!(
            listing.entries,
            [client.get("app/kept").await?.entry.expect("a value")]
        );
        let late = Write::put("app/gone", "3").only_if(Condition::Offset(old));
        assert_eq!(failure_of(client.write(&[late]).await), (0, None));
        let offset = client
            .write(&[Write::put("app/kept", "4").only_if(Condition::Offset(kept))])
            .await?;
        assert_eq!(next(listing.end).await?[0].offset, offset);
    }
    Ok(())
}

#[tokio::test]
async fn key_reads_work_with_a_login_and_need_read_permission() -> TestResult {
    let secured = Secured::start(1)?;
    let way = Login::Login("SCRAM-SHA-256");
    let command =
        |arguments: &[&str]| TestResult::Ok(run(secured.client(way, arguments)?, "", WAIT_TIMEOUT));
    command(&["quorum", "policy", "--set", "conditions=on"])?.expect_success();
    let bootstrap = [("127.0.0.1".to_owned(), secured.voters.free_port(1))];
    let client = Client::builder(&bootstrap, ListenerKind::Client)
        .security(secured.security(way)?)
        .connect()
        .await?;
    let offset = client.put("secret", "1").await?;
    assert_eq!(offset_of(&client, "secret").await?, Some(offset));
    std::fs::write(
        secured.voters.data_dir(1).join("acls.txt"),
        "allow WRITE topic * User:alice\n",
    )?;
    wait_for("the new rules", || {
        (!command(&["get", "secret"]).ok()?.status.success()).then_some(())
    });
    for read in ["get", "list", "watch"] {
        assert_refused(
            &command(&[read, "secret"])?,
            &["TOPIC_AUTHORIZATION_FAILED"],
        );
    }
    assert!(client.get("secret").await.is_err());
    client
        .write(&[Write::delete("secret").only_if(Condition::Offset(offset))])
        .await?;
    Ok(())
}

#[tokio::test]
async fn client_rejects_a_different_log_at_its_bootstrap_address() -> TestResult {
    let mut voter = with_conditions(fixed_voter().cluster_id("ours").start()?);
    let options = ClientOptions {
        deadline: s(3),
        ..ClientOptions::default()
    };
    let client = client_with(&voter, options).await?;
    let mut watch = client.watch("", Some(Offset(0))).await?;
    set_policy(&voter, &["conditions=end"]).expect_success();
    assert!(matches!(watch.next().await, Err(KeyError::ListAgain(_))));
    for (cluster, words) in [("ours", "another history"), ("theirs", "cluster theirs")] {
        voter.stop(1)?;
        std::fs::remove_dir_all(voter.data_dir(1))?;
        let config = voter.config(1).display().to_string();
        let format = [
            "format",
            "--config",
            &config,
            "--cluster-id",
            cluster,
            "--flush-method",
            "dsync",
        ];
        quorate(&format, "", WAIT_TIMEOUT).expect_success();
        voter.start(1)?;
        client_of(&voter).await?.put("foreign", "").await?;
        let (put, next) = tokio::join!(client.put("own", ""), watch.next());
        for error in [
            put.expect_err("another log"),
            next.expect_err("another log"),
        ] {
            assert!(
                error.to_string().contains(words) || error.to_string().contains("not respond"),
                "{error}"
            );
        }
        assert_eq!(read_all(&voter.bootstrap()).len(), 1);
    }
    Ok(())
}

/// A backup may contain the record but has no producer state, so the client cannot safely retry.
#[tokio::test(flavor = "multi_thread")]
async fn write_that_is_under_way_during_a_restore_has_an_unknown_result() -> TestResult {
    let (mut voter, network) = relayed(fixed_voter().format()?)?;
    let options = ClientOptions {
        deadline: s(180),
        answer_timeout: s(180),
        ..ClientOptions::default()
    };
    let client = client_with(&voter, options).await?;
    let first = client.put("first", "").await?;
    let mut records = client.records(first).await?;
    records.next().await.expect("a record")?;
    let dir = scratch_dir();
    save(&voter, &dir.path().join("backup"));
    lose_responses(&network, 1);
    let write = tokio::spawn(async move { client.put("second", "").await });
    wait_for_end(&voter, first.0 + 2);
    restore(&mut voter, &dir.path().join("backup"))?;
    network.break_connections(1);
    network.heal();
    let result = write.await?;
    assert!(
        matches!(&result, Err(KeyError::Unknown(why)) if why.to_string().contains("restored")),
        "{result:?}"
    );
    assert!(matches!(
        records.next().await,
        Some(Err(KeyError::Restored(_)))
    ));
    Ok(())
}

#[tokio::test]
async fn watch_that_missed_a_retention_removal_must_list_again() -> TestResult {
    let voter = voter().setting(SMALL).start()?;
    set_compact(&voter, "86400000");
    let client = client_of(&voter).await?;
    let offset = client.put("app/aged", "1").await?;
    let mut watch = client.watch("app/", Some(offset)).await?;
    assert_eq!(watch.next().await?.len(), 1);
    let by_age = [
        "conditions=off",
        "cleanup.policy=delete",
        "retention.ms=500",
    ];
    set_policy(&voter, &by_age).expect_success();
    wait_for("the removal", || {
        log_start(&voter, 1).filter(|start| *start > offset.0)
    });
    set_policy(&voter, &["cleanup.policy=compact", "conditions=on"]).expect_success();
    client.put("app/new", "2").await?;
    assert!(matches!(watch.next().await, Err(KeyError::ListAgain(_))));
    let mut resumed = client.watch("app/", Some(watch.position())).await?;
    assert!(matches!(resumed.next().await, Err(KeyError::ListAgain(_))));

    let listing = client.list("app/").await?;
    assert_eq!(listing.entries.len(), 1);
    let offset = client.put("app/newer", "3").await?;
    let mut fresh = client.watch("app/", Some(listing.end)).await?;
    assert_eq!(fresh.next().await?[0].offset, offset);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn key_removed_by_retention_stays_absent_under_every_later_leader() -> TestResult {
    let voters = voters(3).setting(SMALL).start()?;
    let client = client_of(&voters).await?;
    let offset = client.put("app/old", "1").await?;
    for _ in 0..10 {
        client.put("filler", vec![0; 40_000]).await?;
    }
    let end = client.list("app/").await?.end;
    let by_size = [
        "conditions=off",
        "cleanup.policy=delete",
        "retention.bytes=150000",
    ];
    set_policy(&voters, &by_size).expect_success();
    let leader = voters.leader()?.leader_id;
    wait_for("the removal", || {
        log_start(&voters, leader).filter(|start| *start > offset.0)
    });
    set_policy(&voters, &["cleanup.policy=keep", "conditions=on"]).expect_success();
    for id in voters.others(leader) {
        ensure_leader(&voters, id);
        assert_eq!(offset_of(&client, "app/old").await?, None);
        client.put("app/new", "2").await?;
        let changes = client.watch("app/", Some(end)).await?.next().await;
        assert!(
            matches!(changes, Err(KeyError::ListAgain(_))),
            "{changes:?}"
        );
    }
    Ok(())
}
