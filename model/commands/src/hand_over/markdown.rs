//! Formats the report of a hand-over folder as Markdown, for an issue tracker.

use super::{Contents, SCRIPT, tool_version};
use crate::program::Program;
use schism_core::quote::{markdown, markdown_code};
use schism_report::html_report::Article;

/// A block of code that nothing in the text can end.
fn block(text: &str) -> String {
    let longest = text.split(|letter| letter != '`').map(str::len).max().unwrap_or_default();
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}text\n{}\n{fence}", text.trim_end())
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.map(|item| format!("- {item}")).collect::<Vec<String>>().join("\n")
}

/// `events` is the report from its timeline on.
pub(super) fn report(
    article: &Article,
    events: &str,
    contents: &Contents,
    program: &Program,
) -> String {
    let mut parts = vec![format!("# {}: {}", markdown(&article.name), markdown(&article.headline))];
    let paragraph = |text: &String| if text.contains('\n') { block(text) } else { markdown(text) };
    parts.extend(article.paragraphs.iter().map(paragraph));
    // The text before the timeline has the same paragraphs.
    let rest =
        if events.is_empty() || article.paragraphs.is_empty() { &article.report } else { events };
    parts.extend(["## What happened".to_owned(), block(rest), "## Versions".to_owned()]);
    let versions = std::iter::once(tool_version(program)).chain(contents.versions.0.clone());
    parts.push(list(versions.map(|line| markdown(&line))));
    parts.push("## The attached folder".to_owned());
    let tried = contents.replay.iter().map(|sentence| format!("; {}", markdown(sentence)));
    let codes =
        |files: &[String]| Vec::from_iter(files.iter().map(|it| markdown_code(it))).join(", ");
    let mut items = vec![
        format!("`sh {SCRIPT}` repeats the failure with Schism{}.", tried.collect::<String>()),
        "`page.html` shows it in a browser, and `run.schedule` has its steps.".to_owned(),
        "`history.txt` has the requests, and each `.log` the output of a node.".to_owned(),
        format!("Data: {}.", contents.data),
    ];
    for (label, files) in [
        ("Copied", &contents.copied),
        ("With passwords", &contents.with_passwords),
        ("Not redacted, so they may hold secrets", &contents.verbatim),
    ] {
        items.extend((!files.is_empty()).then(|| format!("{label}: {}.", codes(files))));
    }
    parts.push(list(items.into_iter()));
    parts.join("\n\n") + "\n"
}
