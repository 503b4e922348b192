//! `quorate top`, which shows the clients that send the most requests to the nodes.
//!
//! Each node reports cumulative counters for its open connections, and sums for closed ones. The
//! command takes two samples, and shows their difference as rates.

use super::args::{BootstrapAddresses, TopArgs, TopOrder};
use super::connect::{client_security, connect_reader, run_client_command};
use super::error::Failure;
use super::output::{Output, escape_control_chars};
use crate::logging;
use quorate_net::access::ask;
use quorate_raft::NodeId;
use quorate_wire::ApiResponse;
use quorate_wire::describe_traffic::{ConnectionTraffic, DescribeTrafficRequest};
use serde::Serialize;
use std::collections::BTreeMap;
use std::time::Instant;
use std::{io, thread};

/// The id of a node, and the host and port of its client listener.
type Node = (NodeId, (String, u16));

/// What the traffic in one line has in common. A line for a user has only the user.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Source {
    user: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<NodeId>,
    /// The client's address. It lacks the port if the line sums up connections that were not open
    /// for the whole interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<String>,
}

/// Requests, received bytes and sent bytes.
type Counts = [f64; 3];

#[derive(Debug, Serialize)]
struct Line {
    #[serde(flatten)]
    source: Source,
    requests_per_s: f64,
    received_bytes_per_s: f64,
    sent_bytes_per_s: f64,
}

#[derive(Serialize)]
struct Report {
    users: Vec<Line>,
    connections: Vec<Line>,
}

pub(super) fn run(args: &TopArgs) -> Result<(), Failure> {
    let quorum = &args.shared.quorum;
    let BootstrapAddresses(bootstrap) = &quorum.bootstrap_servers()?;
    let cluster = run_client_command(async |search| {
        let mut client = connect_reader(bootstrap, &quorum.topic, None, search).await?;
        Ok(client.describe_cluster().await?)
    })?;
    let nodes = cluster.brokers.into_iter();
    let nodes = Vec::from_iter(nodes.map(|it| (it.broker_id, (it.host, it.port as u16))));

    let (mut rates, mut failures) = (BTreeMap::new(), Vec::new());
    thread::scope(|scope| {
        let measurements = nodes.iter().map(|node| scope.spawn(|| measure(node, args)));
        for (measurement, (id, _)) in Vec::from_iter(measurements).into_iter().zip(&nodes) {
            match measurement.join().expect("a measurement does not panic") {
                Ok(own) => rates.extend(own),
                Err(error) => failures.push(format!("node {id} reports no traffic: {error}")),
            }
        }
    });
    if failures.len() == nodes.len() {
        return Err(Failure::Refused(failures.join("\n")));
    }
    (failures.iter()).for_each(|failure| logging::say(&format!("{failure}\n")));

    let mut by_user = BTreeMap::new();
    for (source, counts) in &rates {
        let user = Source {
            user: source.user.clone(),
            ..Source::default()
        };
        add(by_user.entry(user).or_default(), *counts, 1.0);
    }
    let report = Report {
        users: top_lines(by_user, args),
        connections: top_lines(rates, args),
    };
    let mut out = Output::new();
    if args.shared.json {
        out.write_json(&report)?;
    } else {
        print_tables(&mut out, &report)?;
    }
    Ok(out.flush()?)
}

#[allow(clippy::disallowed_methods)] // a command, not an event loop
fn measure(node: &Node, args: &TopArgs) -> Result<BTreeMap<Source, Counts>, String> {
    let before = sample(node)?;
    let began = Instant::now();
    thread::sleep(args.interval);
    let after = sample(node)?;
    Ok(rates_between(
        node.0,
        &before,
        &after,
        began.elapsed().as_secs_f64(),
    ))
}

fn sample((_, address): &Node) -> Result<Vec<ConnectionTraffic>, String> {
    // The first request of a connection is its handshake, at which its user is not known yet.
    let request = DescribeTrafficRequest { requests_min: 2 }.into();
    match ask(address, &request, &client_security()).map_err(|error| error.to_string())? {
        ApiResponse::DescribeTraffic(response) if response.error_code.is_none() => {
            Ok(response.connections)
        }
        ApiResponse::DescribeTraffic(response) => Err(format!(
            "{}. It needs DESCRIBE on the cluster",
            response.error_code
        )),
        _ => Err("the response does not match the request".to_owned()),
    }
}

