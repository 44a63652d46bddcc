//! `schism docs`: prints and searches the manual that a program has embedded, and chooses the topic to which an error
//! refers.

use crate::Cli;
use crate::args::Command;
use crate::console::{CliError, Console, Exit};
use crate::list::push_section;
use clap::{CommandFactory, Parser};
use markdown::{Section, links, sections};
use schism_search::saved_failure::is_target_file;
use std::cmp::Reverse;

mod markdown;

/// The table of contents, in the format of mdBook.
const CONTENTS: &str = "SUMMARY.md";
/// Number of sections that a search prints without `--all`.
const RESULTS_MAX: usize = 10;
/// Short names for sections, which messages and the API documentation use.
const SHORT_TOPICS: [(&str, &str); 3] = [
    ("history-formats", "check-a-history#formats"),
    ("proptest-state-machine", "check-your-own-system#use-proptest-strategies-and-state-machines"),
    ("quickstart", "overview#quick-start"),
];

/// Print or search the manual
#[derive(Parser)]
struct Docs {
    /// A page (`faults`), a section (`target-files#clients`), an example
    /// file, or words to search for [default: list all pages]
    #[arg(verbatim_doc_comment)]
    topic: Vec<String>,
    /// Search for the words even if they name a page
    #[arg(long, requires = "topic")]
    search: bool,
    /// List all sections that match, not only the best ten
    #[arg(long, requires = "topic")]
    all: bool,
}

impl Cli {
    /// Adds the command `docs`. Each file has its path below the manual's directory, and its text.
    pub fn manual(mut self, files: &'static [(&'static str, &'static str)]) -> Cli {
        self.has_manual = true;
        self.command("docs", "Print or search the manual", move |words, streams| {
            let mut console = Console::new(streams, Default::default());
            let result = match Docs::try_parse_from(words) {
                Ok(args) => {
                    let text = Manual { files }.look_up(&args);
                    text.and_then(|text| console.print(&text)).map(|()| Exit::Passed)
                }
                Err(error) => crate::args::Usage(error).print(&mut console),
            };
            console.exit_code(result)
        })
        .with_options(Docs::command)
    }
}

/// The topic for those errors of a command that name none themselves.
pub(crate) fn topic_of_command(command: &Command) -> &'static str {
    match command {
        Command::Check(check) => {
            let topic = check.targets.iter().find_map(|name| topic_of_target(name));
            topic.unwrap_or("command-line#check")
        }
        Command::Show { name, .. } => topic_of_target(name).unwrap_or("command-line"),
        Command::Replay(_) | Command::Confirm(_) | Command::Shrink(_) => "schedule-format",
        Command::Inspect(_) => "debugging",
        Command::History(_) => "history-formats",
        Command::Init(_) => "command-line#init",
        Command::List(_) => "command-line#list",
        Command::Report(_) => "command-line#report",
        Command::Explore(_) => "command-line#explore",
        Command::Matrix(_) => "command-line#matrix",
        Command::Calibrate(_) => "command-line#calibrate",
        Command::Completions { .. } => "command-line",
    }
}

/// The topic for a command line that cannot be parsed.
pub(crate) fn topic_of_usage(command: Option<&std::ffi::OsString>) -> &'static str {
    const SECTIONS: &str = "command-line#init command-line#list command-line#check command-line#report \
        command-line#replay command-line#inspect command-line#confirm command-line#shrink command-line#matrix \
        command-line#calibrate command-line#explore command-line#history";
    let command = command.and_then(|word| word.to_str());
    SECTIONS.split(' ').find(|topic| topic.rsplit('#').next() == command).unwrap_or("command-line")
}

/// The topic that describes this kind of target; `None` for one that needs no input from the user.
pub(crate) fn topic_of_target(name: &str) -> Option<&'static str> {
    if name.to_ascii_lowercase().ends_with(".toml") {
        Some("target-files")
    } else if is_target_file(name) {
        Some("containers")
    } else if crate::scenario::is_schedule_file(name) {
        Some("schedule-format")
    } else {
        name.starts_with("maelstrom:").then_some("check-maelstrom-nodes")
    }
}

/// The name by which users ask for a file: `faults` for `reference/faults.md`, and the path for an example.
fn topic_of_file(path: &str) -> String {
    match path.strip_suffix(".md") {
        Some("README") => "overview".to_owned(),
        Some(page) => page.rsplit('/').next().unwrap_or(page).to_lowercase(),
        None => path.to_owned(),
    }
}

/// The path in the repository to which a link in a page leads.
fn resolve(page: &str, link: &str) -> String {
    let mut parts: Vec<&str> = ["docs"].into_iter().chain(page.split('/')).collect();
    if !link.is_empty() {
        parts.pop();
    }
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => parts.truncate(parts.len().saturating_sub(1)),
            name => parts.push(name),
        }
    }
    parts.join("/")
}

struct Manual<'m> {
    files: &'m [(&'m str, &'m str)],
}

impl<'m> Manual<'m> {
    fn look_up(&self, args: &Docs) -> Result<String, CliError> {
        let query = args.topic.join(" ").to_lowercase();
        let words: Vec<&str> = query.split_whitespace().collect();
        if words.is_empty() {
            return Ok(self.contents());
        }
        let topic = words.join("-");
        let short = SHORT_TOPICS.iter().find(|(short, _)| *short == topic);
        let topic = short.map_or(&*topic, |(_, section)| section);
        let (name, anchor) = topic.split_once('#').unwrap_or((topic, ""));
        let file = self.files.iter().find(|(path, _)| topic_of_file(path) == topic_of_file(name));
        match file.filter(|_| !args.search) {
            Some((path, text)) if !path.ends_with(".md") => Ok((*text).to_owned()),
            Some((path, text)) if anchor.is_empty() => Ok(self.render(path, text)),
            Some((path, text)) => Ok(self.render(path, &section_text(name, text, anchor)?)),
            None => self.search(&words, if args.all { usize::MAX } else { RESULTS_MAX }),
        }
    }

