"""Copies the running program with its libraries to a virtual environment that the service's user can read.

Nothing is downloaded, so the service gets exactly what the admin has installed, with its extras and plug-ins. Each
release has its own folder, because a runner keeps the old one until its runs have ended."""

import os
import re
import shutil
import sys
import time
import venv
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import Final

import dkronpy
from dkronpy.cli.service.machine import run_program
from dkronpy.cli.service.plan import PROGRAMS, ServiceLayout
from dkronpy.console.context import CommandError
from dkronpy.util.plain_text import join_names

_PACKAGE: Final = Path(dkronpy.__file__).parent
_LIBRARIES: Final = f"lib/python3.{sys.version_info.minor}/site-packages"
# Libraries may contain files that don't compile, so only the import decides.
_COMPILE: Final = "import compileall, sys; compileall.compile_dir(sys.prefix, quiet=2)"


class ServiceRelease:
    """The running program. `folder` is the installed release if that is the same program, and else a new one."""

    def __init__(self, layout: ServiceLayout) -> None:
        self._layout = layout
        launcher = layout.launcher
        self.folder = (launcher.readlink() if launcher.is_symlink() else launcher).parents[1]
        self.notes: list[str] = []
        self._packages = _find_packages(sys.path)
        installed = _find_packages([str(path) for path in self.folder.glob("lib/*/site-packages")])
        libraries = self.folder / _LIBRARIES
        has_all = all(
            name in installed and installed[name].version == own.version for name, own in self._packages.items()
        )
        if launcher.is_symlink() and has_all and _read_tree(libraries / "dkronpy") == _read_tree(_PACKAGE):
            return
        self.folder = layout.program / "releases" / f"{dkronpy.__version__}-{int(time.time())}"
        # An upgrade must not take away the extras and plug-ins that jobs use.
        others = sorted(installed.keys() - self._packages.keys() - {"dkronpy"})
        if others and libraries.exists():
            self._packages |= {name: installed[name] for name in others}
            self.notes.append(f"These packages of the last release stay at their versions: {join_names(others, 8)}")
        elif others:
            self.notes.append(f"These packages were for another Python, and are left out: {', '.join(others)}")

    def copy(self) -> None:
        """Create `folder`, and try it as the service's user. Raises OSError and CommandError, and then leaves none."""
        for folder in (self.folder, self._layout.launcher.parent, self._layout.command.parent):
            folder.mkdir(parents=True, exist_ok=folder != self.folder)
        try:
            self._fill()
            self._try()
        except BaseException:
            shutil.rmtree(self.folder)
            raise

    def _fill(self) -> None:
        venv.create(self.folder, symlinks=True)
        sources = {Path("dkronpy", name): _PACKAGE / name for name in _read_tree(_PACKAGE)}
        for package in self._packages.values():
            sources |= {
                Path(file): Path(file.locate()) for file in package.files or () if file.parts[0] not in ("..", "/")
            }
        for name, source in sources.items():
            if source.is_file():
                target = self.folder / _LIBRARIES / name
                target.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(source, target)
                status = source.stat()
                target.chmod(0o755 if status.st_mode & 0o100 else 0o644)
                os.utime(target, (status.st_atime, status.st_mtime))  # keeps the compiled files valid
        for name, module in PROGRAMS.items():
            program = self.folder / "bin" / name
            program.write_text(f"#!{self.folder}/bin/python\nfrom {module} import main\nraise SystemExit(main())\n")
            program.chmod(0o755)
        run_program(self.folder / "bin/python", "-Ic", _COMPILE)

    def _try(self) -> None:
        python = self.folder / "bin/python"
        account = {} if self._layout.user else {"user": "dkron", "group": "dkron", "extra_groups": ()}
        try:
            run_program(python, "-Ic", "import dkronpy.agent.server.agent", **account)
        except PermissionError as error:
            fix = "install with a Python that all users can read, such as one in /usr/bin"
            raise CommandError(f"the service's user can't run {python}, which is {python.resolve()}: {fix}") from error


def _find_packages(folders: list[str]) -> dict[str, Distribution]:
    """Return the packages that list their files, by name. As in an import, the first folder wins."""
    found = [package for package in distributions(path=folders) if package.read_text("RECORD")]
    return {re.sub(r"[-_.]+", "-", package.name).lower(): package for package in reversed(found)}


def _read_tree(folder: Path) -> dict[Path, bytes]:
    files = (file for file in folder.rglob("*") if file.is_file() and file.parent.name != "__pycache__")
    return {file.relative_to(folder): file.read_bytes() for file in files}
