//! Tests of the pages that `--html` writes: one for each saved failure. They are also opened in
//! Chromium.

use crate::bad_input::TempFolder;
use schism_commands::Streams;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Maximum size of the page on a usual failure, in bytes.
const PAGE_BYTES_MAX: usize = 1_000_000;

/// Runs a command and returns the page that it writes.
fn page(words: &[&str], folder: &TempFolder) -> String {
    let file = folder.0.join("page.html").display().to_string();
    let words = [&["schism"], words, &["--html", &file]].concat();
    let (mut out, mut err, mut input) = (Vec::new(), Vec::new(), std::io::empty());
    let mut streams = Streams { input: &mut input, out: &mut out, err: &mut err, terminal: false };
    let code = schism_cli::targets().run(&words, &mut streams);
    assert!(code <= 1, "{words:?}: {}", String::from_utf8_lossy(&err));
    fs::read_to_string(&file).expect("the page was written")
}

/// The schedules that come with the targets.
fn known_failures() -> Vec<PathBuf> {
    let folders = ["impl-adapter/raft/known", "impl-adapter/foca/known"];
    let files = folders.iter().flat_map(|folder| fs::read_dir(folder).expect("it exists"));
    let mut files: Vec<PathBuf> =
        files.map(|entry| entry.expect("it can be read").path()).collect();
    files.sort();
    files
}

/// The data that the script of a page draws.
fn data(page: &str) -> Value {
    let start = "<script type=\"application/json\" class=\"data\">";
    let (_, rest) = page.split_once(start).expect("the page has data");
    let (data, _) = rest.split_once("</script>").expect("the data ends");
    serde_json::from_str(data).expect("it is JSON")
}

#[test]
fn each_saved_failure_has_a_small_page() {
    check_failure_pages(&TempFolder::new("html-pages"));
}

#[test]
fn passes_and_histories_have_a_page_too() {
    check_other_pages(&TempFolder::new("html-other-pages"));
}

#[test]
#[ignore = "needs chromium"]
fn all_pages_work_in_a_browser() {
    let folder = TempFolder::new("html-browser");
    open_in_browser(&check_failure_pages(&folder), &folder);
    open_in_browser(&check_other_pages(&folder), &folder);
}

#[test]
#[ignore = "needs chromium"]
fn the_first_screen_reaches_the_failure_after_30_steps() {
    let folder = TempFolder::new("html-first-screen");
    let steps = "@+30ms c0 -> n2 put k2 1; @+30ms isolate n3; @+0ms heal\n".repeat(10);
    let text = format!(
        "# target mutant:ack-without-quorum\nnodes 5 quiet survives partitions\n@elected heal\n{steps}\
         @+30ms partition n1 n2; @+0ms c0 -> n2 put k1 81"
    );
    let (schedule, file) = (folder.0.join("long.schedule"), folder.0.join("long.html"));
    fs::write(&schedule, text).expect("a temporary folder can be written");
    let page = page(&["replay", &schedule.display().to_string()], &folder);
    fs::write(&file, page + FIND_FAILURE).expect("a temporary folder can be written");
    let dom = load(&file, "1366,900", &folder);
    assert!(dom.contains("<body>visible: true, false</body>"), "{dom}");
}

/// Says whether the failure is on the first screen, before and after the diagram is unfolded.
const FIND_FAILURE: &str = r#"<script>
const isVisible = () => document.querySelector(".band.failure").getBoundingClientRect().bottom <= innerHeight;
const atFirst = isVisible();
document.querySelector(".unfold").click();
document.body.textContent = `visible: ${atFirst}, ${isVisible()}`;
</script>"#;

/// Checks the size and the data of the page on each saved failure, and returns the pages.
fn check_failure_pages(folder: &TempFolder) -> Vec<String> {
    let files = known_failures();
    assert!(files.len() > 40, "{files:?}");
    let mut pages = Vec::new();
    for file in files.iter().step_by(schism_test_scale::by_scale(10, 1, 1)) {
        let page = page(&["replay", &file.display().to_string()], folder);
        assert!(page.len() < PAGE_BYTES_MAX, "{}: {} bytes", file.display(), page.len());
        let data = data(&page);
        let lines = data["lines"].as_array().map_or(0, Vec::len);
        let moments = data["moments"].as_array().map_or(0, Vec::len);
        // A schedule that passes has a chart instead.
        assert!(lines > 0 || data["chart"].is_object(), "{}", file.display());
        assert_eq!(lines, moments, "{}", file.display());
        pages.push(page);
    }
    pages
}

