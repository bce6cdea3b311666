"""The shell code that makes a job's text strict: it stops at the first failure, also in a pipe, and reports where.

The text gets a short prefix in its first line, so that its lines keep their numbers. The prefix evaluates a *prologue*
from the environment. `core/model/runs/stops.py` reads the reports."""

import re
import shlex
from typing import Final

from dkronpy.core.options.pipelines import has_pipe
from dkronpy.core.options.script import has_shebang

BASH_OPTIONS: Final = ("--norc",)
"""Debian's bash would read ~/.bashrc if an SSH server has started it."""
PROLOGUE_VARIABLE: Final = "DKRON_STRICT"
_PREFIX: Final = 'set -e; eval "${DKRON_STRICT-}"; '
_SEVERAL_COMMANDS_PATTERN: Final = re.compile(r"[\n;|(`]|(?<![<>])&(?!>)")
_REPORT: Final = '"dkron: line $line stopped the script with exit code $1 (parts:$parts; last command: $command)"'
_BASH_PROLOGUE: Final = """unset DKRON_STRICT
set -Eo pipefail
shopt -s inherit_errexit 2>/dev/null || :
_dkron_stop() {
  local line=$2 command=$3 parts frame=1
  [[ $- = *e* && $command != *_dkron_text* ]] || return 0
  printf -v parts " %%s" "${@:4}"
  until case ${BASH_SOURCE[frame]-} in ""|main|environment|"$0") ;; *) false; esac
  do line=${BASH_LINENO[frame++]}; done
  %s
}
trap '{ _dkron_stop $? $LINENO "$BASH_COMMAND" "${PIPESTATUS[@]}" || :; } 9>&2 2>/dev/null' ERR"""
"""`%s` writes the report. The loop leaves the files that the text has sourced. The trap stays out of `set -x`."""
_BROKEN_PIPE_GUARD: Final = r"""
_dkron_line=0 _dkron_command= _dkron_lax= _dkron_seen= _dkron_parts=()
_dkron_question='?(L*([A-Z_])=*([! ]) )*([a-z/])grep?( *) -@(*([a-zA-Z])q|-quiet|-silent)*'
_dkron_check() {
  local part last=0 other=
  for part in "${_dkron_parts[@]}"; do case $part in 0) ;; 141) last=141;; *) last=$part other=1; esac; done
  [[ $last = 141 && $- = *e* && -o pipefail && ${2:0:200} != "$_dkron_command" ]] || return 0
  case $1$other:$2 in 141*:true|141*::|141:*'$?'*|141:*PIPESTATUS*) ;; *) return 1; esac
}
_dkron_watch() {
  if [[ ${_dkron_parts[*]} != *141* ]]; then _dkron_seen=
  elif [[ ${_dkron_parts[*]} != "$_dkron_seen" ]]; then
    _dkron_seen=${_dkron_parts[*]}; _dkron_check "$1" "$3" || return
  fi
  [[ ! $_dkron_lax ]] || { _dkron_lax=; set -o pipefail; }
  _dkron_line=$2 _dkron_command=${3:0:200}
  case $_dkron_command in
    trap*RETURN*) trap - DEBUG; set +T;;
    *grep\ *) if [[ -o pipefail && $_dkron_command = $_dkron_question ]]; then _dkron_lax=1; set +o pipefail; fi
  esac
}
set -T
trap '{ _dkron_last=("$?" "$_") _dkron_parts=("${PIPESTATUS[@]}"); '\
'_dkron_watch "$_dkron_last" "$LINENO" "$BASH_COMMAND" "${_dkron_last[1]}"; } 2>/dev/null || '\
'{ _dkron_stop 141 "$_dkron_line" "$_dkron_command" "${_dkron_parts[@]}"; exit 141; } 9>&2 2>/dev/null' DEBUG"""
"""With `pipefail`, a reader that ends early makes its pipe false, and after `if` or before `&&` that chooses the wrong
branch instead of stopping. So this runs before each command.

- `grep -q` only answers a question, and how its writers end after a match says nothing. Its pipe has no `pipefail`.
- Any other exit code 141 stops the text, unless the next command drops or reads the code. A command that seems to
  repeat the last one is in a trap, which may finish. Bash keeps `PIPESTATUS` for a while, hence `_dkron_seen`.
- `set -T` takes this into functions, but also a RETURN trap, which must stay out of them.
- The last argument of `_dkron_watch` restores `$_`."""
_REMOTE_BASH_PROLOGUE: Final = (
    _BASH_PROLOGUE % f"command=${{command%%[[:space:]=]*}}; ((BASH_SUBSHELL)) || echo {_REPORT} >&9"
    + _BROKEN_PIPE_GUARD
)
"""The output only gets the program's name, because a command in `eval` has the values of its variables."""
_NO_PIPEFAIL_NOTE: Final = (
    "dkron: this shell has no pipefail, so only the last command of a pipe counts: install bash to check all of them"
)
_SH_TRAP: Final = (
    "; (trap : ERR) 2>/dev/null && trap 'case $- in *e*) "
    """echo "dkron: a command stopped the script with exit code $?" >&2; esac' ERR || :"""
)
"""BusyBox has this trap, but its line numbers are wrong."""


