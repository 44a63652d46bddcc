//! Runs the model that the how-to page on models shows, and compares the page with its output.

#[path = "../../mirror/model.rs"]
mod model;

const PAGE: &str = include_str!("../../check-your-own-model.md");

#[test]
fn the_page_shows_the_report_on_a_server_that_answers_too_early() {
    let test = "model::the_model_refuses_an_early_answer_that_no_client_notices";
    let ran =
        std::process::Command::new(std::env::current_exe().expect("this test runs from a file"))
            .args([test, "--exact", "--nocapture"])
            .output()
            .expect("it can be run again");
    let said = String::from_utf8_lossy(&ran.stdout);
    let shown = PAGE.split("```text\n").nth(1).and_then(|rest| rest.split("```").next());
    let shown = shown.expect("the page shows a report");
    // The page leaves out the end of the report, which has times measured on one machine.
    assert!(said.contains(shown.trim_end()), "{said}");
}
