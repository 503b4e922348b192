//! A small Markdown parser that extracts headings, code blocks and commands from the documentation.

use std::fs;
use std::path::{Path, PathBuf};

/// A Markdown file of the documentation.
pub struct Page {
    /// The file's path relative to the repository root.
    pub name: String,
    pub text: String,
}

/// A fenced code block.
#[derive(Clone)]
pub struct Block {
    /// The text of the closest heading above the block.
    pub section: String,
    /// The language tag after the opening fence.
    pub language: String,
    pub code: String,
}

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Reads all documentation pages for users and developers.
pub fn pages() -> Vec<Page> {
    let mut names = vec!["README.md".to_owned(), "CONTRIBUTING.md".to_owned()];
    let lists = [
        "SECURITY.md",
        "engine/node/tests/cases.md",
        "engine/raft/tests/conformance.md",
        "engine/node/tests/interop/README.md",
    ];
    names.extend(lists.map(str::to_owned));
    let mut dirs = vec!["docs".to_owned(), "perf-reports".to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(root().join(&dir)).expect("a directory") {
            let entry = entry.expect("an entry");
            let name = format!("{dir}/{}", entry.file_name().to_string_lossy());
            if entry.path().is_dir() {
                dirs.push(name);
            } else if name.ends_with(".md") {
                names.push(name);
            }
        }
    }
    names.iter().map(|name| Page::read(name)).collect()
}

/// Returns the parts of `text` that are enclosed in backticks.
pub fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

impl Page {
    pub fn read(name: &str) -> Self {
        let text = fs::read_to_string(root().join(name)).expect(name);
        Self {
            name: name.to_owned(),
            text,
        }
    }

    /// Returns the text of the page's headings.
    pub fn headings(&self) -> Vec<&str> {
        let mut is_code = false;
        let is_heading = |line: &&str| {
            is_code ^= line.trim_start().starts_with("```");
            !is_code && line.starts_with('#')
        };
        let headings = self.text.lines().filter(is_heading);
        headings
            .map(|line| line.trim_start_matches('#').trim())
            .collect()
    }

    pub fn blocks(&self) -> Vec<Block> {
        let mut blocks = Vec::new();
        let mut section = String::new();
        let mut open: Option<(usize, Block)> = None;
        for line in self.text.lines() {
            let indent = line.len() - line.trim_start().len();
            match (&mut open, line.trim_start().strip_prefix("```")) {
                (Some(_), Some(_)) => blocks.extend(open.take().map(|(_, block)| block)),
                (Some((indent, block)), None) => {
                    block.code += line.get(*indent..).unwrap_or_default();
                    block.code.push('\n');
                }
                (None, Some(language)) => {
                    let block = Block {
                        section: section.clone(),
                        language: language.to_owned(),
                        code: String::new(),
                    };
                    open = Some((indent, block));
                }
                (None, None) if line.starts_with('#') => {
                    section = line.trim_start_matches('#').trim().to_owned();
                }
                (None, None) => {}
            }
        }
        blocks
    }

    /// Returns the page's potential commands: the lines of its shell blocks, and its inline code.
    pub fn commands(&self) -> Vec<String> {
        let blocks = self.blocks();
        let shell = blocks.iter().filter(|block| block.language == "sh");
        let lines = shell.flat_map(|block| {
            let whole = block.code.replace("\\\n", " ");
            let lines: Vec<_> = whole.lines().map(str::to_owned).collect();
            lines
        });
        let mut text = self.text.clone();
        for block in &blocks {
            text = text.replace(&block.code, "");
        }
        let inline = code_spans(&text).map(str::to_owned);
        lines.chain(inline).collect()
    }
}
