//! Records of Kafka's cluster metadata (KRaft): topics, partitions, configurations, registrations.
//!
//! For people who look at a log that Kafka's controllers write; the quorum itself never looks into
//! a record. A value is a frame version (1), the type's number, the record's version, and a body in
//! flexible encoding (`org.apache.kafka.server.common.serialization.AbstractApiMessageSerde`). The
//! layouts are in `metadata_layouts.rs`.

use crate::metadata_layouts::{Field, FieldType, LAYOUTS};
use crate::partition_metadata::encode_uuid;
use crate::varint::read_unsigned;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use std::fmt;

const FRAME_VERSION: u64 = 1;

/// A decoded Kafka cluster metadata record. It displays as the type name followed by the fields as
/// JSON.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MetadataRecord {
    /// The record's type, such as `TOPIC_RECORD`.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// Version of the record's layout.
    pub version: i16,
    /// The fields present in the record.
    pub data: Fields,
}

impl fmt::Display for MetadataRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let data = serde_json::to_string(&self.data).map_err(|_| fmt::Error)?;
        write!(f, "{} {data}", self.kind)
    }
}

/// The field names and values of a metadata record, in encoding order.
#[derive(Clone, Debug, PartialEq)]
pub struct Fields(Vec<(&'static str, FieldValue)>);

impl Serialize for Fields {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (name, value) in &self.0 {
            map.serialize_entry(name, value)?;
        }
        map.end()
    }
}

#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
enum FieldValue {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    List(Vec<FieldValue>),
    Struct(Fields),
}

/// Decodes a record value. Returns `None` unless it is exactly one metadata record known to Kafka
/// 4.4.
#[must_use]
pub fn decode_metadata_record(value: &[u8]) -> Option<MetadataRecord> {
    let mut rest = value;
    if read_unsigned(&mut rest)? != FRAME_VERSION {
        return None;
    }
    let number = read_unsigned(&mut rest)?;
    let version = i16::try_from(read_unsigned(&mut rest)?).ok()?;
    let layout = LAYOUTS
        .iter()
        .find(|layout| layout.record_type_id == number)?;
    if version > layout.version_max {
        return None;
    }
    let data = decode_fields(&mut rest, layout.fields, version)?;
    rest.is_empty().then_some(MetadataRecord {
        kind: layout.name,
        version,
        data,
    })
}

fn decode_fields(bytes: &mut &[u8], fields: &[Field], version: i16) -> Option<Fields> {
    let mut found = Vec::new();
    let there = |field: &&Field| field.min_version <= version;
    for field in fields
        .iter()
        .filter(there)
        .filter(|field| field.tag.is_none())
    {
        found.push((field.name, decode_field_value(bytes, &field.kind, version)?));
    }
    // Those that have a tag are left out where they have their default.
    for _ in 0..read_unsigned(bytes)? {
        let tag = read_unsigned(bytes)?;
        let size = read_unsigned(bytes)?;
        let mut content = read_bytes(bytes, size)?;
        let known = fields
            .iter()
            .filter(there)
            .find(|field| field.tag == Some(tag));
        if let Some(field) = known {
            found.push((
                field.name,
                decode_field_value(&mut content, &field.kind, version)?,
            ));
            if !content.is_empty() {
                return None;
            }
        }
    }
    Some(Fields(found))
}

fn decode_field_value(bytes: &mut &[u8], kind: &FieldType, version: i16) -> Option<FieldValue> {
    Some(match kind {
        FieldType::Bool => FieldValue::Bool(read_big_endian_int(bytes, 1)? != 0),
        FieldType::Int(size) => FieldValue::Int(read_big_endian_int(bytes, *size)?),
        FieldType::Port => FieldValue::Int(read_big_endian_int(bytes, 2)? & 0xffff),
        FieldType::Float => FieldValue::Float(f64::from_bits(
            read_big_endian_int(bytes, 8)?.cast_unsigned(),
        )),
        FieldType::Uuid => FieldValue::Text(encode_uuid(read_bytes(bytes, 16)?.try_into().ok()?)),
        FieldType::Text => match read_unsigned(bytes)?.checked_sub(1) {
            Some(size) => {
                FieldValue::Text(String::from_utf8(read_bytes(bytes, size)?.to_vec()).ok()?)
            }
            None => FieldValue::Null,
        },
        // Redact credentials.
        FieldType::Secret => {
            let size = read_unsigned(bytes)?.checked_sub(1)?;
            read_bytes(bytes, size)?;
            FieldValue::Text(format!("({size} bytes)"))
        }
        FieldType::List(of) => match read_unsigned(bytes)?.checked_sub(1) {
            // Each takes bytes, so the length of the record bounds them.
            Some(count) => {
                let list: Option<_> = (0..count)
                    .map(|_| decode_field_value(bytes, of, version))
                    .collect();
                FieldValue::List(list?)
            }
            None => FieldValue::Null,
        },
        FieldType::Struct(fields) => FieldValue::Struct(decode_fields(bytes, fields, version)?),
    })
}

fn read_bytes<'a>(bytes: &mut &'a [u8], size: u64) -> Option<&'a [u8]> {
    let (taken, rest) = bytes.split_at_checked(usize::try_from(size).ok()?)?;
    *bytes = rest;
    Some(taken)
}

