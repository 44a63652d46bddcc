//! The stages of the engine depend on each other in one direction only.

use super::circles::imports;
use super::{Violation, assert_none, files, text};

const SOURCES: &str = "model/schism/src/";
/// Each module of `engine` may use those before it.
const ENGINE_STAGES: [&str; 10] = [
    "settings", "subject", "execute", "trials", "evidence", "shrink", "hunt", "explain", "saved",
    "run",
];

/// The problems of a module of `engine`. A method needs no import, so a stage must not add any to an earlier one's type.
fn engine_problems(module: &str, text: &str) -> Vec<String> {
    let stage = |module: &str| {
        let name = module.strip_prefix("engine/")?.split('/').next()?;
        ENGINE_STAGES.iter().position(|stage| *stage == name)
    };
    let Some(own) = stage(module) else { return vec!["is in no stage".to_owned()] };
    let product = text.split("\nmod tests {").next().unwrap_or(text);
    let code = product.lines().filter(|line| !line.trim_start().starts_with("//"));
    // Paths in expressions count like imports.
    let words =
        code.flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && !"_:".contains(it)));
    let paths: String =
        words.filter(|it| it.contains("::")).map(|it| format!("\nuse {it};")).collect();
    let used =
        imports(module, &format!("{product}{paths}")).into_iter().filter_map(|(_, to)| stage(&to));
    let mut problems: Vec<String> =
        used.filter(|used| *used > own).map(|it| format!("uses {}", ENGINE_STAGES[it])).collect();
    for (name, home) in [
        ("Settings", "settings"),
        ("Subject", "subject"),
        ("Engine", "execute"),
        ("CheckReport", "explain"),
    ] {
        let extends = |line: &str| {
            line.starts_with("impl") && line.split([' ', '<']).any(|word| word == name)
        };
        if ENGINE_STAGES[own] != home && product.lines().any(extends) {
            problems.push(format!("extends {name}"));
        }
    }
    problems
}

#[test]
fn no_stage_of_the_engine_uses_a_later_one() {
    let mut sources = files(".rs");
    sources.retain(|path| {
        path.starts_with(&format!("{SOURCES}engine/"))
            && !path.ends_with("tests.rs")
            && !path.ends_with("test_node.rs")
    });
    assert!(sources.len() > ENGINE_STAGES.len());
    let mut violations = Vec::new();
    for path in &sources {
        let problems = engine_problems(path[SOURCES.len()..].trim_end_matches(".rs"), &text(path));
        violations.extend(problems.into_iter().map(|problem| Violation::new(path, 1, problem)));
    }
    assert_none(violations);
    let text = "\nuse super::{hunt::A, subject::B};\nimpl Engine { crate::engine::run::f() }";
    assert_eq!(engine_problems("engine/shrink", text), ["uses hunt", "uses run", "extends Engine"]);
    assert_eq!(engine_problems("engine/other", ""), ["is in no stage"]);
}
