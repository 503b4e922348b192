//! Checks templates and in-place decoding against the regular codec.

use super::sample::{Sample, Source};
use crate::codec::message::{Message, wire_format_for_version};
use crate::fetch::{FetchRequest, FetchResponse};
use crate::produce::ProduceRequest;
use crate::template::MessageTemplate;
use crate::{ApiKey, ApiRequest, ApiResponse, Reader, RequestHeader, ResponseHeader, Writer};
use bytes::Bytes;
use fastrand::Rng;

/// A seeded generator of random messages and corruptions.
struct Chance(Rng);

impl Chance {
    fn sample<M: Message, T: Sample>(&mut self, version: i16) -> T {
        let entropy: Vec<u8> = (0..400).map(|_| self.0.u8(..)).collect();
        T::sample(
            &mut Source::new(&entropy),
            wire_format_for_version::<M>(version),
        )
    }

    fn request(&mut self, version: i16) -> FetchRequest {
        let mut fetch: FetchRequest = self.sample::<FetchRequest, _>(version);
        fetch.topics = vec![self.sample::<FetchRequest, _>(version)];
        fetch.topics[0]
            .partitions
            .resize_with(1 + self.0.usize(..8) / 7, || {
                self.sample::<FetchRequest, _>(version)
            });
        fetch
    }

    fn response(&mut self, version: i16) -> FetchResponse {
        let mut fetch: FetchResponse = self.sample::<FetchResponse, _>(version);
        fetch.responses = vec![self.sample::<FetchResponse, _>(version)];
        fetch.responses[0].partitions = vec![self.sample::<FetchResponse, _>(version)];
        fetch
    }

    fn records(&mut self) -> Bytes {
        vec![self.0.u8(..); 1 + self.0.usize(..300)].into()
    }

    /// Returns the encoded frame, corrupted half of the time.
    fn damage(&mut self, out: Writer) -> Bytes {
        let mut frame = out.into_bytes();
        let at = self.0.usize(..frame.len());
        match self.0.usize(..10) {
            0 => drop(frame.remove(at)),
            1 => frame.insert(at, self.0.u8(..)),
            2..5 => frame[at] ^= 1 << self.0.u8(..8),
            _ => {}
        }
        frame.into()
    }
}

type Request = (RequestHeader, ApiRequest);

fn decode_request(
    frame: &Bytes,
    (header, request): &mut Request,
    template: &mut MessageTemplate,
) -> Option<()> {
    template.clear();
    let mut reader = Reader::new(frame);
    *header = RequestHeader::decode_start(&mut reader).ok()?;
    let api = ApiKey::from_code(header.api_key)?;
    header.decode_rest(api, &mut reader).ok()?;
    request
        .decode_into(api, header.api_version, &mut reader)
        .ok()?;
    template.cache_request(frame, &reader, request, header.api_version);
    Some(())
}

fn decode_response(
    frame: &Bytes,
    version: i16,
    response: &mut ApiResponse,
    template: &mut MessageTemplate,
) -> Option<i32> {
    template.clear();
    let mut reader = Reader::new(frame);
    let header = ResponseHeader::decode(ApiKey::Fetch, version, &mut reader).ok()?;
    response
        .decode_into(ApiKey::Fetch, version, &mut reader)
        .ok()?;
    template.cache_response(frame, &reader, response, version);
    Some(header.correlation_id)
}

