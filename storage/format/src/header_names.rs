//! Recognizes the record headers that the leader acts on, and their misspellings.
//!
//! A misspelt condition or TTL would be stored as an ordinary header, and its writer would never
//! learn that it had no effect. So the leader refuses such names.

use crate::conditions::{CONDITION_HEADER_NAMES, CONDITION_HEADER_PREFIX};
use crate::ttl::TTL_HEADER;

/// The shortest and the longest header name that is checked for being misspelt.
pub(crate) const TYPO_CHECK_NAME_BYTES_MIN: usize = 10;
pub(crate) const TYPO_CHECK_NAME_BYTES_MAX: usize = 32;

/// Returns whether the leader examines a header with this name as a condition, or refuses it as a
/// misspelling.
#[must_use]
#[inline]
pub fn is_condition_header(name: &[u8]) -> bool {
    has_condition_prefix(name) || is_misspelt_header(name)
}

fn has_condition_prefix(name: &[u8]) -> bool {
    let prefix = name.get(..CONDITION_HEADER_PREFIX.len());
    prefix.is_some_and(|prefix| prefix.eq_ignore_ascii_case(CONDITION_HEADER_PREFIX))
}

/// Returns whether a header name looks like that of a condition or a TTL, but is neither. The match
/// ignores case, punctuation, a leading `x` and one typo. It also ignores a missing `if`, and the
/// unit of a TTL.
#[must_use]
#[inline]
pub fn is_misspelt_header(name: &[u8]) -> bool {
    let is_near = |byte: &u8| matches!(byte.to_ascii_lowercase(), b'q' | b'u');
    (TYPO_CHECK_NAME_BYTES_MIN..=TYPO_CHECK_NAME_BYTES_MAX).contains(&name.len())
        && name[..5].iter().any(is_near)
        && !has_condition_prefix(name)
        && name != TTL_HEADER.as_bytes()
        && resembles_known_header(name)
}

fn resembles_known_header(name: &[u8]) -> bool {
    let mut buffer = [0; TYPO_CHECK_NAME_BYTES_MAX];
    let letters = lowercase_letters(name, &mut buffer);
    let letters = letters.strip_prefix(b"x").unwrap_or(letters);
    let is_typo = |known: &str| {
        let mut buffer = [0; TYPO_CHECK_NAME_BYTES_MAX];
        is_within_edit_distance_one(letters, lowercase_letters(known.as_bytes(), &mut buffer))
    };
    let is_shortened = |word: &str| {
        let start = letters.strip_suffix(word.as_bytes());
        start.is_some_and(|start| is_within_edit_distance_one(start, b"quorate"))
    };
    let words = CONDITION_HEADER_NAMES.map(|known| &known[CONDITION_HEADER_PREFIX.len()..]);
    (CONDITION_HEADER_NAMES.into_iter().chain([TTL_HEADER])).any(is_typo)
        || words.into_iter().chain(["ttl"]).any(is_shortened)
        || letters.starts_with(b"quoratettl")
        || letters.starts_with(b"quorateexpir")
        || letters.starts_with(b"quorateif") && has_word_if(name)
}

/// Returns whether `name` has `if` as a word, which may end at a capital letter.
fn has_word_if(name: &[u8]) -> bool {
    let mut parts = name.windows(3);
    parts.any(|part| part[..2].eq_ignore_ascii_case(b"if") && !part[2].is_ascii_lowercase())
}

/// Copies the letters of `name` into `buffer` in lowercase, and returns them.
fn lowercase_letters<'a>(name: &[u8], buffer: &'a mut [u8]) -> &'a [u8] {
    let mut count = 0;
    for letter in name.iter().filter(|byte| byte.is_ascii_alphabetic()) {
        buffer[count] = letter.to_ascii_lowercase();
        count += 1;
    }
    &buffer[..count]
}

/// Returns whether at most one letter is wrong, missing, added, or swapped with the next.
fn is_within_edit_distance_one(one: &[u8], other: &[u8]) -> bool {
    let same = one.iter().zip(other).take_while(|(a, b)| a == b).count();
    match (&one[same..], &other[same..]) {
        ([a, b, one @ ..], [c, d, other @ ..]) if (a, b, one) == (d, c, other) => true,
        (one, other) => {
            let [after, other_after] = [one, other].map(|rest| rest.get(1..).unwrap_or_default());
            after == other_after || after == other || one == other_after
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conditions::WRITER_CHECKS_HEADER;

    #[test]
    fn misspelt_conditions_and_ttls_are_recognised_and_unrelated_names_are_not() {
        let misspelt = "quorate.if-absent quorate-if-offset quorate_if_other QUORATE_IF_END \
            quorate.ifAbsent X-Quorate-If-Part quorate.absent quorat.if.offset qourate.if.end \
            kuorate.if.absent quorate.is.absent quorate-if-ofset \u{feff}quorate.if.absent \
            quorate.ttl Quorate-TTL-ms quorate_ttl_s X-Quorate-TTL-ms qourate.ttl.ms \
            quorate.tll.ms quorat.ttl quorateTtl quorate.ttl.seconds quorate.if_not_exists \
            quorate-if-match quorate.ifNotExists quorate.expiry.ms quorate.expires";
        for name in misspelt.split(' ').chain([" quorate.if.absent"]) {
            assert!(is_misspelt_header(name.as_bytes()), "{name}");
        }
        let others = "quorate.if.absent quorate.iffy quorate.trace.id queue.offset traceparent \
            quota.if.absent quorate.source.offset q ttl ttl.ms x-message-ttl quorate quorate.etl \
            quorate.title quorate.tls queue.ttl.ms";
        for name in others.split(' ').chain([TTL_HEADER, WRITER_CHECKS_HEADER]) {
            assert!(!is_misspelt_header(name.as_bytes()), "{name}");
        }
    }
}
