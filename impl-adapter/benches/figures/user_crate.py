"""Creates the crate of a user who follows the README, with a test for each kind of system."""

import json
import subprocess
from pathlib import Path

from commands import ROOT, Cost, run

URL = ROOT.as_uri()
SIZE = 'std::env::var("SIZE").unwrap().parse().unwrap()'


def first_block(page: str, language: str, after: str = "") -> str:
    text = (ROOT / page).read_text()
    return text[text.index(after) :].split(f"```{language}\n")[1].split("```")[0]


def replace(text: str, old: str, new: str) -> str:
    if old not in text:
        raise ValueError(f"the example no longer contains `{old}`")
    return text.replace(old, new)


def create(crate: Path) -> Cost:
    """Adds the README's example to a new crate. Returns the cost of the first `cargo test`, which must fail."""
    run(["cargo", "new", "--lib", "--vcs=none", crate], crate.parent)
    run(["cargo", "add", "--dev", "--git", URL, "schism", "--features=explorer"], crate)
    with (crate / "Cargo.toml").open("a") as manifest:
        manifest.write("\n" + first_block("docs/howto/check-your-own-system.md", "toml", after="## 3. Run it"))
    (crate / "tests").mkdir()
    (crate / "tests/store.rs").write_text(first_block("README.md", "rust"))
    build = run(["cargo", "test", "--no-run"], crate)
    return Cost(build.cpu_seconds + run(["cargo", "test"], crate, code=101).cpu_seconds, build.peak_mib)


def sized_tests() -> dict[str, str]:
    """Correct systems from the manual and the tests. Each has a test `sized`, which reads its size from `$SIZE`."""
    store = replace(first_block("README.md", "rust"), "io.ok(id, None);", "io.disk().sync(&key.to_string());\nio.ok(id, None);")
    service = (ROOT / "docs/howto/counters/tests/faults.rs").read_text()
    model = (ROOT / "docs/howto/mirror/model.rs").read_text()
    storage = (ROOT / "impl-adapter/tokio/tests/faults/crash_test.rs").read_text()
    exploration = f"assert_eq!(explore(Mirror {{ most: {SIZE} }}).run(&mut |_| {{}}).findings[0].1, PropertyResult::Holds)"
    return {
        "node": replace(replace(store, ".seed(1)", f".operations({SIZE}..={SIZE})"), "keeps_writes", "sized"),
        "service": replace(replace(service, "10..=24", f"{SIZE}..={SIZE}"), "counters_are_linearizable", "sized"),
        "model": f"{model}\n#[test]\nfn sized() {{ {exploration}; }}\n",
        "storage": f"{storage}\n#[test]\nfn sized() {{ Test::<CORRECT>::crash_test({SIZE}..={SIZE}).run(); }}\n",
    }


def build_sized_tests(crate: Path) -> dict[str, Path]:
    """Returns the program of each test."""
    if not crate.exists():
        create(crate)
    if not (crate / "tests/node.rs").exists():
        ours = ["schism-protocols", "schism-tokio", "counters", "--features=schism-tokio/state-machine"]
        run(["cargo", "add", "--dev", "--git", URL, *ours], crate)
        run(["cargo", "add", "--dev", "stateright", "proptest", "proptest-state-machine", "serde", "--features=serde/derive"], crate)
        for name, text in sized_tests().items():
            (crate / f"tests/{name}.rs").write_text(text)
    command = ["cargo", "test", "--no-run", "--quiet", "--message-format=json-render-diagnostics"]
    messages = subprocess.run(command, cwd=crate, check=True, stdout=subprocess.PIPE).stdout.splitlines()
    return {it["target"]["name"]: Path(it["executable"]) for it in map(json.loads, messages) if it.get("executable")}