#[test]
fn template_and_regular_decoder_agree_on_every_request() {
    let empty = || (RequestHeader::default(), ApiRequest::empty(ApiKey::Vote));
    let mut chance = Chance(Rng::with_seed(1));
    let mut template = MessageTemplate::default();
    let mut last = empty();
    let mut hits = [0; 2];
    for round in 0..2_000 {
        let (version, mut request): (_, ApiRequest) = match round % 4 {
            0 => (
                3 + round % 11,
                chance
                    .sample::<ProduceRequest, ProduceRequest>(3 + round % 11)
                    .into(),
            ),
            _ => (4 + round % 15, chance.request(4 + round % 15).into()),
        };
        for correlation_id in 0..100 {
            if let ApiRequest::Produce(produce) = &mut request {
                produce.topic_data.resize_with(1, Default::default);
                produce.topic_data[0]
                    .partition_data
                    .resize_with(1, Default::default);
                produce.topic_data[0].partition_data[0].records = Some(chance.records());
            }
            let mut out = Writer::new();
            let api = request.api();
            let header = RequestHeader {
                api_key: api.code(),
                api_version: version,
                correlation_id,
                client_id: Some("a".into()),
            };
            header.encode(api, &mut out).unwrap();
            request.encode(version, &mut out).unwrap();
            let frame = chance.damage(out);
            let mut fresh = empty();
            let read = template.try_decode_request(&frame, &mut last.0, &mut last.1);
            hits[api.code() as usize] += usize::from(read.is_some());
            let read = read.or_else(|| decode_request(&frame, &mut last, &mut template));
            let expected = decode_request(&frame, &mut fresh, &mut MessageTemplate::default());
            assert_eq!(read.and(Some(&last)), expected.and(Some(&fresh)));
        }
    }
    assert!(hits.iter().all(|hits| *hits > 10_000), "{hits:?}");
}

#[test]
fn template_and_regular_decoder_agree_on_every_response() {
    let mut chance = Chance(Rng::with_seed(2));
    let mut last = ApiResponse::empty(ApiKey::Vote);
    let mut hits = 0;
    for round in 0..2_000 {
        let version = 4 + round % 15;
        let mut template = MessageTemplate::default();
        let mut response = chance.response(version);
        for correlation_id in 0..100 {
            response.responses[0].partitions[0].records =
                vec![chance.records(); chance.0.usize(..2)];
            let mut out = Writer::new();
            let mut fresh = ApiResponse::empty(ApiKey::Vote);
            ResponseHeader { correlation_id }.encode(ApiKey::Fetch, version, &mut out);
            response.encode(version, &mut out).unwrap();
            let frame = chance.damage(out);
            let read = template.try_decode_response(&frame, &mut last);
            hits += usize::from(read.is_some());
            let read = read.or_else(|| decode_response(&frame, version, &mut last, &mut template));
            let expected =
                decode_response(&frame, version, &mut fresh, &mut MessageTemplate::default());
            assert_eq!(read.zip(Some(&last)), expected.zip(Some(&fresh)));
        }
    }
    assert!(hits > 10_000, "{hits}");
}

#[test]
fn regular_decoder_reads_messages_encoded_from_a_template() {
    let mut chance = Chance(Rng::with_seed(3));
    let mut template = MessageTemplate::default();
    let mut hits = [0; 2];
    let written = |template: &MessageTemplate, records: &[Bytes]| {
        let mut out = Writer::new();
        template.write(records, &mut out);
        Bytes::from(out.into_bytes())
    };
    for _ in 0..5_000 {
        let numbers =
            [(); 5].map(|()| [-1, 0, i64::MAX, chance.0.i64(0..1 << 31)][chance.0.usize(..4)]);
        let ([a, b, c, d, _], us) = (numbers, numbers[4] as i32);
        let mut request = chance.request(18);
        request.topics[0].partitions.truncate(1);
        template
            .cache_encoded_body(|out| request.encode(18, out))
            .unwrap();
        if let Some(template) = template.patch_fetch_request([a, b, c, d], us) {
            let one = &mut request.topics[0].partitions[0];
            (one.fetch_offset.0, one.high_watermark.0) = (a, b);
            (one.session_answers, one.wall_ms, one.worked_us) = (c, d, us);
            assert_eq!(
                FetchRequest::decode(18, &mut Reader::new(&written(template, &[]))),
                Ok(request)
            );
            hits[0] += 1;
        }
        let mut response = chance.response(18);
        let records = [chance.records(), chance.records()];
        template
            .cache_encoded_body(|out| response.encode(18, out))
            .unwrap();
        if let Some(template) = template.patch_fetch_response([a, b], us) {
            let one = &mut response.responses[0].partitions[0];
            (one.high_watermark.0, one.next_offset.0, response.held_us) = (a, b, us);
            one.records = vec![records.concat().into()];
            assert_eq!(
                FetchResponse::decode(18, &mut Reader::new(&written(template, &records))),
                Ok(response)
            );
            hits[1] += 1;
        }
    }
    assert!(hits.iter().all(|hits| *hits > 500), "{hits:?}");
}