    fn pages(&self) -> impl Iterator<Item = (&'m str, &'m str)> {
        self.files.iter().copied().filter(|(path, _)| path.ends_with(".md") && *path != CONTENTS)
    }

    fn contents(&self) -> String {
        let contents = self.files.iter().filter(|(path, _)| *path == CONTENTS);
        let mut text =
            "`schism docs TOPIC` prints a page, and `schism docs WORD...` searches.\n".to_owned();
        for part in contents.flat_map(|(_, text)| sections(text)) {
            let rows: Vec<[String; 2]> = links(part.text)
                .into_iter()
                .filter(|link| self.pages().any(|(path, _)| path == link.target))
                .map(|link| [topic_of_file(link.target), link.label.to_owned()])
                .collect();
            push_section(&mut text, part.title, &rows);
        }
        text
    }

    /// Replaces the target of each relative link by the command that prints it.
    fn render(&self, page: &str, text: &str) -> String {
        markdown::replace_links(text, |link| {
            if link.target.contains("://") {
                return format!("[{}]({})", link.label, link.target);
            }
            let (file, anchor) =
                link.target.split_at(link.target.find('#').unwrap_or(link.target.len()));
            let file = resolve(page, file);
            let target = match self.files.iter().find(|it| file.strip_prefix("docs/") == Some(it.0))
            {
                Some((path, _)) => format!("schism docs {}", topic_of_file(path)),
                None => format!("in the repository: {file}"),
            };
            format!("[{}]({target}{anchor})", link.label)
        })
    }

    /// Lists the sections that contain all of these lowercase words, the best first.
    fn search(&self, words: &[&str], limit: usize) -> Result<String, CliError> {
        let mut results = Vec::new();
        for (path, text) in self.pages() {
            let topic = topic_of_file(path);
            for section in sections(text) {
                let Some((score, excerpt)) = match_section(&section, words) else { continue };
                let anchor =
                    if section.level > 1 { format!("#{}", section.anchor) } else { String::new() };
                results.push((score, format!("schism docs {topic}{anchor}\n    {excerpt}\n")));
            }
        }
        if results.is_empty() {
            return Err(self.nothing_found(words));
        }
        results.sort_by_key(|(score, _)| Reverse(*score));
        let omitted = results.len().saturating_sub(limit);
        let mut text: String = results.into_iter().take(limit).map(|(_, text)| text).collect();
        if omitted > 0 {
            text.push_str(&format!("\nAdd --all to see {omitted} more.\n"));
        }
        Ok(text)
    }

    fn nothing_found(&self, words: &[&str]) -> CliError {
        let topics: Vec<String> = self.pages().map(|(path, _)| topic_of_file(path)).collect();
        let topics: Vec<&str> = topics.iter().map(String::as_str).collect();
        let near = schism_core::schedule::nearest_word(&words.join("-"), &topics);
        let near = near.map(|near| format!(": did you mean `{near}`?")).unwrap_or_default();
        CliError::new(format!(
            "the manual has nothing on `{}`{near}\nTo see all topics: schism docs",
            words.join(" ").escape_debug()
        ))
    }
}

/// A section of a page, with its subsections.
fn section_text(topic: &str, page: &str, anchor: &str) -> Result<String, CliError> {
    let all = sections(page);
    let Some(index) = all.iter().position(|section| section.anchor == anchor) else {
        let known: String = all.iter().map(|it| format!("\n  {topic}#{}", it.anchor)).collect();
        let anchor = anchor.escape_debug();
        return Err(CliError::new(format!("there is no section `{anchor}`; the page has:{known}")));
    };
    let inner = all[index + 1..].iter().take_while(|section| section.level > all[index].level);
    Ok([&all[index]].into_iter().chain(inner).map(|section| section.text).collect())
}

/// The score of a section that contains all words, and an excerpt of its best line.
fn match_section(section: &Section<'_>, words: &[&str]) -> Option<([usize; 4], String)> {
    let count_words = |text: &str| {
        let text = text.to_lowercase();
        words.iter().filter(|word| text.contains(**word)).count()
    };
    let text = markdown::replace_links(section.text, |link| link.label.to_owned());
    if count_words(&text) < words.len() {
        return None;
    }
    let phrase = words.join(" ");
    // The reference defines keys and options in table rows that begin with their names.
    let defines = |line: &str| {
        let code = line.strip_prefix("| `").and_then(|rest| rest.split(['`', ' ']).next());
        code.is_some_and(|name| name.trim_start_matches('-') == phrase.trim_start_matches('-'))
    };
    let body = text.lines().skip(1).filter(|line| !line.is_empty());
    let line = body.min_by_key(|line| Reverse((defines(line), count_words(line))));
    let line = line.unwrap_or(section.title);
    let score = [
        usize::from(defines(line)),
        count_words(section.title),
        text.to_lowercase().matches(&phrase).count(),
        count_words(line),
    ];
    Some((score, excerpt(line, words[0])))
}

/// The part of a line around a word, short enough for a terminal.
fn excerpt(line: &str, word: &str) -> String {
    const WORDS_BEFORE: usize = 4;
    const WIDTH: usize = 75;
    let all: Vec<&str> = line.split_whitespace().collect();
    let found = all.iter().position(|other| other.to_lowercase().contains(word));
    let start = found.unwrap_or(0).saturating_sub(WORDS_BEFORE);
    let text = format!("{}{}", if start > 0 { "…" } else { "" }, all[start..].join(" "));
    schism_core::quote::shorten(&text, WIDTH)
}
