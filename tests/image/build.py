"""Executes the Containerfile's steps in a Debian root: `python -m tests.image.build`, as root.

Debian with conda-forge's Python in /usr/local stands in for the base image. Each step writes a layer of an overlay
file system, which is kept in build/image until the step or its input changes. Mounts need a namespace, which
`make test-image` provides.
"""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path
from string import Template
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[2]
FOLDER = ROOT / "build" / "image"
MANIFEST = FOLDER / "image.json"
BASES = {"docker.io/library/python:3.14-slim": ("trixie", "3.14")}
PACKAGES = "ca-certificates,netbase"
PATH = "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"
CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
PASSED_ON = ("ACTCD_PURE", "PIP_INDEX_URL", "http_proxy", "https_proxy", "no_proxy")


def call(*command):
    subprocess.run([*map(str, command)], check=True)


def digest(*parts):
    return hashlib.sha256(repr(parts).encode()).hexdigest()[:16]


@contextmanager
def mounted(layers, upper=None):
    """Yield a root made of *layers*, whose changes go to *upper*, or are dropped."""
    with TemporaryDirectory(dir=FOLDER) as scratch:
        root, work, upper = Path(scratch, "root"), Path(scratch, "work"), upper or Path(scratch, "upper")
        for folder in (root, work, upper):
            folder.mkdir(parents=True)
        options = f"lowerdir={':'.join(reversed(layers))},upperdir={upper},workdir={work}"
        call("mount", "-t", "overlay", "overlay", "-o", options, root)
        try:
            yield root
        finally:
            call("umount", root)


def cached(folder, fill):
    if not folder.exists():
        part = folder.with_suffix(".part")
        shutil.rmtree(part, ignore_errors=True)
        fill(part)
        part.rename(folder)
    return str(folder)


def debian(suite, python):
    def fill(part):
        call("debootstrap", "--variant=minbase", f"--include={PACKAGES}", suite, part)
        shutil.rmtree(part / "usr/local")
        place = ("--prefix", part / "usr/local", "--relocate-prefix", "/usr/local", "--always-copy")
        call("micromamba", "create", "--yes", "--quiet", *place, "--channel", "conda-forge", f"python={python}")

    return cached(FOLDER / f"{suite}-{python}", fill)


def context():
    """Yield the files and links that .dockerignore admits."""
    everything, *rules = (ROOT / ".dockerignore").read_text().split()
    assert everything == "*"
    excluded = [rule.removeprefix("**/") for rule in rules if not rule.startswith("!")]
    for top in [ROOT / rule[1:] for rule in rules if rule.startswith("!")]:
        for path in [top, *sorted(top.rglob("*"))]:
            is_excluded = any(Path(part).match(rule) for part in path.relative_to(ROOT).parts for rule in excluded)
            if (path.is_symlink() or path.is_file()) and not is_excluded:
                yield path


def add_layer(stage, inputs, change):
    def fill(part):
        with mounted(stage["layers"], part) as root:
            change(root)

    stage["layers"].append(cached(FOLDER / "layers" / digest(stage, inputs), fill))


def run_step(stage, script):
    passed = {name: os.environ[name] for name in PASSED_ON if name in os.environ}
    compiled = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "actcd")
    compiled.mkdir(parents=True, exist_ok=True)
    options = ["--unshare-pid", "--proc", "/proc", "--dev", "/dev", "--chdir", "/", "--clearenv"]
    options += ["--bind", compiled, "/root/.cache/actcd"]
    for file in ("/etc/resolv.conf", "/etc/hosts", CERTIFICATES):
        options += ["--ro-bind", file, file]
    for name, value in {"HOME": "/root", "PIP_CERT": CERTIFICATES, **passed, **stage["ENV"]}.items():
        options += ["--setenv", name, value]
    add_layer(stage, (script, passed), lambda root: call("bwrap", "--bind", root, "/", *options, "sh", "-c", script))


def copy_context(stage, target):
    def copy(root):
        for path in files:
            made = Path(f"{root}{target}", path.relative_to(ROOT))
            made.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(path, made, follow_symlinks=False)

    files = {path: path.readlink() if path.is_symlink() else path.read_bytes() for path in context()}
    add_layer(stage, (target, files), copy)


def copy_from(stage, other, source, target):
    with mounted(other["layers"]) as there:
        add_layer(stage, (other, source, target), lambda root: call("cp", "-aT", f"{there}{source}", f"{root}{target}"))


def build():
    """Return the stages, each with its layers and its settings by instruction."""
    stages, arguments, stage = {}, {}, {}
    text = (ROOT / "Containerfile").read_text().replace("\\\n", "")
    for instruction, rest in re.findall(r"^([^#\s]+) (.*)", text, re.MULTILINE):
        print(instruction, rest, flush=True)
        match instruction, *shlex.split(Template(rest).safe_substitute(arguments | stage.get("ENV", {}))):
            case "ARG", pair:
                arguments.update([pair.split("=")])
            case "FROM", base, *name:
                stages[name[-1] if name else ""] = stage = {"layers": [debian(*BASES[base])], "ENV": {"PATH": PATH}}
            case "RUN", *_ if "USER" not in stage:
                run_step(stage, rest)
            case "COPY", ".", target:
                copy_context(stage, target)
            case "COPY", origin, source, target:
                copy_from(stage, stages[origin.removeprefix("--from=")], source, target)
            case "ENV", *pairs:
                stage["ENV"].update(pair.split("=", 1) for pair in pairs)
            case "ENTRYPOINT" | "HEALTHCHECK", *_:
                stage[instruction] = json.loads(rest[rest.index("[") :])
            case "USER" | "VOLUME" | "EXPOSE" | "STOPSIGNAL", *_:
                stage[instruction] = rest
            case _:
                raise NotImplementedError(instruction)
    return list(stages.values())


if __name__ == "__main__":
    os.umask(0o022)
    FOLDER.mkdir(parents=True, exist_ok=True)
    built = build()
    MANIFEST.write_text(json.dumps(built[-1]))
    for unused in {*map(str, FOLDER.glob("layers/*"))}.difference(*(each["layers"] for each in built)):
        shutil.rmtree(unused)
