//! The values in JSON that scripts compare, such as the names of clauses. A release may add values, but renames none.

use super::command_line::run;
use crate::tidy::{files, text};
use serde_json::Value;

/// The strings at a path of keys, in any element of the lists on the way.
fn strings_at<'a>(value: &'a Value, keys: &[&str]) -> Vec<&'a str> {
    match (value, keys) {
        (Value::Array(items), _) => items.iter().flat_map(|item| strings_at(item, keys)).collect(),
        (_, [key, rest @ ..]) => strings_at(&value[*key], rest),
        _ => value.as_str().into_iter().collect(),
    }
}

fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table.lines().map(|row| row.split_once('\t').expect("it has two columns"))
}

#[test]
fn the_list_has_each_released_name() {
    let (_, out, _) = run(&schism_cli::command(), "list --json -");
    let list: Value = serde_json::from_str(&out).expect("it is JSON");
    for (path, value) in rows(include_str!("listed_values.tsv")) {
        let keys: Vec<&str> = path.split('.').collect();
        assert!(strings_at(&list, &keys).contains(&value), "`{path}` has lost `{value}`");
    }
}

/// No command lists these values, and most need a bug of their own. So they are looked for among the string literals.
/// The stored failures of each release check some of them in real results.
#[test]
fn the_product_still_has_each_released_value() {
    let is_product = |path: &String| {
        // The table of renamed clauses has their old spellings, too.
        path.contains("/src/") && !path.contains("tests") && !path.ends_with("/saved_failure.rs")
    };
    let without_tests = |text: String| text.split("\nmod tests {").next().map(str::to_owned);
    let sources = files(".rs").into_iter().filter(is_product);
    let code: String = sources.filter_map(|path| without_tests(text(&path))).collect();
    for (key, value) in rows(include_str!("json_values.tsv")) {
        assert!(code.contains(&format!("\"{value}\"")), "the key `{key}` has lost `{value}`");
    }
}
