//! Tests the detection of a hung leader, whose connections stay open. Voters and clients must
//! abandon such a leader, but never a healthy one.

use crate::common::keys::client_with;
use crate::common::{
    TOPIC, TestResult, WAIT_TIMEOUT, client_config, fault_voters, pause, quorate, read_all, s,
    wait_for,
};
use quorate_client::{ClientOptions, batch};
use quorate_testbed::{Network, Voters, Way};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use std::time::Duration;

fn quorum() -> TestResult<Voters> {
    let voters = fault_voters(3)
        .network(Network::default())
        .alone()
        .start()?;
    voters
        .ids()
        .try_for_each(|id| voters.wait_until_caught_up(id))?;
    Ok(voters)
}

/// The client's timeouts are longer than the test, so they cannot cause the failover.
#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_call_fails_over_to_the_new_leader() -> TestResult {
    let voters = quorum()?;
    let options = ClientOptions {
        deadline: s(600),
        answer_timeout: s(600),
        ..ClientOptions::default()
    };
    let mut writer = client_with(&voters, options.clone()).await?;
    let mut reader = client_with(&voters, options.clone()).await?;
    let first = writer.put("key", "first").await?;
    let hung = voters.leader()?.leader_id;
    voters.pause(hung)?;
    let calls = async {
        let second = writer.put("key", "second").await?;
        let third = writer.produce(batch(["third"])).await?.base_offset;
        assert!(first < second && second < third);
        assert!(reader.fetch(first, 100, 1 << 20).await?.high_watermark > third);
        let addresses =
            [hung, voters.others(hung)[0]].map(|id| ("127.0.0.1".to_owned(), voters.port(id)));
        let kind = quorate_client::ListenerKind::Client;
        quorate_client::Client::builder(&addresses, kind)
            .options(options)
            .connect()
            .await?;
        Ok(())
    };
    tokio::time::timeout(s(60), calls).await?
}

#[test]
fn network_jitter_and_one_partitioned_follower_cause_no_election() -> TestResult {
    let voters = quorum()?;
    let before = voters.leader()?;
    let leader = before.leader_id;
    let followers = voters.others(before.leader_id);
    // Inject round-trip times of 10 to 90 ms. Each pause is the duration of one such delay.
    for step in 0..200 {
        let delay = Duration::from_millis(5 + step * 17 % 41);
        for (from, to) in followers
            .iter()
            .flat_map(|id| [(leader, *id), (*id, leader)])
        {
            voters.network().set_way(
                from,
                to,
                Way {
                    delay,
                    ..Way::default()
                },
            );
        }
        pause(delay);
    }
    voters.network().cut_off(followers[0], [leader]);
    voters.wait_for_log(followers[0], &["others still hear the leader"]);
    // The partition lasts 3 s more, so that the follower's fetch timeout also expires.
    (0..60).for_each(|_| pause(Duration::from_millis(50)));
    voters.network().heal();
    voters.append("later\n")?;
    voters.wait_until_caught_up(followers[0])?;
    assert_eq!(voters.leader()?.leader_epoch, before.leader_epoch);
    Ok(())
}

#[test]
fn librdkafka_and_the_cli_abandon_a_leader_isolated_from_its_peers() -> TestResult {
    let voters = quorum()?;
    let leader = voters.leader()?.leader_id;
    // Clients learn of a voter once the leader knows its client listener.
    let producer: BaseProducer = client_config(&voters.address(leader)).create()?;
    wait_for("the leader lists all voters", || {
        let metadata = producer.client().fetch_metadata(None, s(5)).ok()?;
        (metadata.brokers().len() == 3).then_some(())
    });
    let commit = || {
        let sent = producer.send(BaseRecord::<(), _>::to(TOPIC).payload("value"));
        sent.map_err(|(error, _)| error)?;
        producer.flush(WAIT_TIMEOUT)
    };
    commit()?;
    voters.network().cut_off(leader, voters.others(leader));
    commit()?;
    let other = voters.address(voters.others(leader)[0]);
    assert!(read_all(&other).len() >= 2);
    let append = ["append", "--bootstrap-server", &voters.address(leader)];
    quorate(&append, "later\n", WAIT_TIMEOUT).expect_success();
    Ok(())
}
