//! Parses a YAML file in bounded time, compatibly with Go's YAML library.
//!
//! That library silently drops the earlier value of a repeated key, and all documents after the
//! first. Either can remove the demand for client certificates, so this parser refuses both.

use quorate_engine::internal::{decode_text, with_lf_line_endings};
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;
use std::str::Chars;
use yaml_rust2::Yaml;
use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::{ScanError, Scanner, TScalarStyle, Token, TokenType};

const DEPTH_MAX: usize = 64;
/// The maximum total size (bytes plus nodes) that alias expansion may add to a YAML document.
const ALIAS_EXPANSION_SIZE_MAX: usize = 1 << 20;
/// The maximum total number of bytes scanned while fixing whitespace. Each fix rescans the whole
/// text.
const WHITESPACE_SCAN_BYTES_MAX: usize = 4 << 20;

/// A YAML mapping, sorted in the order in which etcd applies the keys.
pub type Mapping = BTreeMap<String, Rc<Node>>;

#[derive(PartialEq)]
pub enum Node {
    /// A YAML scalar. Null is represented as the empty string.
    Text(String),
    List(Vec<Rc<Node>>),
    Section(Mapping),
}

impl Node {
    pub fn is_empty(&self) -> bool {
        match self {
            Self::Text(text) => text.is_empty(),
            Self::List(all) => all.is_empty(),
            Self::Section(all) => all.is_empty(),
        }
    }
}

/// A YAML node, with its size and depth after alias expansion.
#[derive(Clone)]
struct SizedNode {
    node: Rc<Node>,
    size: usize,
    depth: usize,
    /// The line on which a scalar starts.
    line: usize,
}

struct Reader<'a> {
    parser: Parser<Chars<'a>>,
    anchors: HashMap<usize, SizedNode>,
    alias_expansion_size: usize,
    line: usize,
}

/// Parses a file that has one YAML document.
pub fn parse_file(bytes: &[u8]) -> Result<Rc<Node>, String> {
    let text =
        decode_text(bytes, scalars).map_err(|error| format!("line {}: {error}", error.line()))?;
    let text = insert_required_whitespace(with_lf_line_endings(&text));
    check_no_break_spaces(&text)?;
    let mut reader = Reader {
        parser: Parser::new_from_str(&text),
        anchors: HashMap::new(),
        alias_expansion_size: 0,
        line: 1,
    };
    let first = reader.parse_document()?;
    while let Some((line, later)) = reader.parse_document()? {
        if !later.is_empty() {
            return Err(format!(
                "line {line}: a second document begins here, which etcd would ignore. Remove the \
                 separator `---` to use its settings, or remove them"
            ));
        }
    }
    Ok(first.map_or_else(|| Node::Text(String::new()).into(), |(_, node)| node))
}

/// Refuses a no-break space outside of quotes and comments. Text from a web page often has them,
/// and YAML takes them for letters, so an indented key would leave its section.
fn check_no_break_spaces(text: &str) -> Result<(), String> {
    let has_one = |line: &str| {
        line.chars()
            .take_while(|c| !"#\"'".contains(*c))
            .any(|c| c == '\u{a0}')
    };
    match text.lines().position(has_one) {
        Some(index) => Err(format!(
            "line {}: the line has a no-break space (U+00A0). Replace it with an ordinary space",
            index + 1
        )),
        None => Ok(()),
    }
}

/// Returns the keys and values in `text`, each with its line number.
fn scalars(text: &str) -> Vec<(usize, String)> {
    // The scanner would take a NUL for the end of the file, and hide it.
    if let Some((before, _)) = text.split_once('\0') {
        return vec![(before.split('\n').count(), "\0".to_owned())];
    }
    let text = insert_required_whitespace(with_lf_line_endings(text));
    let scalar = |Token(place, token)| match token {
        TokenType::Scalar(_, value) => Some((place.line(), value)),
        _ => None,
    };
    Scanner::new(text.chars()).filter_map(scalar).collect()
}

/// Inserts whitespace that the YAML standard requires but Go's parser does not, preserving values
/// and line numbers.
fn insert_required_whitespace(mut text: String) -> String {
    let mut read = 0;
    while read < WHITESPACE_SCAN_BYTES_MAX {
        let mut scanner = Scanner::new(text.chars());
        scanner.by_ref().for_each(drop);
        match scanner
            .get_error()
            .and_then(|error| fix_whitespace_error(&text, &error))
        {
            Some(repaired) => text = repaired,
            None => break,
        }
        read += text.len();
    }
    text
}

/// Tries to fix a YAML scan error by inserting spaces. Returns `None` if spaces cannot fix it.
fn fix_whitespace_error(text: &str, error: &ScanError) -> Option<String> {
    let lines = text.split_inclusive('\n').take(error.marker().line() - 1);
    let line: usize = lines.map(str::len).sum();
    let (column, _) = text[line..].char_indices().nth(error.marker().col())?;
    let (before, rest) = text.split_at(line + column);
    let indent = " ".repeat(16);
    let rest = match error.info() {
        "invalid indentation" | "invalid indentation in flow construct" => indent + rest,
        "invalid indentation in quoted scalar" => {
            let (quoted, rest) = rest.split_at(find_closing_quote(rest)?);
            quoted.replace('\n', &format!("\n{indent}")) + rest
        }
        "comments must be separated from other tokens by whitespace" => format!(" {rest}"),
        "':' must be followed by a valid YAML whitespace" => {
            return Some(format!("{} {rest}", before.trim_end_matches('\t')));
        }
        _ => return None,
    };
    Some(format!("{before}{rest}"))
}

