#!/usr/bin/env python3
"""Replays the schedules of the folder `found`, and checks that each still fails as its comments say.

Besides `target` and `fails`, which Schism reads, a schedule has these comments:

  # needs ORIGIN PACKAGE...   the server; the first package has its version, as in `nomad=1.4.9`
  # prints TEXT               optional: a text in the report that tells this bug from others
  # builds SOURCE FLAG...     optional: a C file in `found` to compile, for a bug in a library

Each version from `conda-forge`, `pypi` or `debian-testing` gets its own folder, and nothing else is changed. A package
of `debian` must be installed already, as `.ci/programs soak` does on Debian 12. No `image` is pulled: save it as
`NAME-TAG.tar` in the folder of `--programs`. A missing image is named in the summary; all else is a failure.
A package of `debian-unpacked` is only unpacked into its own folder, because installing it would start a service.
"""

import argparse
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from contextlib import nullcontext
from pathlib import Path

FOUND = Path(__file__).resolve().parent / "found"
ORIGINS = ("conda-forge", "debian", "debian-testing", "debian-unpacked", "image", "pypi")
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class NotInstalled(Exception):
    """The version that a schedule needs is not available."""


def run(*command: str | Path, cwd: Path | None = None) -> str:
    try:
        return subprocess.run(command, cwd=cwd, check=True, capture_output=True, text=True).stdout
    except subprocess.CalledProcessError as error:
        raise NotInstalled(error.stderr.strip()) from error
    except OSError as error:
        raise NotInstalled(error) from error


def apt_for_testing(state: Path) -> list[str]:
    """Fetches the package lists of Debian testing into `state`, and returns an `apt-get` command that uses them."""
    (state / "lists/partial").mkdir(parents=True, exist_ok=True)
    mirrors = run("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()
    if not mirrors:
        raise NotInstalled("apt knows no mirror of Debian; run `apt-get update`")
    (state / "sources.list").write_text(f"deb [signed-by={KEYRING}] {mirrors[0]} testing main\n")
    settings = ["Etc::SourceParts=-", f"Etc::SourceList={state}/sources.list", f"State::Lists={state}/lists",
                "State::status=/dev/null", f"Cache={state}"]
    apt = ["apt-get", "-qq", *(f"-oDir::{it}" for it in settings)]
    run(*apt, "update")
    return apt


def unpack(apt: list[str], packages: list[str], folder: Path) -> None:
    """Unpacks Debian packages, and adds a script for each program that starts it with the unpacked libraries."""
    run(*apt, "download", f"{packages[0]}*", *packages[1:], cwd=folder)
    for package in folder.glob("*.deb"):
        run("dpkg-deb", "--extract", package, folder)
        package.unlink()
    libraries = folder / "usr/lib/x86_64-linux-gnu"
    loader = libraries / "ld-linux-x86-64.so.2"
    (folder / "bin").mkdir()
    for program in folder.glob("usr/*bin/*"):
        script = folder / "bin" / program.name
        if loader.exists():
            words = shlex.join(map(str, [loader, "--library-path", libraries, program]))
            script.write_text(f'#!/bin/sh\nexec {words} "$@"\n')
            script.chmod(0o755)
        elif any(libraries.glob("*.so.*")):
            path, executable = shlex.quote(str(libraries)), shlex.quote(str(program))
            script.write_text(f'#!/bin/sh\nLD_LIBRARY_PATH={path} exec {executable} "$@"\n')
            script.chmod(0o755)
        else:
            script.symlink_to(program)


def install(origin: str, packages: list[str], folder: Path) -> None:
    """Installs a version into the folder, unless it is there already."""
    name, _, version = packages[0].partition("=")
    if origin == "debian":
        installed = run("dpkg-query", "--show", "--showformat=${Version}", name)
        if not re.match(rf"{re.escape(version)}[-+]", installed):
            raise NotInstalled(f"the installed version is '{installed}'")
    if (folder / "complete").exists():
        return
    if origin not in ("debian", "image"):
        print(f"installing {packages[0]} into {folder}", file=sys.stderr)
    shutil.rmtree(folder, ignore_errors=True)
    if origin == "conda-forge":
        run("micromamba", "create", "--quiet", "--yes", "--prefix", folder, "--channel", origin, *packages)
    folder.mkdir(parents=True, exist_ok=True)
    if origin == "pypi":
        run(sys.executable, "-m", "pip", "install", "--quiet", "--target", folder / "python", f"{name}=={version}")
    if origin == "debian-testing":
        unpack(apt_for_testing(folder.parent / "apt"), packages, folder)
    if origin == "debian-unpacked":
        unpack(["apt-get", "-qq"], packages, folder)
    (folder / "complete").touch()


def build(source: str, flags: list[str], folder: Path) -> None:
    """Compiles a C file against the library that is unpacked in the folder, and puts the program into its `bin`."""
    paths = [f"-I{folder}/usr/include", f"-L{folder}/usr/lib/x86_64-linux-gnu"]
    run("cc", "-o", folder / "bin" / Path(source).stem, FOUND / source, *paths, *flags)


def comments_of(file: Path) -> dict[str, str]:
    return dict(re.findall(r"^# (needs|prints|builds|target|fails) +(.+)$", file.read_text(), re.M))


def folder_of(packages: list[str], programs: Path) -> Path:
    return programs / re.sub("[=:]", "-", packages[0])


def search_path(folder: Path) -> str:
    """For schedules of format 5, the key `path` would come after the system's own version of a server."""
    return f"{folder}/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def write_target(base: str | Path, folder: Path, image: Path | None) -> Path:
    """Writes a target file that uses the libraries in the folder. With `{here}`, its place does not change a run."""
    keys = {"extends": str(FOUND / base) if str(base).endswith(".toml") else base}
    if image:
        keys["image"] = str(image)
    if (folder / "python").exists():
        keys["env.PYTHONPATH"] = "{here}/python"
    if (folder / "usr/share/java/zookeeper.jar").exists():
        jars = ["slf4j-simple", "zookeeper-jute", "zookeeper"]
        keys["env.CLASSPATH"] = ":{here}".join(f"/usr/share/java/{jar}.jar" for jar in jars)
    target = folder / "target.toml"
    target.write_text("".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items()))
    return target


