//! A strict parser for the Prometheus text format.

use quorate_testbed::http::get;
use std::collections::{BTreeMap, BTreeSet};

/// Metric values, keyed by the metric's name together with its labels.
pub type Samples = BTreeMap<String, f64>;

/// Scrapes a node's `/metrics`. Panics if the request fails or the response is malformed.
pub fn scrape(address: &str) -> Samples {
    let answered = get(address, "/metrics").expect("an answer");
    assert_eq!(answered.status, 200, "{answered:?}");
    parse_metrics(&answered.body)
}

/// Parses and validates version 0.0.4 of the Prometheus text format.
///
/// # Panics
/// Panics on a malformed line, a sample without preceding HELP and TYPE lines, a duplicate family
/// or sample, or a histogram whose buckets decrease or disagree with its count.
pub fn parse_metrics(text: &str) -> Samples {
    assert!(text.ends_with('\n'));
    let mut samples = Samples::new();
    let mut seen = BTreeSet::new();
    let mut family = String::new();
    let mut kind = String::new();
    let mut last_bucket = None;
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# HELP ") {
            let (name, help) = rest.split_once(' ').expect(line);
            assert!(is_name(name) && !help.is_empty(), "{line}");
            assert!(seen.insert(name.to_owned()), "twice: {line}");
            family = name.to_owned();
            kind.clear();
        } else if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, of) = rest.split_once(' ').expect(line);
            assert_eq!(name, family, "{line}");
            assert!(matches!(of, "counter" | "gauge" | "histogram"), "{line}");
            assert_eq!(of == "counter", name.ends_with("_total"), "{line}");
            kind = of.to_owned();
        } else {
            let (key, value) = line.rsplit_once(' ').expect(line);
            let value: f64 = value.parse().expect(line);
            let name = key.split('{').next().unwrap_or(key);
            let suffix = name.strip_prefix(&family).expect(line);
            match (&*kind, suffix) {
                ("counter" | "gauge", "") => {}
                ("histogram", "_bucket") => {
                    if let Some(last) = last_bucket {
                        assert!(value >= last, "a histogram that falls: {line}");
                    }
                    let is_last = key.contains("le=\"+Inf\"");
                    last_bucket = (!is_last).then_some(value);
                }
                ("histogram", "_sum" | "_count") => {}
                _ => panic!("a sample of another family: {line}"),
            }
            assert!(kind == "gauge" || value >= 0.0, "{line}");
            assert!(
                samples.insert(key.to_owned(), value).is_none(),
                "twice: {line}"
            );
        }
    }
    check_counts(&samples);
    samples
}

/// Asserts that the `+Inf` bucket of each histogram equals the histogram's count.
fn check_counts(samples: &Samples) {
    let infinite = samples
        .iter()
        .filter(|(key, _)| key.contains("le=\"+Inf\""));
    for (key, value) in infinite {
        let count = key.replacen("_bucket", "_count", 1);
        let count = count
            .replace(",le=\"+Inf\"", "")
            .replace("{le=\"+Inf\"}", "");
        assert_eq!(samples.get(&count), Some(value), "{key}");
    }
}

fn is_name(name: &str) -> bool {
    let mut chars = name.chars();
    chars.next().is_some_and(|first| first.is_ascii_lowercase())
        && chars.all(|char| char.is_ascii_lowercase() || char.is_ascii_digit() || char == '_')
}