/// Returns the index of the closing quote of the quoted string at the start of `text`.
fn find_closing_quote(text: &str) -> Option<usize> {
    let bytes = text.as_bytes();
    let mut at = 1;
    loop {
        match (bytes[0], bytes.get(at..)?) {
            (b'"', [b'\\', ..]) | (b'\'', [b'\'', b'\'', ..]) => at += 2,
            (quote, [byte, ..]) if quote == *byte => return Some(at),
            _ => at += 1,
        }
    }
}

/// Normalizes an unquoted YAML scalar: null becomes empty, and integers and booleans take their
/// canonical form.
fn normalize_plain_scalar(text: String) -> String {
    match Yaml::from_str(&text) {
        _ if ["", "~", "null", "Null", "NULL"].contains(&&*text) => String::new(),
        Yaml::Integer(number) => number.to_string(),
        Yaml::Boolean(is_set) => is_set.to_string(),
        _ => text,
    }
}

impl Reader<'_> {
    fn next_event(&mut self) -> Result<Event, String> {
        let (event, place) = self.parser.next_token().map_err(|e| e.to_string())?;
        self.line = place.line();
        Ok(event)
    }

    fn error_at_line(&self, cause: &str) -> String {
        format!("line {}: {cause}", self.line)
    }

    /// Parses the next YAML document, and returns it with its first line. Returns `None` at the end
    /// of the file.
    fn parse_document(&mut self) -> Result<Option<(usize, Rc<Node>)>, String> {
        loop {
            match self.next_event()? {
                Event::DocumentStart => {
                    let line = self.line;
                    return Ok(self.parse_value(0)?.map(|value| (line, value.node)));
                }
                Event::StreamEnd => return Ok(None),
                _ => {}
            }
        }
    }

    /// Parses the next YAML value. Returns `None` at the end of a sequence or mapping.
    fn parse_value(&mut self, level: usize) -> Result<Option<SizedNode>, String> {
        if level > DEPTH_MAX {
            return Err(self.error_at_line("the values are nested too deeply"));
        }
        let mut size = 1;
        let mut depth = 0;
        let mut children = |reader: &mut Self| {
            let mut all = Vec::new();
            while let Some(child) = reader.parse_value(level + 1)? {
                (size, depth) = (size + child.size, depth.max(child.depth + 1));
                all.push(child);
            }
            Ok::<_, String>(all)
        };
        let (node, anchor) = match self.next_event()? {
            Event::Alias(anchor) => return self.resolve_alias(anchor, level).map(Some),
            Event::SequenceStart(anchor, _) => {
                let items = children(self)?.into_iter().map(|item| item.node);
                (Node::List(items.collect()), anchor)
            }
            Event::MappingStart(anchor, _) => {
                (Node::Section(build_mapping(&children(self)?)?), anchor)
            }
            Event::Scalar(text, style, anchor, tag) => {
                size += text.len();
                let is_plain =
                    style == TScalarStyle::Plain && tag.is_none_or(|tag| tag.suffix != "str");
                (
                    Node::Text(if is_plain {
                        normalize_plain_scalar(text)
                    } else {
                        text
                    }),
                    anchor,
                )
            }
            _ => return Ok(None),
        };
        let node = Rc::new(node);
        let value = SizedNode {
            node,
            size,
            depth,
            line: self.line,
        };
        self.anchors.insert(anchor, value.clone());
        Ok(Some(value))
    }

    fn resolve_alias(&mut self, anchor: usize, level: usize) -> Result<SizedNode, String> {
        let value = self.anchors.get(&anchor).cloned();
        let value = value.ok_or_else(|| self.error_at_line("an anchor contains itself"))?;
        self.alias_expansion_size += value.size;
        if self.alias_expansion_size > ALIAS_EXPANSION_SIZE_MAX || level + value.depth > DEPTH_MAX {
            return Err(self.error_at_line("the aliases expand too far"));
        }
        Ok(value)
    }
}

/// Builds a mapping from alternating keys and values. A key may override one that the merge key
/// `<<` has added before it. Any other repetition, in any case of the letters, must lose nothing.
fn build_mapping(children: &[SizedNode]) -> Result<Mapping, String> {
    let mut section = Mapping::new();
    let mut written = HashMap::<String, (usize, &Rc<Node>)>::new();
    for [SizedNode { node, line, .. }, value] in children.as_chunks::<2>().0 {
        let Node::Text(key) = &**node else {
            return Err(format!("line {line}: a mapping key is not a string"));
        };
        let is_merge = key == "<<";
        let entries = if is_merge {
            merged_entries(&value.node).ok_or_else(|| {
                format!("line {line}: the merge key `<<` needs a mapping or a list of mappings")
            })?
        } else {
            BTreeMap::from([(key, &value.node)])
        };
        for (key, value) in entries {
            if let Some((first, earlier)) = written.get(&key.to_lowercase())
                && !earlier.is_empty()
                && *earlier != value
            {
                return Err(format!(
                    "line {line}: {key} is set again, which would drop its value of line {first}. \
                     Combine the two, or remove one"
                ));
            }
            if !is_merge {
                written.insert(key.to_lowercase(), (*line, value));
            }
            section.insert(key.clone(), Rc::clone(value));
        }
    }
    Ok(section)
}

/// Returns the entries that a merge key with this value adds. In a list, earlier mappings win.
fn merged_entries(value: &Rc<Node>) -> Option<BTreeMap<&String, &Rc<Node>>> {
    let sources = match &**value {
        Node::List(all) => all,
        _ => std::slice::from_ref(value),
    };
    let mut entries = BTreeMap::new();
    for source in sources.iter().rev() {
        let Node::Section(keys) = &**source else {
            return None;
        };
        entries.extend(keys);
    }
    Some(entries)
}
