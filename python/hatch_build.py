"""Puts the runtime, a static Go program, into the wheel, and its sources into the sdist.

A release sets STATEFUN_KAFKA_VERSION, and for each wheel STATEFUN_KAFKA_RUNTIME to PLATFORM=FOLDER, whose files are the program and the
licenses, or to none for the one without a runtime. Otherwise, as in ``pip install ./python``, the program is built if Go is there.
"""

import os
import runpy
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

# The program is static, so one wheel is for Linux with glibc and for Alpine. PEP 425 wants several tags sorted.
TAGS = {
    "linux/amd64": "manylinux2014_x86_64.manylinux_2_17_x86_64.musllinux_1_1_x86_64",
    "linux/arm64": "manylinux2014_aarch64.manylinux_2_17_aarch64.musllinux_1_1_aarch64",
    "darwin/amd64": "macosx_12_0_x86_64",
    "darwin/arm64": "macosx_12_0_arm64",
    "windows/amd64": "win_amd64",
    "windows/arm64": "win_arm64",
}

FOLDER = Path(__file__).resolve().parent

# What go build needs of the repository, and the folder in which an sdist has it.
GO_FILES = ["LICENSE", "go.mod", "go.sum", "python/version.go"]
GO_FOLDERS = ["changelog", "cmd", "egress", "ingress", "internal", "invoker", "module", "router"]
IN_SDIST = "runtime"


def go_module() -> Path | None:
    """Finds the sources of the runtime. A copy of this folder alone has none."""
    if (FOLDER / IN_SDIST).is_dir():
        return FOLDER / IN_SDIST
    return FOLDER.parent if (FOLDER.parent / "cmd" / "statefun-kafka").is_dir() else None


class RuntimeHook(BuildHookInterface[Any]):
    """Is run by hatchling before it packs a wheel or an sdist."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Adds files. Hatchling's version is the kind of build, not a number."""
        self._temporary = tempfile.TemporaryDirectory()
        self._version: str = runpy.run_path(str(FOLDER / "version.py"))["version"]()
        if self.target_name == "sdist":
            self._add_sources(build_data["force_include"])
        elif version != "editable":
            self._add_program(build_data)

    def _add_sources(self, included: dict[str, str]) -> None:
        """Adds all that a wheel needs, because uv build and python -m build make it from the sdist."""
        version_files = ["VERSION"]
        if module := go_module():
            version_files.append(f"{IN_SDIST}/python/VERSION")
            for pattern in GO_FILES + [f"{folder}/**/*" for folder in GO_FOLDERS]:
                for file in module.glob(pattern):
                    name = file.relative_to(module)
                    if file.is_file() and not file.name.endswith("_test.go") and "testdata" not in name.parts:
                        included[str(file)] = f"{IN_SDIST}/{name.as_posix()}"
        for target in version_files:  # An sdist has no commit, so it gets the whole version.
            file = Path(self._temporary.name, target)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(self._version.removeprefix("v") + "\n")
            included[str(file)] = target

    def _add_program(self, build_data: dict[str, Any]) -> None:
        """Adds the program, with the tag of its platform."""
        given = os.environ.get("STATEFUN_KAFKA_RUNTIME")
        if given == "none":
            return
        if given:
            platform, _, folder = given.partition("=")
            tag = TAGS[platform]
        else:
            folder, tag = self._build(), sysconfig.get_platform().replace("-", "_").replace(".", "_")
            if not folder:
                return
        build_data["pure_python"] = False
        build_data["tag"] = f"py3-none-{tag}"
        for file in Path(folder).iterdir():
            build_data["force_include"][str(file)] = f"statefun_kafka/bin/{file.name}"

    def _build(self) -> str:
        """Builds the program for this machine into a folder. There is none without Go, or without the sources."""
        module = go_module()
        if module is None or shutil.which("go") is None:
            missing = "Go" if module else "the Go sources around this folder"
            self.app.display_warning(
                f"without {missing}, the package can serve functions, but has no runtime: dev needs statefun-kafka in PATH"
            )
            return ""
        folder = self._temporary.name
        # The compiler gets the flags of the Makefile, so Go's build cache has all packages after make demo.
        compiler = ["-trimpath", "-gcflags=all=-dwarf=false"]
        command = ["go", "build", *compiler, "-buildvcs=false", "-ldflags", f"-s -w -X main.version={self._version}", "-o", folder]
        # Static, without a C compiler, and apart from a Go workspace around it, unless the user says otherwise.
        environment = {"CGO_ENABLED": "0", "GOWORK": "off", **os.environ}
        subprocess.run([*command, "./cmd/statefun-kafka"], cwd=module, env=environment, stdout=sys.stderr, check=True)
        return folder

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Removes what was built."""
        self._temporary.cleanup()
