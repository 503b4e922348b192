//! Lists the keys with a prefix, one page for each request.

use crate::budget::charged_json_response;
use crate::json_bytes::Text;
use crate::problem::Problem;
use crate::request::Request;
use crate::response::{OffsetText, Response, to_millis};
use crate::tokens::{NextPage, Token, WatchPosition};
use quorate_client::{Entry, ListOptions};
use serde::Serialize;

const DEFAULT_LIMIT: u64 = 10_000;
const LIMIT_MAX: u64 = 100_000;

/// The size of keys and values at which a page ends early.
pub(crate) const PAGE_BYTES_MAX: usize = 4 << 20;

#[derive(Serialize)]
struct Page<'a> {
    entries: Vec<EntryJson<'a>>,
    position: String,
    next_page: Option<String>,
}

#[derive(Serialize)]
struct EntryJson<'a> {
    #[serde(flatten)]
    key: Text<'a>,
    #[serde(flatten)]
    value: Option<Text<'a>>,
    offset: OffsetText,
    #[serde(skip_serializing_if = "Option::is_none")]
    ttl_ms: Option<u64>,
    /// Marks a lock's key for `quorate import`, which could not recognize it otherwise.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    lock: bool,
}

impl<'a> EntryJson<'a> {
    fn new(entry: &'a Entry, has_value: bool, locks: &[&[u8]]) -> Self {
        Self {
            key: Text::key(&entry.key),
            value: has_value.then(|| Text::named("value", Some(&entry.value))),
            offset: OffsetText(entry.offset),
            ttl_ms: entry.ttl.map(to_millis),
            lock: locks.contains(&&*entry.key),
        }
    }
}

pub(crate) async fn list(request: Request) -> Result<Response, Problem> {
    let query = request.query(&["prefix", "limit", "page", "keys_only"])?;
    let prefix = query.bytes("prefix").cloned().unwrap_or_default();
    let limit = query
        .number("limit", 1..=LIMIT_MAX)?
        .unwrap_or(DEFAULT_LIMIT);
    let is_keys_only = query.flag("keys_only")?;
    let page = query
        .bytes("page")
        .map(|text| NextPage::decode("page", text));
    let page = page.transpose()?;

    let mut options = ListOptions::new()
        .limit(limit as usize)
        .bytes_max(PAGE_BYTES_MAX);
    if is_keys_only {
        options = options.keys_only();
    }
    if let Some(page) = &page {
        if !page.last_key.starts_with(&prefix) {
            return Err(Problem::invalid(
                "page belongs to a list with another prefix",
            ));
        }
        options = options.after(&page.last_key);
    }
    let _turn = request.budgets().begin_scan().await;
    let client = request.client();
    let (listing, position) = client.list_with_position(&prefix, &options).await?;
    let with_values = if is_keys_only {
        &[][..]
    } else {
        &listing.entries
    };
    let locks = client.find_locks_without_heartbeat(with_values).await?;

    let position = page.map_or(position, |page| page.position);
    let last = listing.entries.last().filter(|_| listing.has_more);
    let next_page = last.map(|last| NextPage {
        position: position.clone(),
        last_key: last.key.clone(),
    });
    let entries = listing.entries.iter();
    let page = Page {
        entries: entries
            .map(|entry| EntryJson::new(entry, !is_keys_only, &locks))
            .collect(),
        position: WatchPosition(position).encode(),
        next_page: next_page.map(|next| next.encode()),
    };
    charged_json_response(request.budgets(), &page)
}