def has_several_commands(text: str) -> bool:
    """A single command needs no prefix. Without a trap, it replaces the shell, and gets a container's signals."""
    return _SEVERAL_COMMANDS_PATTERN.search(text.strip()) is not None


def with_prefix(text: str) -> str:
    return _PREFIX + text if has_several_commands(text) else text


def build_bash_prologue(report_file: str) -> str:
    """Return a prologue that reports to a file, because the text may have redirected its output. The file gets the last
    failure in a subshell, which may be the cause, and then the one that has stopped the text."""
    path = shlex.quote(report_file)
    write = f"if ((BASH_SUBSHELL)); then echo {_REPORT} >|{path}; else echo {_REPORT} >>{path}; fi"
    report = f"command=${{command:0:200}}; command=${{command%%$'\\n'*}}; {write}"
    return _BASH_PROLOGUE % report + _BROKEN_PIPE_GUARD


def build_sh_prologue(text: str) -> str:
    """Return the prologue for a machine without bash."""
    note = f"; else echo '{_NO_PIPEFAIL_NOTE}' >&2" if has_pipe(text) else ""
    return f"unset {PROLOGUE_VARIABLE}; if (set -o pipefail) 2>/dev/null; then set -o pipefail{note}; fi{_SH_TRAP}"


def build_remote_code(text: str, *, hidden: bool = False) -> str:
    """Return code for any /bin/sh that runs the text strictly, and reports to its standard error. With `hidden`, the
    text stays out of the process list."""
    if has_shebang(text):
        return text
    if hidden:
        code = f'{_PREFIX}_dkron_text=$DKRON_TEXT; unset DKRON_TEXT; eval "$_dkron_text"'
        lines = [f"export DKRON_TEXT={shlex.quote(text)}"]
    else:
        code, lines = with_prefix(text), list[str]()
    for_bash, for_sh = (
        "" if code == text else f"export {PROLOGUE_VARIABLE}={shlex.quote(prologue)}; "
        for prologue in (_REMOTE_BASH_PROLOGUE, build_sh_prologue(text))
    )
    run = '-c "$_dkron_code" "$0" "$@"'
    lines += (
        f"_dkron_code={shlex.quote(code)}",
        f"if command -v bash >/dev/null 2>&1; then {for_bash}exec bash {' '.join(BASH_OPTIONS)} {run}; fi",
        f"{for_sh}exec /bin/sh {run}",
    )
    return "\n".join(lines)


def build_shell_words(command: tuple[str, ...], *, strict: bool) -> tuple[str, ...]:
    """Return a container's command. For a shell, it is a single word with the text."""
    return tuple(map(build_remote_code, command)) if strict else command
