//! Combines the errors of several addresses, nodes or groups without repeating their advice.

/// Joins error messages into one line.
///
/// The first sentence of a message says what failed, and is always kept. Further sentences give
/// advice, and are kept only in the last message that has them.
pub(super) fn join_errors(messages: &[String]) -> String {
    let mut advice = Vec::new();
    let mut parts = Vec::new();
    for message in messages.iter().rev() {
        let mut kept = split_sentences(message);
        for sentence in kept.split_off(1) {
            if !advice.contains(&sentence) {
                advice.push(sentence);
                kept.push(sentence);
            }
        }
        parts.push(kept.join(". "));
    }
    parts.reverse();
    parts.join("; ")
}

/// Splits `message` into one or more sentences. A period within a quoted name ends no sentence.
fn split_sentences(message: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    for (at, letter) in message.char_indices() {
        if letter == '"' && !message[..at].ends_with('\\') {
            is_quoted = !is_quoted;
        } else if !is_quoted && message[at..].starts_with(". ") {
            found.push(&message[start..at]);
            start = at + 2;
        }
    }
    found.push(&message[start..]);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_advice_is_printed_once_after_the_last_matching_error() {
        let errors = ["a failed. Retry", "b failed. Wait. Retry", "c is down"];
        assert_eq!(
            join_errors(&errors.map(str::to_owned)),
            "a failed; b failed. Wait. Retry; c is down"
        );
    }

    #[test]
    fn advice_splitting_keeps_a_quoted_name_with_a_period_intact() {
        let errors = ["no \"a. x\". Retry", "no \"b. x\". Retry"];
        assert_eq!(
            join_errors(&errors.map(str::to_owned)),
            "no \"a. x\"; no \"b. x\". Retry"
        );
    }
}
