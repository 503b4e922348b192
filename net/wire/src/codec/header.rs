//! Headers of requests and responses.
//!
//! The client id keeps the older int16 length in every version; only the tagged section behind it
//! depends on the API's version.

use super::field::{Field, WireFormat};
use crate::{ApiKey, DecodeError, EncodeError, Name, Reader, Writer};

/// The header that precedes every request body.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API key, which may be unsupported.
    pub api_key: i16,
    /// The API version, which may be unsupported.
    pub api_version: i16,
    /// The ID that the response header echoes.
    pub correlation_id: i32,
    /// The client's self-chosen name, if any.
    pub client_id: Option<Name>,
}

/// The header that precedes every response body.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResponseHeader {
    /// The correlation ID of the request.
    pub correlation_id: i32,
}

/// The encoding of the client ID, which is never a compact string.
const CLIENT_ID_WIRE_FORMAT: WireFormat = WireFormat {
    version: 1,
    is_flexible: false,
};

impl RequestHeader {
    /// Decodes the API key, version and correlation ID, which all header versions share.
    ///
    /// # Errors
    /// Returns `Truncated` if the input is too short.
    pub fn decode_start(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            api_key: reader.read_int16("RequestHeader.api_key")?,
            api_version: reader.read_int16("RequestHeader.api_version")?,
            correlation_id: reader.read_int32("RequestHeader.correlation_id")?,
            client_id: None,
        })
    }

    /// Decodes the client ID and tagged fields that follow [`RequestHeader::decode_start`].
    ///
    /// # Errors
    /// Fails on malformed input.
    pub fn decode_rest(&mut self, api: ApiKey, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        let start = reader.position();
        match self
            .client_id
            .read_into(reader, CLIENT_ID_WIRE_FORMAT, "RequestHeader.client_id")
        {
            // A name in another encoding is no reason to refuse a client.
            Err(DecodeError::NotUtf8 { .. }) => {
                let length = reader.position() - start - size_of::<i16>();
                self.client_id = Some(reader.reread_as_latin1(length).as_str().into());
            }
            read => read?,
        }
        if api.request_header_has_tags(self.api_version) {
            reader.skip_tags("RequestHeader")?;
        }
        Ok(())
    }

    /// Appends the header of a request of `api`.
    ///
    /// # Errors
    /// `TooLong` for a client id above 32,767 bytes.
    pub fn encode(&self, api: ApiKey, out: &mut Writer) -> Result<(), EncodeError> {
        out.put(&self.api_key.to_be_bytes());
        out.put(&self.api_version.to_be_bytes());
        out.write_int32(self.correlation_id);
        self.client_id
            .write(out, CLIENT_ID_WIRE_FORMAT, "RequestHeader.client_id")?;
        if api.request_header_has_tags(self.api_version) {
            out.write_uvarint(0);
        }
        Ok(())
    }
}

impl ResponseHeader {
    /// Decodes the response header for the given API and version.
    ///
    /// # Errors
    /// Fails on malformed input.
    pub fn decode(api: ApiKey, version: i16, reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let correlation_id = reader.read_int32("ResponseHeader.correlation_id")?;
        if api.response_header_has_tags(version) {
            reader.skip_tags("ResponseHeader")?;
        }
        Ok(Self { correlation_id })
    }

    /// Appends the response header for the given API and version.
    pub fn encode(self, api: ApiKey, version: i16, out: &mut Writer) {
        out.write_int32(self.correlation_id);
        if api.response_header_has_tags(version) {
            out.write_uvarint(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    #[test]
    fn a_client_id_that_is_not_utf8_is_read_as_latin1() {
        let bytes = Bytes::from_static(b"\0\x12\0\0\0\0\0\x07\0\x03J\xfcr");
        let mut reader = Reader::new(&bytes);
        let mut header = RequestHeader::decode_start(&mut reader).unwrap();
        header
            .decode_rest(ApiKey::ApiVersions, &mut reader)
            .unwrap();
        assert_eq!(header.client_id, Some("Jür".into()));
        assert_eq!(reader.finish(), Ok(()));
    }
}
