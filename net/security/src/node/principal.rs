//! Principals and their syntax in ACL rules, including the detection of likely typos.

use crate::tls::certificate::is_rfc2253_keyword;

/// The principal of a client with neither a certificate nor a SASL login.
pub(crate) const ANONYMOUS: &str = "User:ANONYMOUS";

/// A client's identity, in the form `User:NAME`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Principal {
    /// The name, without the prefix `User:`.
    pub name: String,
    /// The name that release 0.2.0 gave to the same certificate, if it differs. Rules may use both.
    pub legacy_name: Option<String>,
}

impl Principal {
    /// Creates a principal from a user name without the `User:` prefix.
    pub fn from_user_name(name: &str) -> Self {
        Self {
            name: format!("User:{name}"),
            legacy_name: None,
        }
    }

    pub(crate) fn anonymous() -> Self {
        Self {
            name: ANONYMOUS.to_owned(),
            legacy_name: None,
        }
    }

    pub(crate) fn matches_name(&self, name: &str) -> bool {
        self.name == name || self.legacy_name.as_deref() == Some(name)
    }
}

const QUOTE_PAIRS: [(char, char); 5] =
    [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’'), ('„', '“')];

/// Strips the `User:` prefix, ignoring case.
fn strip_user_prefix(text: &str) -> Option<&str> {
    let (kind, name) = text.split_once(':')?;
    let is_prefix = kind.trim_end().eq_ignore_ascii_case("user");
    is_prefix.then(|| name.trim_start())
}

/// Returns the contents of a quoted string that is followed by at most a comment.
fn strip_quotes(text: &str) -> Option<&str> {
    let (inner, close) =
        (QUOTE_PAIRS.iter()).find_map(|(open, close)| Some((text.strip_prefix(*open)?, *close)))?;
    let ends_line = |at: &usize| strip_comment(&inner[at + close.len_utf8()..]).is_empty();
    let mut ends = inner.match_indices(close).map(|(at, _)| at);
    ends.find(ends_line).map(|at| &inner[..at])
}

/// Strips a trailing comment, which starts at a `#` after whitespace. In certificate subjects, `#`
/// only follows `=` or `\`.
fn strip_comment(text: &str) -> &str {
    let mut marks = text.match_indices('#').map(|(at, _)| at);
    let start = marks.find(|at| text[..*at].ends_with(char::is_whitespace));
    text[..start.unwrap_or(text.len())].trim()
}

/// Returns whether `name` is a subject with extra spaces, such as `CN = a, O = b` for `CN=a,O=b`.
fn is_subject_with_extra_spaces(name: &str) -> bool {
    let has_key = |part: &str| {
        let key = part.split_once('=').map_or("", |(key, _)| key.trim());
        !key.is_empty() && key.chars().all(|c| c.is_ascii_uppercase())
    };
    let name = name.replace("\\,", "_").replace("\\=", "_");
    let mut parts = name.split(',').filter(|part| has_key(part));
    parts.any(|part| part.starts_with(' ') || part.contains(" =") || part.contains("= "))
}

/// Returns whether `name` appears to have stray words. `John Smith` and `CN=a,O=b c` are plausible
/// names, but `eve bob` is not.
fn has_stray_words(name: &str) -> bool {
    let is_capitalised = |word: &str| word.starts_with(char::is_uppercase);
    let is_name = if name.contains('=') {
        !name.ends_with([')', ']'])
    } else {
        name.split_whitespace().all(is_capitalised)
    };
    name.contains(char::is_whitespace) && !is_name
}

/// Returns whether `name` spells `ANONYMOUS` or `CN=` in the wrong case.
fn has_miscased_keyword(name: &str) -> bool {
    let is_anonymous = name.eq_ignore_ascii_case("anonymous") && name != "ANONYMOUS";
    is_anonymous || name.split(',').any(|part| part.starts_with("cn="))
}

/// Returns whether `name` looks like a certificate subject but is not in Java's format.
fn is_noncanonical_subject(name: &str) -> bool {
    let name = name.replace("\\\\", "_");
    let name = name.replace("\\,", "_").replace("\\+", "_");
    let is_attribute = |part: &str| {
        part.split_once('=').is_some_and(|(key, value)| {
            let is_number =
                key.contains('.') && key.chars().all(|c| c == '.' || c.is_ascii_digit());
            (is_number || is_rfc2253_keyword(key)) && !value.starts_with('"')
        })
    };
    name.contains("CN=") && !name.split([',', '+']).all(is_attribute)
}

/// Describes the likely typo in an unquoted name, if any. Deny rules are checked more strictly,
/// because a typo there leaves access open.
fn describe_likely_typo(name: &str, is_denied: bool) -> Option<&'static str> {
    let is_invisible = |c| {
        matches!(
            c,
            '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}' | '\u{ad}'
        )
    };
    let is_quote = |c| {
        QUOTE_PAIRS
            .iter()
            .any(|(open, close)| [*open, *close].contains(&c))
    };
    let has_open_end = |marks: &[char]| {
        let before = name.strip_suffix(marks);
        before.is_some_and(|before| !before.ends_with('\\'))
    };
    let is_subject = name.contains('=');
    let is_list = !is_subject && name.trim_end_matches([',', ';']).contains([',', ';']);
    let has_remark = [" //", " ;", " --"].iter().any(|mark| name.contains(mark))
        || (!is_subject && name.contains('#'));
    Some(if name.contains(is_invisible) {
        "has an invisible character. Type it again"
    } else if name.starts_with(is_quote) || has_open_end(&['"', '”']) {
        "has an unmatched quote"
    } else if name.to_lowercase().contains("user:") || is_list {
        "names several users. Write one entry for each"
    } else if name != "*" && name.ends_with('*') {
        "ends with *, but only User:* stands for several users"
    } else if has_remark || has_open_end(&[',', ';']) {
        "has extra text after the name. A comment begins with a space and #"
    } else if name.starts_with('/') && is_subject {
        "is a subject in OpenSSL's format. Write /O=b/CN=a as CN=a,O=b"
    } else if is_subject_with_extra_spaces(name) {
        "has spaces that a certificate's subject name would not have. Write it as CN=a,O=b"
    } else if is_denied && has_stray_words(name) {
        "has several words. Write one ACL for each user, and begin a comment with a space and #"
    } else if is_denied && name.ends_with(['\'', '’']) {
        "has an unmatched quote"
    } else if is_denied && has_miscased_keyword(name) {
        "has the wrong case. Write CN=a,O=b, or ANONYMOUS"
    } else if is_denied && is_noncanonical_subject(name) {
        "is not a subject in Java's format. Leave out subject=, and write a comma in a value as \
         \\, and emailAddress as 1.2.840.113549.1.9.1=#HEX. The node logs the name of each denied \
         user"
    } else {
        return None;
    })
}

