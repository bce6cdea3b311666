"""The entry point of `dkron`: parses the command line, runs the command, and turns errors into exit codes."""

import os
import sys
from argparse import Namespace
from collections.abc import Sequence

from dkronpy.cli.commands import build_parser, find_positional_words
from dkronpy.client import ClientError, NotFound, Refused, Unavailable, Untrusted
from dkronpy.console.context import CommandContext, CommandError, ExitCode, UsageError
from dkronpy.console.output import OutputFormat, StdoutError, sanitize
from dkronpy.console.remedies import with_remedies
from dkronpy.console.streams import discard_output, prepare_streams

_SEE_TEAMS = "See `dkron help docs/guides/teams.md`."
_SEE_TROUBLESHOOTING = "See `dkron help docs/guides/troubleshoot-cluster.md`."


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command, and return its exit code (see `ExitCode`)."""
    if "_ARGCOMPLETE" in os.environ:
        from dkronpy.cli.completion import complete

        complete(lambda words: build_parser(*find_positional_words(words)))
    prepare_streams()
    argv = sys.argv[1:] if argv is None else argv
    try:
        arguments = _parse_command_line(argv)
        with CommandContext(arguments) as context:
            try:
                code: int = arguments.run(context, arguments) or ExitCode.OK
                context.output.flush()
                context.warn_if_stale()
                if getattr(arguments, "dry_run", False) and context.output.format is OutputFormat.PRETTY:
                    context.note("This was a dry run: nothing was changed.")
            except (CommandError, ClientError) as error:
                context.output.flush()
                code = _report_error(error, arguments.parser.prog)
            except UnicodeEncodeError as error:
                code = _print_error(_explain_encoding_error(error), (), ExitCode.FAILED)
            except ValueError as error:
                from dkronpy.core.schedule import ScheduleError  # slow to load

                if not isinstance(error, ScheduleError):
                    raise
                context.output.flush()
                code = _print_error(str(error), ["See `dkron help docs/reference/schedules.md`."], ExitCode.FAILED)
    except ImportError as error:
        if error.name != "_zstd":
            raise
        message = f"{sys.executable} has no module compression.zstd, which backups need"
        code = _print_error(f"{message}: use a Python that was built with libzstd", (), ExitCode.FAILED)
    except KeyboardInterrupt:
        code = ExitCode.INTERRUPTED
    except StdoutError as error:
        discard_output()
        if isinstance(error.__cause__, BrokenPipeError):
            return ExitCode.PIPE
        code = _print_error(str(error), (), ExitCode.FAILED)
    return code


def _parse_command_line(argv: Sequence[str]) -> Namespace:
    """Parse the arguments. `dkron run` means `dkron job run`, unless a subcommand of `dkron execution` follows."""
    words = find_positional_words(argv)
    parser = build_parser(*words)
    if len(words) > 1 and words[0] == "run" and words[1] not in parser.subcommands["run"].subcommands:
        position = argv.index("run")
        return build_parser("job").parse_args([*argv[:position], "job", *argv[position:]])
    if words and words[0] not in parser.subcommands:
        parser.parse_args(argv[: argv.index(words[0])])  # The word may be the value of an unknown option.
    return parser.parse_args(argv)


def _report_error(error: CommandError | ClientError, command: str) -> ExitCode:
    """Print an error, with a line for each invalid field. Returns its exit code."""
    hints: list[str] = getattr(error, "__notes__", [])
    match error:
        case UsageError():
            return _print_error(str(error), [*error.notes, *_refer_to_manual(command, error.page)], error.exit_code)
        case CommandError():
            return _print_error(str(error), error.notes, error.exit_code)
        case Refused():
            message = str(error)
            notes = [
                f"{field.field}: {field.message}" if field.field else field.message
                for field in error.errors
                if field.message not in message  # a single error usually is the whole message
            ]
            if error.status == 400:
                notes += _refer_to_manual(command)
            if error.status in (401, 403):
                notes.append(f"Set DKRON_API_TOKEN to a valid token whose roles allow this. {_SEE_TEAMS}")
            if isinstance(error, Unavailable):
                return _print_error(message, [*notes, *hints, _SEE_TROUBLESHOOTING], ExitCode.UNREACHABLE)
            code = ExitCode.NOT_FOUND if isinstance(error, NotFound) else ExitCode.FAILED
            return _print_error(message, notes + hints, code)
        case Untrusted():
            return _print_error(str(error), ["See `dkron help docs/guides/tls.md`."], ExitCode.UNREACHABLE)
        case _:
            note = "Is the server running? Set its address with --api or DKRON_API_URL."
            return _print_error(str(error), [note, *hints, _SEE_TROUBLESHOOTING], ExitCode.UNREACHABLE)


def _refer_to_manual(command: str, page: str = "") -> list[str]:
    """Return a note that names this page, or else the page about the command or its group, if there is one."""
    from dkronpy.console.hints import find_page

    page = page or find_page(command) or find_page(command.rpartition(" ")[0])
    return [f"See `dkron help {page}`."] if page else []


def _explain_encoding_error(error: UnicodeEncodeError) -> str:
    """Explain an argument, a variable or a file name that doesn't fit the locale."""
    text = error.object[max(error.start - 20, 0) : error.end + 20]
    return (
        f"{text!a} doesn't fit the locale's encoding, {sys.getfilesystemencoding()}: set LC_ALL to a locale with the "
        "text's encoding, such as C.UTF-8"
    )


def _print_error(message: str, notes: Sequence[str], code: ExitCode) -> ExitCode:
    text = f"dkron: {sanitize(message)}\n" + "".join(f"  {sanitize(note)}\n" for note in notes)
    sys.stderr.write(with_remedies(text))
    return code
