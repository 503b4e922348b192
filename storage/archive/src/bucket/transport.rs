//! Corrects two things between the S3 library and its HTTP client.
//!
//! The client's read timeout includes the time of an upload, so a large request gets more. That
//! does not delay noticing a dead link, because the kernel closes a connection whose data stays
//! unacknowledged.
//!
//! The library takes any XML for an empty listing, and rejects a whole listing for one key that it
//! cannot represent, such as another program's `a//b`. So listings are checked and filtered here.

use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use object_store::path::Path as Key;
use object_store::{ClientOptions, Error};
use quick_xml::escape::unescape;
use std::sync::OnceLock;
use std::time::Duration;

/// How long a request may wait for its response, or for the next bytes of that. A whole download
/// has no limit, because files can have any size.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// The speed of the slowest link on which an upload finishes.
const SLOWEST_BYTES_PER_SECOND: u64 = 2048;

/// The size up to which the read timeout is enough for a request on that link.
const SMALL_REQUEST_BYTES: u64 = 64 << 10;

const NO_LISTING: &str = "the response is not the listing of a bucket. Check AWS_ENDPOINT_URL. \
    With AWS_VIRTUAL_HOSTED_STYLE_REQUEST, its host must begin with the name of the bucket";

#[derive(Debug)]
pub(super) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient, Error> {
        Ok(HttpClient::new(Transport {
            client: ReqwestConnector::default().connect(options)?,
            options: options.clone(),
            upload_client: OnceLock::new(),
        }))
    }
}

#[derive(Debug)]
struct Transport {
    client: HttpClient,
    options: ClientOptions,
    /// The client for large requests, which most commands do not need.
    upload_client: OnceLock<HttpClient>,
}

impl Transport {
    async fn upload(&self, request: HttpRequest, size: u64) -> Result<HttpResponse, HttpError> {
        let limit = READ_TIMEOUT + Duration::from_secs(size / SLOWEST_BYTES_PER_SECOND);
        let client = self.upload_client.get_or_init(|| {
            let options = (self.options.clone()).with_read_timeout(Duration::from_hours(24));
            let client = ReqwestConnector::default().connect(&options);
            client.expect("the same options have worked before")
        });
        let exchange = async {
            let (head, body) = client.execute(request).await?.into_parts();
            Ok(HttpResponse::from_parts(head, body.bytes().await?.into()))
        };
        let response = tokio::time::timeout(limit, exchange).await;
        response.map_err(|elapsed| HttpError::new(HttpErrorKind::Timeout, elapsed))?
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let size = request.body().content_length() as u64;
        if size > SMALL_REQUEST_BYTES {
            return self.upload(request, size).await;
        }
        let is_listing = (request.uri().query()).is_some_and(|query| query.contains("list-type="));
        let response = self.client.execute(request).await?;
        if !is_listing || !response.status().is_success() {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = body.bytes().await?;
        let listing = String::from_utf8_lossy(&body);
        if !listing.contains("ListBucketResult") {
            let kind = HttpErrorKind::InvalidRequest;
            return Err(HttpError::new_boxed(kind, NO_LISTING.into()));
        }
        let listing = without_odd_keys(&listing, "Contents", "Key");
        let listing = without_odd_keys(&listing, "CommonPrefixes", "Prefix");
        Ok(HttpResponse::from_parts(head, listing.into()))
    }
}

/// Removes each element `entry` whose child `field` has a key that no archive could have.
fn without_odd_keys(listing: &str, entry: &str, field: &str) -> String {
    let (start, end) = (format!("<{entry}>"), format!("</{entry}>"));
    let is_odd = |text: &str| unescape(text).map_or(true, |key| Key::parse(key).is_err());
    let parts = listing
        .split_inclusive(&end)
        .map(|part| match part.split_once(&start) {
            Some((before, rest)) if element(rest, field).is_some_and(is_odd) => before,
            _ => part,
        });
    parts.collect()
}

/// Returns the text of the first XML element with this name.
pub(super) fn element<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(&format!("<{name}>"))?;
    Some(rest.split_once('<')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_that_the_library_rejects_leave_a_listing() {
        let listing = |keys: &[&str]| {
            let entries = keys.iter().map(|key| ["<C><K>", key, "</K></C>"].concat());
            format!("<L><K>a//</K>{}</L>", String::from_iter(entries))
        };
        let all = ["a//b", "it&#39;s/1", "a/../b", "a/&#x1;", "a/b/", "a/\n"];
        let filtered = without_odd_keys(&listing(&all), "C", "K");
        assert_eq!(filtered, listing(&["it&#39;s/1", "a/b/"]));
    }
}
