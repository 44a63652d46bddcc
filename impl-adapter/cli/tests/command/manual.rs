//! Tests the help that the installed command gives without a clone: the manual, the skill, aliases, and advice on
//! installing servers.

use crate::init::expect;
use crate::support::Folder;
use clap::error::ErrorKind;
use std::collections::BTreeSet;

#[test]
fn pages_sections_and_examples_are_printed() {
    let folder = Folder::new("docs-pages");
    let contents = expect(&folder, "schism docs", 0, "\nReference\n");
    let rows = contents.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    let topics: BTreeSet<&str> = rows.filter(|topic| !topic.is_empty()).collect();
    let summary = include_str!("../../../../docs/SUMMARY.md");
    let pages = summary.matches("](").count() - summary.matches("](../").count();
    assert_eq!(topics.len(), pages, "each page needs a file name of its own:\n{contents}");
    expect(&folder, "schism docs Quickstart", 0, "[glossary](schism docs glossary)");
    // It has a subsection, and a line of code that looks like a heading.
    let section = expect(&folder, "schism docs command-line#check", 0, "\n# known-failure");
    assert!(section.starts_with("## check\n") && !section.contains("\n## "), "{section}");
    let keys = expect(&folder, "schism docs keys", 0, "(schism docs target-files#keys)");
    assert!(
        keys.contains("`sticky`). With `leader`") && keys.contains("default is `any`."),
        "{keys}"
    );
    let example = expect(&folder, "schism docs howto/udpstore/store.py", 0, "");
    assert_eq!(example, include_str!("../../../../docs/howto/udpstore/store.py"));
    expect(&folder, "schism docs command-line#nothing", 2, "\n  command-line#exit-codes\n");
    expect(&folder, "schism docs glosary", 2, "did you mean `glossary`?");
}

fn with_manual() -> schism_commands::Cli {
    schism_cli::command().manual(include!(concat!(env!("OUT_DIR"), "/manual.rs")))
}

/// The rest of each line that begins with this word, in the list of what the released manual shows.
fn promised(kind: &str) -> Vec<&'static str> {
    let lines = include_str!("../../../../tests/released/command_lines.txt").lines();
    let rests: Vec<_> =
        lines.filter_map(|line| line.strip_prefix(kind)?.strip_prefix(' ')).collect();
    assert!(!rests.is_empty(), "no line begins with `{kind}`");
    rests
}

#[test]
fn the_command_lines_of_the_released_manual_are_accepted() {
    let mut parser = with_manual().options();
    for line in promised("schism") {
        let words = shlex::split(&format!("schism {line}")).expect("its quotes are closed");
        if let Err(error) = parser.try_get_matches_from_mut(words) {
            assert_eq!(error.kind(), ErrorKind::DisplayHelp, "schism {line}\n{error}");
        }
    }
}

#[test]
fn the_flags_of_the_released_manual_exist() {
    let parser = with_manual().options();
    for line in promised("flags") {
        let (name, flags) = line.split_once(' ').unwrap_or((line, ""));
        let command = parser.find_subcommand(name).expect(name);
        for flag in flags.split_whitespace() {
            let is_flag = |option: &clap::Arg| option.get_long() == flag.strip_prefix("--");
            assert!(command.get_arguments().any(is_flag), "`schism {name}` has lost {flag}");
        }
    }
}

#[test]
fn the_topics_of_the_released_manual_are_printed() {
    let cli = with_manual();
    for topic in promised("topic") {
        let mut out = Vec::new();
        let code = cli.main_with(&["schism", "docs", topic], &mut out, &mut Vec::new());
        // A name that is no topic gets the results of a search, which have no heading.
        assert_eq!((code, out.first()), (0, Some(&b'#')), "{topic}");
    }
}

#[test]
fn a_search_lists_the_definition_first() {
    let folder = Folder::new("docs-search");
    expect(&folder, "$(schism docs sync-setup | head -1)", 0, "\n| `sync-setup` |");
    expect(&folder, "schism docs from JEPSEN | head -1", 0, "other-tools#coming-from-jepsen");
    let best = expect(&folder, "schism docs --search faults", 0, "Add --all to see");
    let all = expect(&folder, "schism docs --search --all faults", 0, "");
    assert!(best.lines().count() == 22 && all.lines().count() > 22, "{best}");
}

#[test]
fn an_error_names_a_topic_that_exists() {
    let folder = Folder::new("docs-errors");
    for (words, topic) in [
        ("check none.toml", "target-files"),
        ("list none.toml", "target-files"),
        ("show compose.yaml", "containers"),
        ("check maelstrom:echo", "check-maelstrom-nodes"),
        ("check none", "command-line#check"),
        ("replay none.schedule", "schedule-format"),
        ("inspect none.schedule -- true", "debugging"),
        ("history none.jsonl", "history-formats"),
        ("check --none", "command-line#check"),
        ("none", "command-line"),
        ("serve --none", "command-line#serve"),
        ("fault heal --control none", "command-line#fault"),
        ("run", "command-line#run"),
        ("resilience --read none", "command-line#resilience"),
        ("init none", "command-line#init"),
    ] {
        let command = format!("schism docs {topic}");
        expect(&folder, &format!("schism {words}"), 2, &format!("\nIn the manual: {command}\n"));
        assert!(expect(&folder, &command, 0, "").starts_with('#'), "{topic}");
    }
}

#[test]
fn the_skill_names_pages_that_exist() {
    let folder = Folder::new("docs-skill");
    let script = "schism init skill; cat .agents/skills/schism/SKILL.md";
    let skill = expect(&folder, script, 0, "`schism docs read-a-report`");
    let topics = skill.split('`').filter_map(|code| code.strip_prefix("schism docs "));
    for topic in topics.filter(|topic| topic.starts_with(char::is_lowercase)) {
        assert!(
            expect(&folder, &format!("schism docs {topic}"), 0, "").starts_with("# "),
            "{topic}"
        );
    }
}

#[test]
fn aliases_of_keys_override_inherited_keys_and_keep_their_lines() {
    let folder = Folder::new("key-aliases");
    folder.file("base.toml", "replicas = 2\ncommand = 'true'\nclient = 'redis'\nconsistency = 'recovers'\nsurvives = 'stops'");
    let list = |keys: &str, code: i32, text: &str| {
        folder.file("a.toml", &format!("extends = 'base.toml'\n{keys}"));
        expect(&folder, "schism list a.toml", code, text);
    };
    list("faults = ['kill', 'latency']", 0, "survives  crashes delays");
    list("\nfault_model = 'war'", 2, "a.toml:3");
    list("faults = 'kill'\nsurvives = 'stops'", 2, "it is set twice");
}

#[test]
fn missing_servers_are_listed_with_their_packages() {
    let folder = Folder::new("list-systems");
    let list = "schism=$(command -v schism); PATH=$PWD \"$schism\" list";
    let all = expect(&folder, &format!("{list} systems"), 0, "apt-get install go-dqlite");
    for package in ["consul", "minio-server", "mongodb", "valkey-server"] {
        assert!(all.contains(&format!("conda install -c conda-forge {package}\n")), "{all}");
    }
    folder.file("minio", "");
    folder.file("sh", "");
    expect(&folder, &format!("{list} minio"), 0, "try:\n    apt-get install curl\n");
    folder.file("curl", "");
    assert!(!expect(&folder, &format!("{list} minio"), 0, "").contains("not installed"));
}
