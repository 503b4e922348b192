//! Atomic writes and renewals of several keys, and the headers that any write can have.

use crate::json_bytes::decode_bytes;
use crate::json_null::not_null;
use crate::misspelt_headers::refuse_misspelt_headers;
use crate::preconditions::Preconditions;
use crate::problem::{Code, Problem};
use crate::request::{Request, parse_offset};
use crate::response::{OffsetText, Response, json_response};
use crate::tokens::Token;
use aws_lc_rs::digest::{SHA256, digest};
use data_encoding::HEXLOWER;
use quorate_client::internal::Lease;
use quorate_client::{Client, Condition, KeyError, Offset, Renewal, Write};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The headers `Quorate-Lease` and `Idempotency-Key` of a request.
pub(crate) struct WriteHeaders<'a> {
    lease: Option<Lease>,
    idempotency_key: Option<&'a str>,
}

impl<'a> WriteHeaders<'a> {
    pub(crate) fn parse(request: &'a Request) -> Result<Self, Problem> {
        refuse_misspelt_headers(&request.head.headers)?;
        let lease = request.header("quorate-lease")?;
        let lease = lease.map(|text| Lease::decode("Quorate-Lease", text.as_bytes()));
        Ok(Self {
            lease: lease.transpose()?,
            idempotency_key: request.header("idempotency-key")?,
        })
    }

    /// Parses the headers of a request without one key, which must not have preconditions.
    pub(crate) fn parse_without_preconditions(request: &'a Request) -> Result<Self, Problem> {
        if !Preconditions::parse(&request.head.headers)?.is_empty() {
            let text = "If-Match and If-None-Match apply only to /v1/keys/KEY. Remove the header";
            return Err(Problem::invalid(text));
        }
        Self::parse(request)
    }

    /// Parses the headers of a request that cannot be fenced, unless by `own_lease`, which it
    /// checks by itself.
    pub(crate) fn parse_without_conditions(
        request: &'a Request,
        own_lease: Option<&Lease>,
    ) -> Result<Self, Problem> {
        let headers = Self::parse_without_preconditions(request)?;
        if headers.lease.is_some() && headers.lease.as_ref() != own_lease {
            let text = "Quorate-Lease fences only writes of keys and appends to the log. Remove \
                        the header";
            return Err(Problem::invalid(text));
        }
        Ok(headers)
    }

    pub(crate) fn has_idempotency_key(&self) -> bool {
        self.idempotency_key.is_some()
    }

    pub(crate) fn fence(&self) -> Option<Condition> {
        self.lease.as_ref().map(Lease::fence)
    }

    pub(crate) async fn store(
        &self,
        client: &Client,
        mut writes: Vec<Write>,
    ) -> Result<Offset, KeyError> {
        // The fence is checked first, so that an owner without the lock does not keep retrying
        // another condition.
        if let Some((fence, first)) = self.fence().zip(writes.first_mut()) {
            first.prepend_condition(&fence);
        }
        let Some(key) = self.idempotency_key else {
            return client.write_unless_key_of_lock(&writes).await;
        };
        // The same key with other content is another write.
        let content = [key.as_bytes(), &Write::encode_content(&writes)].concat();
        let id = HEXLOWER.encode(&digest(&SHA256, &content).as_ref()[..16]);
        Box::pin(client.write_with_id(writes, &id)).await
    }

    /// Converts the error of a write, and tells the failure of its fence from other conditions.
    pub(crate) fn to_problem(&self, error: KeyError) -> Problem {
        if let KeyError::ConditionFailed(failed) = &error
            && let Some(fence) = self.fence()
            && let Condition::Other(lock_key, token) = &fence
            && (failed.record, failed.name) == (0, fence.name())
            && failed.key.as_ref() == Some(lock_key)
            && failed.actual != Some(*token)
        {
            let text = "nothing was stored, because the lease in Quorate-Lease has ended";
            return Problem::new(Code::LeaseLost, text);
        }
        error.into()
    }
}

pub(crate) fn stored_response(offset: Offset) -> Response {
    #[derive(Serialize)]
    struct Stored {
        offset: OffsetText,
    }
    json_response(&Stored {
        offset: OffsetText(offset),
    })
}

