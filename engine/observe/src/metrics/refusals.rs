//! Counts error responses by error code.
//!
//! A response can carry one error per partition, and only the first is counted. Retriable errors
//! are included, because a burst of `NOT_LEADER_OR_FOLLOWER` is how a leader change shows up.

use super::cell::Counter;
use quorate_raft::ErrorCode;
use quorate_wire::ApiResponse;

/// The number of counters. Kafka's error codes end at about 133, and out-of-range codes share the
/// last counter.
const ERROR_CODE_SLOTS: usize = 160;

/// The number of error responses for each Kafka error code.
#[derive(Debug)]
pub struct Refusals {
    /// The counters, indexed by error code plus one, because the codes start at -1.
    by_code: [Counter; ERROR_CODE_SLOTS],
}

impl Default for Refusals {
    fn default() -> Self {
        Self {
            by_code: std::array::from_fn(|_| Counter::default()),
        }
    }
}

impl Refusals {
    /// Counts a response with the given error code, unless it is `NONE`.
    pub fn count(&self, error: ErrorCode) {
        if !error.is_none() {
            let place = usize::try_from(i32::from(error.0) + 1).unwrap_or(ERROR_CODE_SLOTS);
            self.by_code[place.min(ERROR_CODE_SLOTS - 1)].add(1);
        }
    }

    /// Returns the error codes that have occurred and their counts, in ascending order of code.
    pub fn read(&self) -> impl Iterator<Item = (ErrorCode, u64)> {
        let codes = (-1..).map(ErrorCode).zip(&self.by_code);
        codes.filter_map(|(code, counter)| {
            let count = counter.get();
            (count > 0).then_some((code, count))
        })
    }
}

/// Returns the first error code in a response, or `NONE` if there is no error or the API is not
/// tracked.
#[must_use]
pub fn refusal_of(response: &ApiResponse) -> ErrorCode {
    let first = match response {
        ApiResponse::Produce(response) => response.responses.iter().find_map(|topic| {
            let mut errors = topic.partition_responses.iter().map(|one| one.error_code);
            errors.find(|error| !error.is_none())
        }),
        ApiResponse::Fetch(response) => {
            let topics = response.responses.iter();
            let mut all = topics.flat_map(|topic| &topic.partitions);
            all.find(|one| !one.error_code.is_none())
                .map(|one| one.error_code)
                .or(Some(response.error_code))
        }
        ApiResponse::ListOffsets(response) => {
            let topics = response.topics.iter();
            let mut all = topics.flat_map(|topic| &topic.partitions);
            all.find(|one| !one.error_code.is_none())
                .map(|one| one.error_code)
        }
        ApiResponse::Metadata(response) => {
            let mut all = response.topics.iter();
            all.find(|one| !one.error_code.is_none())
                .map(|one| one.error_code)
        }
        ApiResponse::DescribeQuorum(response) => {
            let topics = response.topics.iter();
            let mut all = topics.flat_map(|topic| &topic.partitions);
            all.find(|one| !one.error_code.is_none())
                .map(|one| one.error_code)
                .or(Some(response.error_code))
        }
        ApiResponse::Renewal(response) => Some(response.error_code),
        ApiResponse::Vote(response) => Some(response.error_code),
        ApiResponse::BeginQuorumEpoch(response) => Some(response.error_code),
        ApiResponse::EndQuorumEpoch(response) => Some(response.error_code),
        ApiResponse::GetKey(response) => Some(response.error_code),
        ApiResponse::FetchSnapshot(response) => Some(response.error_code),
        ApiResponse::ApiVersions(response) => Some(response.error_code),
        ApiResponse::DescribeCluster(response) => Some(response.error_code),
        _ => None,
    };
    first.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_wire::produce::{ProducePartitionResponse, ProduceResponse, ProduceTopicResponse};

    #[test]
    fn error_codes_are_counted_separately() {
        let refusals = Refusals::default();
        for code in [0, 6, 6, -1, 30_000, i16::MIN] {
            refusals.count(ErrorCode(code));
        }
        let read: Vec<_> = refusals.read().map(|(code, n)| (code.0, n)).collect();
        assert_eq!(read, [(-1, 1), (6, 2), (158, 2)]);
    }

    #[test]
    fn only_the_first_error_of_a_response_is_counted() {
        let partition = |code| ProducePartitionResponse {
            error_code: ErrorCode(code),
            ..Default::default()
        };
        let answer = |codes: &[i16]| {
            ApiResponse::Produce(ProduceResponse {
                responses: [ProduceTopicResponse {
                    partition_responses: codes.iter().copied().map(partition).collect(),
                    ..Default::default()
                }]
                .into(),
                ..Default::default()
            })
        };
        assert_eq!(refusal_of(&answer(&[0, 87, 6])), ErrorCode(87));
        assert_eq!(refusal_of(&answer(&[0])), ErrorCode::NONE);
    }
}
