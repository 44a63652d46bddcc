//! The values in JSON that scripts compare, such as the names of clauses. A release may add values, but renames none.

use crate::tidy::{files, text};

fn rows(table: &str) -> impl Iterator<Item = (&str, &str)> {
    table.lines().map(|row| row.split_once('\t').expect("it has two columns"))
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