fn required_key(text: Option<String>, hex: Option<String>) -> Result<Vec<u8>, Problem> {
    let key = decode_bytes("key", text, hex).map_err(Problem::invalid)?;
    let key = key.filter(|key| !key.is_empty());
    key.ok_or_else(|| Problem::invalid("a key is missing or empty. Give key or key_hex"))
}

fn offset_of_text(text: &str) -> Result<Offset, Problem> {
    parse_offset(text).ok_or_else(|| {
        Problem::invalid(format!(
            "\"{text:.100}\" is not an offset. Write it like \"17\""
        ))
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with `key` and `offset`")]
struct KeyAtOffset {
    key: Option<String>,
    key_hex: Option<String>,
    offset: String,
}

impl KeyAtOffset {
    fn parse(self) -> Result<(Vec<u8>, Offset), Problem> {
        Ok((
            required_key(self.key, self.key_hex)?,
            offset_of_text(&self.offset)?,
        ))
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with the list `writes`")]
struct WriteBody {
    writes: Vec<WriteItem>,
}

/// One put or delete.
#[derive(Deserialize)]
#[serde(
    deny_unknown_fields,
    expecting = "an object with `key`, and `value` or `delete`"
)]
struct WriteItem {
    key: Option<String>,
    key_hex: Option<String>,
    value: Option<String>,
    value_hex: Option<String>,
    #[serde(default)]
    delete: bool,
    #[serde(default, deserialize_with = "not_null")]
    ttl_ms: Option<u64>,
    #[serde(default, deserialize_with = "not_null")]
    if_offset: Option<String>,
    #[serde(default)]
    if_absent: bool,
    #[serde(default)]
    if_other: Vec<KeyAtOffset>,
    #[serde(default, deserialize_with = "not_null")]
    if_end: Option<String>,
}

impl WriteItem {
    fn into_write(self) -> Result<Write, Problem> {
        let key = required_key(self.key, self.key_hex)?;
        let value = decode_bytes("value", self.value, self.value_hex).map_err(Problem::invalid)?;
        let mut write = match (value, self.delete) {
            (Some(value), false) => Write::put(key, value),
            (None, true) => Write::delete(key),
            _ => {
                return Err(Problem::invalid(
                    "a write needs either a value or \"delete\": true",
                ));
            }
        };
        if let Some(ms) = self.ttl_ms {
            write = write.with_ttl(Duration::from_millis(ms));
        }
        if let Some(offset) = self.if_offset {
            write = write.only_if(Condition::Offset(offset_of_text(&offset)?));
        }
        if self.if_absent {
            write = write.only_if(Condition::Absent);
        }
        if let Some(offset) = self.if_end {
            write = write.only_if(Condition::End(offset_of_text(&offset)?));
        }
        for other in self.if_other {
            let (key, offset) = other.parse()?;
            write = write.only_if(Condition::Other(key.into(), offset));
        }
        Ok(write)
    }
}

pub(crate) async fn write(mut request: Request) -> Result<Response, Problem> {
    request.query(&[])?;
    let body: WriteBody = request.json().await?;
    let writes = body.writes.into_iter().map(WriteItem::into_write);
    let writes = writes.collect::<Result<Vec<_>, _>>()?;
    let headers = WriteHeaders::parse_without_preconditions(&request)?;
    let result = headers.store(request.client(), writes).await;
    result
        .map(stored_response)
        .map_err(|error| headers.to_problem(error))
}

pub(crate) async fn renew(mut request: Request) -> Result<Response, Problem> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields, expecting = "an object with the list `keys`")]
    struct Body {
        keys: Vec<KeyAtOffset>,
    }
    #[derive(Serialize)]
    struct Renewed {
        results: Vec<&'static str>,
    }
    request.query(&[])?;
    WriteHeaders::parse_without_conditions(&request, None)?;
    let body: Body = request.json().await?;
    let keys = body.keys.into_iter().map(KeyAtOffset::parse);
    let keys = keys.collect::<Result<Vec<_>, _>>()?;
    let results = request.client().renew(&keys).await?.into_iter();
    let results = results.map(|result| match result {
        Renewal::Renewed => "renewed",
        Renewal::Expired => "expired",
        Renewal::NoTtl => "no_ttl",
        _ => "replaced",
    });
    Ok(json_response(&Renewed {
        results: results.collect(),
    }))
}