/// Parses the principal at the end of a rule into `User:NAME`. A quoted name is taken literally.
///
/// # Errors
/// Fails if the text is malformed or probably a typo.
pub(crate) fn parse_principal(text: &str, is_denied: bool) -> Result<String, String> {
    let named = strip_user_prefix(text);
    let name = match (named.and_then(strip_quotes), strip_quotes(text)) {
        (Some(name), _) => name,
        (None, Some(whole)) => strip_user_prefix(whole).unwrap_or(whole),
        (None, None) => {
            let whole = strip_comment(text);
            let name = strip_user_prefix(whole).unwrap_or(whole);
            let kind = whole.split_once(':').filter(|_| named.is_none());
            if kind.is_some_and(|(kind, _)| kind.chars().all(char::is_alphabetic)) {
                return Err(format!(
                    "{whole:?} is not User:NAME. User is the only supported principal type"
                ));
            }
            if let Some(slip) = describe_likely_typo(name, is_denied) {
                return Err(format!(
                    "{whole:?} {slip}. If the name is correct, write it as User:\"NAME\""
                ));
            }
            name
        }
    };
    if name.is_empty() || text.starts_with('#') || name.contains(char::is_control) {
        Err(format!("{text:?} is not User:NAME"))
    } else {
        Ok(format!("User:{name}"))
    }
}

/// Formats a principal so that [`parse_principal`] reads it back, adding quotes if needed.
pub(crate) fn format_principal(principal: &str, is_denied: bool) -> String {
    if parse_principal(principal, is_denied).is_ok_and(|read| read == principal) {
        principal.to_owned()
    } else {
        format!(
            "User:\"{}\"",
            principal.strip_prefix("User:").unwrap_or(principal)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_spellings_of_a_principal_are_accepted() {
        for text in [
            "eve",
            "user: eve\t# left the team: it's over",
            "\"User:eve\"",
            "User:'eve' # 'quoted'",
            "“User:eve”",
        ] {
            assert_eq!(
                parse_principal(text, true).as_deref(),
                Ok("User:eve"),
                "{text}"
            );
        }
        for name in [
            r"CN=a\#b,O=Ex\, Inc",
            "1.2.3=#0c0161",
            r"1.2.3=#0c0161,CN=a\+b+UID=c\\,O=d",
            "o'brien",
            "John Smith",
            "CN=*.example,O=b",
            "*",
        ] {
            assert_eq!(parse_principal(name, true), Ok(format!("User:{name}")));
        }
    }

    #[test]
    fn likely_typos_in_a_principal_are_refused_unless_quoted() {
        for name in [
            "eve,User:bob",
            "eve, bob",
            "eve bob",
            "eve'",
            "cn=eve",
            "anonymous",
            "eve (left)",
            "CN=eve (left)",
            "eve#left",
            "eve -- left",
            "/CN=eve",
            "ev*",
            "eve // left",
            "eve;",
            "CN = eve",
            "CN=eve, O=x",
            "emailAddress=e@x.org,CN=eve",
            "subject=CN=eve",
            "CN=eve,O=Acme, Inc",
            "CN=eve,O=\"Acme\",C=DE",
            "e\u{200b}ve",
            "\"eve",
        ] {
            let principal = format!("User:{name}");
            assert!(parse_principal(&principal, true).is_err(), "{name}");
            assert_eq!(
                parse_principal(&format_principal(&principal, true), true),
                Ok(principal)
            );
        }
        for text in [
            "User:",
            "User: # nobody",
            "# nobody",
            "Group:admins",
            "Usr:eve",
        ] {
            assert!(parse_principal(text, true).is_err(), "{text}");
        }
    }
}
