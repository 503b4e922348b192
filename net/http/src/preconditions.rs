//! The headers `If-Match` and `If-None-Match` (RFC 9110), whose entity tags are offsets.

use crate::problem::Problem;
use crate::request::parse_offset;
use hyper::HeaderMap;
use hyper::header::{HeaderName, IF_MATCH, IF_NONE_MATCH};
use quorate_client::{Condition, Offset};

#[derive(Debug, PartialEq, Eq)]
enum EntityTags {
    /// `*`, which matches any key that exists.
    Any,
    Offsets(Vec<Offset>),
}

impl EntityTags {
    /// Parses the header `name`. The quotes are optional, because shells remove them. A weak tag
    /// counts as its offset, because a proxy that compresses a response weakens its tag.
    fn parse(headers: &HeaderMap, name: HeaderName) -> Result<Option<Self>, Problem> {
        let lines = headers.get_all(&name).into_iter();
        let tags = lines.flat_map(|line| line.to_str().unwrap_or_default().split(','));
        let tags = Vec::from_iter(tags.map(str::trim));
        let offset = |tag: &&str| parse_offset(tag.trim_start_matches("W/").trim_matches('"'));
        match tags[..] {
            [] => Ok(None),
            ["*"] => Ok(Some(Self::Any)),
            _ => match tags.iter().map(offset).collect() {
                Some(offsets) => Ok(Some(Self::Offsets(offsets))),
                None => Err(Problem::invalid(format!(
                    "the header {name} must be * or the ETag of a key, such as \"17\""
                ))),
            },
        }
    }

    fn matches(&self, current: Option<Offset>) -> bool {
        current.is_some_and(|current| match self {
            Self::Any => true,
            Self::Offsets(offsets) => offsets.contains(&current),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Preconditions {
    if_match: Option<EntityTags>,
    if_none_match: Option<EntityTags>,
}

impl Preconditions {
    pub(crate) fn parse(headers: &HeaderMap) -> Result<Self, Problem> {
        Ok(Self {
            if_match: EntityTags::parse(headers, IF_MATCH)?,
            if_none_match: EntityTags::parse(headers, IF_NONE_MATCH)?,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.if_match.is_none() && self.if_none_match.is_none()
    }

    /// Returns the equivalent condition, if the leader can check the headers without a read.
    pub(crate) fn as_condition(&self) -> Option<Condition> {
        match (&self.if_match, &self.if_none_match) {
            (Some(EntityTags::Offsets(offsets)), None) if offsets.len() == 1 => {
                Some(Condition::Offset(offsets[0]))
            }
            (None, Some(EntityTags::Any)) => Some(Condition::Absent),
            _ => None,
        }
    }

    pub(crate) fn fails_if_match(&self, current: Option<Offset>) -> bool {
        self.if_match
            .as_ref()
            .is_some_and(|tags| !tags.matches(current))
    }

    pub(crate) fn fails_if_none_match(&self, current: Option<Offset>) -> bool {
        self.if_none_match
            .as_ref()
            .is_some_and(|tags| tags.matches(current))
    }
}