/// Reads a big-endian signed integer of `size` bytes and advances `bytes`.
fn read_big_endian_int(bytes: &mut &[u8], size: u32) -> Option<i64> {
    let taken = read_bytes(bytes, size.into())?;
    let number = taken
        .iter()
        .fold(0, |number, byte| number << 8 | i64::from(*byte));
    let unused = 64 - 8 * size;
    Some(number << unused >> unused)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{batches, records};

    /// A bootstrap snapshot written by `kafka-storage format`.
    const CHECKPOINT: &[u8] = include_bytes!("../testdata/bootstrap-standalone-0-0.checkpoint");

    fn values() -> Vec<Vec<u8>> {
        let batches = batches(CHECKPOINT).map(|batch| batch.unwrap());
        let data = batches.filter(|(header, _)| !header.is_control());
        data.flat_map(|(_, range)| {
            let records = records(&CHECKPOINT[range]).unwrap();
            records
                .map(|record| record.unwrap().value.unwrap().to_vec())
                .collect::<Vec<_>>()
        })
        .collect()
    }

    #[test]
    fn kafka_feature_level_records_are_rendered() {
        let shown: Vec<_> = (values().iter())
            .map(|value| decode_metadata_record(value).unwrap().to_string())
            .collect();
        let first = r#"FEATURE_LEVEL_RECORD {"name":"metadata.version","featureLevel":33}"#;
        assert_eq!(shown[0], first);
        assert_eq!(shown.len(), 6);
    }

    #[test]
    fn tagged_fields_lists_and_structs_are_rendered_as_json() {
        // RegisterBrokerRecord, version 3, with one endpoint, no rack and one directory.
        let mut value = vec![1, 0, 3, 0, 0, 0, 7, 0];
        value.extend([0; 16]);
        value.extend(9_i64.to_be_bytes());
        value.extend(*b"\x02\x0aPLAINTEXT\x02h\xea\x60\0\0\0\x01\0\x01\0\x01\0\x11\x02");
        value.extend([0; 16]);
        let record = decode_metadata_record(&value).unwrap();
        let expected = serde_json::json!({
            "type": "REGISTER_BROKER_RECORD", "version": 3,
            "data": {
                "brokerId": 7, "isMigratingZkBroker": false,
                "incarnationId": "AAAAAAAAAAAAAAAAAAAAAA", "brokerEpoch": 9,
                "endPoints": [
                    {"name": "PLAINTEXT", "host": "h", "port": 60000, "securityProtocol": 0}
                ],
                "features": [], "rack": null, "fenced": true, "inControlledShutdown": false,
                "logDirs": ["AAAAAAAAAAAAAAAAAAAAAA"],
            }
        });
        assert_eq!(serde_json::to_value(&record).unwrap(), expected);
    }

    #[test]
    fn invalid_bytes_are_not_decoded_as_a_metadata_record() {
        assert_eq!(decode_metadata_record(b"hello"), None);
        for value in values() {
            for end in 0..value.len() {
                assert_eq!(decode_metadata_record(&value[..end]), None);
            }
            assert_eq!(decode_metadata_record(&[&value[..], &[0]].concat()), None);
        }
        // A list that says that it is longer than any memory.
        assert_eq!(
            decode_metadata_record(b"\x01\x0e\0\xff\xff\xff\xff\xff\xff\xff\x7f"),
            None
        );
    }
}