fn add(sum: &mut Counts, counts: Counts, factor: f64) {
    (sum.iter_mut().zip(counts)).for_each(|(sum, count)| *sum += count * factor);
}

/// Returns the rates of each connection that is in both samples, and of the others by client.
fn rates_between(
    node: NodeId,
    before: &[ConnectionTraffic],
    after: &[ConnectionTraffic],
    seconds: f64,
) -> BTreeMap<Source, Counts> {
    let mut appearances = BTreeMap::<i64, u8>::new();
    for row in before.iter().chain(after).filter(|row| row.number > 0) {
        *appearances.entry(row.number).or_default() += 1;
    }
    let mut rates = BTreeMap::<Source, Counts>::new();
    for (sample, sign) in [(before, -1.0), (after, 1.0)] {
        for row in sample {
            let address = match appearances.get(&row.number) {
                Some(2) if row.host.contains(':') => format!("[{}]:{}", row.host, row.port),
                Some(2) => format!("{}:{}", row.host, row.port),
                _ => row.host.clone(),
            };
            let source = Source {
                user: row.principal.clone(),
                node: Some(node),
                address: Some(address),
                client_id: Some(row.client_id.clone()),
            };
            let counts = [row.requests, row.received_bytes, row.sent_bytes].map(|it| it as f64);
            add(rates.entry(source).or_default(), counts, sign);
        }
    }
    rates.retain(|_, counts| counts.iter().any(|count| *count > 0.0));
    for counts in rates.values_mut() {
        *counts = counts.map(|count| count.max(0.0) / seconds);
    }
    rates
}

fn top_lines(rates: BTreeMap<Source, Counts>, args: &TopArgs) -> Vec<Line> {
    let weight = |[requests, received, sent]: &Counts| match args.sort {
        TopOrder::Requests => *requests,
        TopOrder::Bytes => received + sent,
    };
    let mut rates = Vec::from_iter(rates);
    rates.sort_by(|(_, left), (_, right)| weight(right).total_cmp(&weight(left)));
    let line = |(source, counts): (Source, Counts)| Line {
        source,
        requests_per_s: (counts[0] * 10.0).round() / 10.0,
        received_bytes_per_s: counts[1].round(),
        sent_bytes_per_s: counts[2].round(),
    };
    rates.into_iter().take(args.limit).map(line).collect()
}

fn print_tables(out: &mut Output, report: &Report) -> io::Result<()> {
    let rates = |line: &Line| {
        format!(
            "{:>10.1} {:>12} {:>12}",
            line.requests_per_s, line.received_bytes_per_s, line.sent_bytes_per_s
        )
    };
    let text = |text: Option<&String>| {
        escape_control_chars(text.map_or(&[], |text| text.as_bytes())).into_owned()
    };
    let heading = format!(
        "{:>10} {:>12} {:>12}",
        "requests/s", "bytes in/s", "bytes out/s"
    );
    out.write_line(format_args!("{heading}  user"))?;
    for line in &report.users {
        out.write_line(format_args!(
            "{}  {}",
            rates(line),
            text(Some(&line.source.user))
        ))?;
    }
    out.write_line(format_args!(
        "\n{heading}  node  {:<21}  {:<20}  client id",
        "address", "user"
    ))?;
    for line in &report.connections {
        let source = &line.source;
        out.write_line(format_args!(
            "{}  {:>4}  {:<21}  {:<20}  {}",
            rates(line),
            source.node.unwrap_or_default(),
            text(source.address.as_ref()),
            text(Some(&source.user)),
            text(source.client_id.as_ref()),
        ))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connection_that_closes_between_the_samples_counts_only_its_new_requests() {
        let row = |number, requests| ConnectionTraffic {
            number,
            host: "10.0.0.1".to_owned(),
            port: number as u16,
            requests,
            ..Default::default()
        };
        let before = [row(1, 100), row(2, 1000), row(0, 50)];
        let after = [row(1, 120), row(3, 6), row(0, 1054)];
        let rates = rates_between(1, &before, &after, 2.0);
        let rates = rates
            .iter()
            .map(|(it, counts)| (it.address.as_deref(), counts[0]));
        assert_eq!(
            Vec::from_iter(rates),
            [(Some("10.0.0.1"), 5.0), (Some("10.0.0.1:1"), 10.0)]
        );
    }
}
