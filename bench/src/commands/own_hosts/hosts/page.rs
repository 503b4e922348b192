//! Builds an HTML page that needs no other file.

use crate::measure::Outcome;
use crate::measure::sweep::summary::Table;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::path::Path;

const HTML_HEAD: &str = r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Quorate on three hosts</title>
<style>
body { font: 16px/1.5 sans-serif; max-width: 1000px; margin: 2em auto; padding: 0 1em; }
h2 { margin-top: 2em; }
img { width: 100%; }
table { border-collapse: collapse; margin: 1em 0; display: block; overflow-x: auto; }
th, td { border-bottom: 1px solid #ccc; padding: .25em 1.5em .25em 0; text-align: left; }
.failure { background: #fde7e7; padding: 1em; white-space: pre-wrap; }
.finding { background: #fdf1d8; padding: .6em 1em; font-weight: bold; }
</style>
<h1>Quorate on three hosts</h1>
"#;

/// The start of the notice on the page of a run that has not finished.
const UNFINISHED_NOTICE: &str = "<p class=\"failure\">The run ";

/// Returns whether `html` is a page of a run that failed or was interrupted.
pub(super) fn is_unfinished(html: &str) -> bool {
    html.strip_prefix(HTML_HEAD)
        .is_some_and(|body| body.starts_with(UNFINISHED_NOTICE))
}

#[derive(Default)]
pub(super) struct Page {
    body: String,
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}

impl Page {
    fn add_element(&mut self, tag: &str, text: &str) {
        self.body += &format!("<{tag}>{}</{tag}>\n", escape(text));
    }

    pub(super) fn add_heading(&mut self, text: &str) {
        self.add_element("h2", text);
    }

    pub(super) fn add_paragraph(&mut self, text: &str) {
        self.add_element("p", text);
    }

    pub(super) fn add_warning(&mut self, text: &str) {
        self.body += &format!("<p class=\"finding\">{}</p>\n", escape(text));
    }

    pub(super) fn append(&mut self, other: &Self) {
        self.body += &other.body;
    }

    pub(super) fn add_table(&mut self, table: &Table) {
        self.body += "<table>\n";
        for (index, row) in table.iter().enumerate() {
            self.body += "<tr>\n";
            for cell in row {
                self.add_element(if index == 0 { "th" } else { "td" }, cell);
            }
        }
        self.body += "</table>\n";
    }

    pub(super) fn add_collapsed_table(&mut self, summary: &str, table: &Table) {
        self.body += "<details>\n";
        self.add_element("summary", summary);
        self.add_table(table);
        self.body += "</details>\n";
    }

    /// Embeds the SVG file at `path`.
    pub(super) fn embed_svg(&mut self, path: &Path, description: &str) -> Outcome<()> {
        let data = BASE64_STANDARD.encode(std::fs::read(path)?);
        let description = escape(description);
        self.body +=
            &format!("<img alt=\"{description}\" src=\"data:image/svg+xml;base64,{data}\">\n");
        Ok(())
    }

    pub(super) fn add_links(&mut self, files: &[String]) {
        let links = files
            .iter()
            .map(|file| format!("<a href=\"{0}\">{0}</a>", escape(file)));
        self.body += &format!(
            "<p>Next to this page: {}</p>\n",
            Vec::from_iter(links).join(", ")
        );
    }

    /// Returns the HTML. `unfinished` continues the sentence "The run", if steps are missing.
    pub(super) fn into_html(self, unfinished: Option<&str>) -> String {
        let notice = unfinished.map(|state| format!("{UNFINISHED_NOTICE}{}</p>\n", escape(state)));
        format!(
            "{HTML_HEAD}{}{}</html>\n",
            notice.unwrap_or_default(),
            self.body
        )
    }
}
