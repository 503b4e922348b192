//! Reads for a voter that repairs its log. Every node serves them, also without a leader: the
//! voter that asks may be the one that a majority lacks.
//!
//! The batches need not be committed. The voter takes only those with the offset and the epoch
//! that its own log has there.

use super::reader::Reader;
use super::{Answer, ClientService};
use crate::replica::Replica;
use bytes::Bytes;
use quorate_raft::ErrorCode;
use quorate_wire::ApiResponse;

impl ClientService {
    pub(super) fn read_for_repair(
        &mut self,
        replica: &mut Replica,
        reader: Reader,
        responses: &mut Vec<Answer>,
    ) {
        match replica.read_for_repair(reader.asked, reader.bytes_max) {
            Ok(id) => drop(self.reading.insert(id, reader)),
            Err(error) => responses.push(self.repair_response(reader, Err(error))),
        }
    }

    pub(super) fn repair_response(
        &mut self,
        mut reader: Reader,
        records: Result<Bytes, ErrorCode>,
    ) -> Answer {
        let partition = reader.partition_mut();
        match records {
            Ok(records) => {
                self.room.take(records.len());
                partition.records = vec![records];
            }
            Err(error) => partition.error_code = error,
        }
        reader.requester.answer(ApiResponse::Fetch(reader.response))
    }
}