/// Checks the data of the pages of other commands, and returns the pages.
fn check_other_pages(folder: &TempFolder) -> Vec<String> {
    let check = page(&["check", "raft-rs", "--cases", "50", "--seed", "1", "--no-save"], folder);
    let chart = &data(&check)["chart"];
    assert!(chart["operations"].as_array().is_some_and(|all| !all.is_empty()), "{chart}");
    let history = folder.0.join("history.jsonl");
    let history = history.display().to_string();
    let replay = ["replay", "impl-adapter/raft/known/PM22.schedule", "--history", &history];
    let replay = page(&replay, folder);
    let history = page(&["history", &history], folder);
    assert!(history.contains("<h1>stale read</h1>"), "{history}");
    assert_eq!(data(&history)["operations"]["rows"].as_array().map(Vec::len), Some(2));
    let matrix = ["matrix", "raft-rs", "--only", "crashes,delays", "--cases", "10"];
    let matrix = page(&matrix, folder);
    assert_eq!(data(&matrix)["matrix"]["targets"][0]["rows"].as_array().map(Vec::len), Some(3));
    let sweep = ["matrix", "raft-rs", "--sweep", "loss=0%,40%"];
    let sweep = page(&sweep, folder);
    vec![check, replay, history, matrix, sweep]
}

/// Runs before the script of the page, and collects its errors.
const COLLECT_ERRORS: &str = r#"<script>
const errors = [];
for (const type of ["error", "securitypolicyviolation"]) {
  addEventListener(type, (event) => errors.push(event.message || event.violatedDirective));
}
console.error = (...words) => errors.push(words.join(" "));
</script>"#;

/// Uses every article of the page, and replaces the page with the results.
const USE_PAGE: &str = r#"<script>
const results = [...document.querySelectorAll("article")].map((article) => {
  const result = { name: article.querySelector("h1").textContent, drawn: article.querySelector("svg, table") !== null };
  const slider = article.querySelector("input[type=range]");
  if (!slider) return result;
  const states = new Set();
  for (let moment = 0; moment <= slider.max; moment += 1) {
    slider.value = moment;
    slider.dispatchEvent(new Event("input"));
    states.add(article.querySelector(".state").textContent);
  }
  const link = article.querySelector(".steps button");
  if (link) link.click();
  const linked = article.querySelector(".moment strong").textContent;
  return { ...result, moments: Number(slider.max) + 1, states: states.size, link: link && link.textContent, linked };
});
const slider = document.querySelector("input[type=range]");
if (slider) slider.value = 0;
scrollTo(0, 0);
document.dispatchEvent(new KeyboardEvent("keydown", { key: "ArrowRight", bubbles: true }));
const sideways = document.documentElement.scrollWidth - innerWidth;
const report = { errors, results, sideways, key: slider ? Number(slider.value) : 1 };
document.documentElement.replaceChildren(document.createElement("body"));
document.body.textContent = "RESULT" + JSON.stringify(report) + "END";
</script>"#;

/// Opens all pages as one in headless Chromium, on a narrow screen. Moves their sliders, follows a
/// link, and checks that there are no errors.
fn open_in_browser(pages: &[String], folder: &TempFolder) {
    let (head, _) = pages[0].split_once("<article>").expect("it has an article");
    let (_, script) = pages[0].rsplit_once("</main>").expect("it has a script");
    let articles = pages.iter().filter_map(|page| {
        let article = page.split_once("<article>")?.1.rsplit_once("</main>")?.0;
        Some(format!("<article>{article}"))
    });
    let articles: String = articles.collect();
    let file = folder.0.join("all.html");
    fs::write(&file, format!("{head}{articles}</main>{COLLECT_ERRORS}{script}{USE_PAGE}"))
        .expect("a temporary folder can be written");
    let dom = load(&file, "500,900", folder);
    let result = dom.split_once("RESULT").and_then(|(_, rest)| rest.split_once("END"));
    let (result, _) = result.unwrap_or_else(|| panic!("the page was not finished: {dom}"));
    let result = result.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&");
    let result: Value = serde_json::from_str(&result).expect("it is JSON");
    assert_eq!(result["errors"], Value::Array(Vec::new()), "{result}");
    assert!(result["sideways"].as_i64().is_some_and(|pixels| pixels <= 0), "{result}");
    assert_eq!(result["key"], 1, "the arrow key moved the slider");
    let results = result["results"].as_array().expect("it is a list");
    assert_eq!(results.len(), pages.len());
    for article in results {
        assert_eq!(article["drawn"], true, "{article}");
        let Some(moments) = article["moments"].as_u64() else { continue };
        let states = article["states"].as_u64();
        assert!(states.is_some_and(|states| states * 2 > moments), "{article}");
        if let Some(link) = article["link"].as_str() {
            assert_eq!(link.strip_prefix("at "), article["linked"].as_str(), "{article}");
        }
    }
}

/// The document after its scripts have run.
fn load(file: &Path, size: &str, folder: &TempFolder) -> String {
    let mut browser = Command::new("chromium");
    browser.args([
        "--headless",
        "--disable-gpu",
        "--no-first-run",
        &format!("--window-size={size}"),
    ]);
    browser.args(["--disable-background-networking", "--disable-component-update"]);
    browser.args(["--disable-sync", "--dump-dom"]);
    browser.arg(format!("--user-data-dir={}", folder.0.join("profile").display()));
    let is_root = Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n");
    if is_root {
        // Chromium's sandbox does not work for root.
        browser.arg("--no-sandbox");
    }
    let output = browser.arg(file).output().expect("chromium should be installed");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
