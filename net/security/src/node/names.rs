//! Maps certificate subjects to user names (`ssl.principal.mapping.rules`).

use crate::SecurityError;
use crate::node::principal::Principal;
use crate::tls::certificate::CertificateInfo;
use regex::Regex;

/// An ordered list of principal mapping rules. The first match wins.
#[derive(Clone, Debug)]
pub(super) struct PrincipalMappingRules(Vec<PrincipalMappingRule>);

#[derive(Clone, Debug)]
enum PrincipalMappingRule {
    /// Keeps the subject unchanged.
    Default,
    Replace {
        pattern: Regex,
        by: String,
        case: fn(&str) -> String,
    },
}

impl PrincipalMappingRules {
    /// Reads `RULE:PATTERN/REPLACEMENT/[LU]` and `DEFAULT`, separated by commas.
    pub(super) fn parse(text: &str) -> Result<Self, SecurityError> {
        let mut rules = Vec::new();
        let mut rest = text.trim();
        while !rest.is_empty() {
            rest = if let Some(after) = rest.strip_prefix("DEFAULT") {
                rules.push(PrincipalMappingRule::Default);
                after
            } else {
                let fault = || SecurityError::new(format!("{rest:?} is not RULE:PATTERN/NAME/"));
                let after = rest.strip_prefix("RULE:").ok_or_else(fault)?;
                let (pattern, after) = split_at_slash(after).ok_or_else(fault)?;
                let (by, after) = split_at_slash(after).ok_or_else(fault)?;
                let (case, after): (fn(&str) -> String, _) = match after.as_bytes().first() {
                    Some(b'L') => (str::to_lowercase, &after[1..]),
                    Some(b'U') => (str::to_uppercase, &after[1..]),
                    _ => (str::to_owned, after),
                };
                let whole = Regex::new(&format!("^(?:{pattern})$"));
                let pattern = whole.map_err(|_| {
                    SecurityError::new(format!("{pattern:?} is not a valid regular expression"))
                })?;
                rules.push(PrincipalMappingRule::Replace {
                    pattern,
                    by: add_braces_to_capture_refs(by),
                    case,
                });
                after
            };
            rest = rest.trim_start_matches([',', ' ', '\t', '\n', '\r']);
        }
        if rules.is_empty() {
            rules.push(PrincipalMappingRule::Default);
        }
        Ok(Self(rules))
    }

    /// Returns the principal for a certificate, if a rule matches.
    pub(super) fn certificate_principal(&self, details: &CertificateInfo) -> Option<Principal> {
        let user = |subject| self.map_subject(subject).map(|name| format!("User:{name}"));
        let name = user(&details.subject);
        let former = user(&details.legacy_subject);
        let name = name.or_else(|| former.clone())?;
        let legacy_name = former.filter(|former| *former != name);
        Some(Principal { name, legacy_name })
    }

    /// Maps a subject to a user name, if a rule matches.
    pub(super) fn map_subject(&self, name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| match rule {
            PrincipalMappingRule::Default => Some(name.to_owned()),
            PrincipalMappingRule::Replace { pattern, by, case } => {
                let short = pattern.is_match(name).then(|| pattern.replace(name, by))?;
                Some(case(&short))
            }
        })
    }
}

/// Splits `text` at the first unescaped slash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    for (at, c) in text.char_indices() {
        if c == '/' && !is_escaped {
            return Some((&text[..at], &text[at + 1..]));
        }
        is_escaped = c == '\\' && !is_escaped;
    }
    None
}

/// Rewrites `$1` as `${1}`, so that following letters are not parsed as part of the capture group's
/// name.
fn add_braces_to_capture_refs(by: &str) -> String {
    let mut text = String::new();
    let mut rest = by;
    while let Some(at) = rest.find('$') {
        let digits = rest[at + 1..]
            .bytes()
            .take_while(u8::is_ascii_digit)
            .count();
        let end = at + 1 + digits;
        text.push_str(&rest[..at]);
        match digits {
            0 => text.push_str("$$"),
            _ => text.push_str(&format!("${{{}}}", &rest[at + 1..end])),
        }
        rest = &rest[end..];
    }
    text + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_matching_rule_maps_the_subject_to_a_user() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, \
                     RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2x/L,RULE:^.*[Cc][Nn]=([a-z.]*).*$/$1/U, \
                     DEFAULT";
        let rules = PrincipalMappingRules::parse(rules).unwrap();
        for (name, short) in [
            ("CN=kafka1,OU=ServiceUsers,O=Example", "kafka1"),
            ("CN=Admin,OU=Ops,O=Example", "admin@opsx"),
            ("cn=joe,OU=x", "JOE"),
            ("O=Example", "O=Example"),
        ] {
            assert_eq!(rules.map_subject(name).as_deref(), Some(short));
        }
    }

    #[test]
    fn subject_without_a_matching_rule_maps_to_no_user() {
        let rules = PrincipalMappingRules::parse("RULE:^CN=(.*)$/$1/").unwrap();
        assert_eq!(rules.map_subject("O=x"), None);
        let all = PrincipalMappingRules::parse("").unwrap();
        assert_eq!(all.map_subject("O=x").as_deref(), Some("O=x"));
    }

    #[test]
    fn invalid_mapping_rule_is_named_in_the_error() {
        for text in ["RULE:^CN=(.*)$", "RULE:(/x/", "cn"] {
            assert!(PrincipalMappingRules::parse(text).is_err(), "{text}");
        }
    }
}