def replay(schedule: Path, options: argparse.Namespace) -> tuple[str, str]:
    """Returns `ok`, `FAILED` or `NOT REPLAYED`, and the reason."""
    comments = comments_of(schedule)
    origin, *packages = comments["needs"].split()
    if origin not in ORIGINS:
        return "FAILED", f"the origin `{origin}` is not one of: {', '.join(ORIGINS)}"
    folder = folder_of(packages, options.programs)
    image = options.programs / f"{folder.name}.tar" if origin == "image" else None
    try:
        install(origin, packages, folder)
        if "builds" in comments:
            source, *flags = comments["builds"].split()
            build(source, flags, folder)
    except NotInstalled as error:
        return "FAILED", f"{packages[0]} from {origin} is not installed: {error}"
    if image and not image.exists():
        return "NOT REPLAYED", f"it needs `docker save --output {image} {packages[0]}`"
    target = write_target(comments["target"], folder, image)
    variables = os.environ | {"PATH": search_path(folder)}
    with nullcontext(".") if options.report else tempfile.TemporaryDirectory() as current:
        command = [options.schism, "replay", schedule, "--target", target, "--json"]
        output = subprocess.run(command, cwd=current, env=variables, capture_output=True, text=True, check=False)
    if options.report:
        print(f"$ PATH={shlex.quote(variables['PATH'])} {shlex.join(map(str, command[:-1]))}\n{output.stderr}")
    result = json.loads(output.stdout or "{}")
    fails = f"{result.get('property')}: {result.get('clause')}"
    if fails != comments["fails"] and result.get("replay") != "same failure":
        return "FAILED", f"expected `{comments['fails']}`, but:\n{output.stderr}"
    if comments.get("prints", "") not in " ".join(output.stderr.split()):
        return "FAILED", f"the report lacks `{comments['prints']}`:\n{output.stderr}"
    return "ok", f"{fails}, with {packages[0]}"


def main() -> None:
    known = sorted(file.stem for file in FOUND.glob("*.schedule"))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("findings", nargs="*", default=known, help="names of schedules, such as `etcd-old-database`")
    parser.add_argument("--schism", default="schism", help="the command")
    parser.add_argument("--programs", type=Path, default="target/findings", help="the folder for servers")
    parser.add_argument("--report", action="store_true", help="print each command and its report, and keep its files")
    options = parser.parse_args()
    for name in set(options.findings) - set(known):
        parser.error(f"there is no finding `{name}`; expected some of: {', '.join(known)}")
    if not (command := shutil.which(options.schism)):
        parser.error(f"--schism: there is no program `{options.schism}`")
    options.schism, options.programs = Path(command).resolve(), options.programs.resolve()
    names: dict[str, list[str]] = {"ok": [], "FAILED": [], "NOT REPLAYED": []}
    for name in options.findings:
        result, reason = replay(FOUND / f"{name}.schedule", options)
        print(f"{name}: {result}, {reason}", flush=True)
        names[result].append(name)
    print(f"\n{len(names.pop('ok'))} of {len(options.findings)} schedules show their bug")
    for result, others in names.items():
        if others:
            print(f"{result}: {' '.join(others)}")
    sys.exit(bool(names["FAILED"]))


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        sys.exit(130)
