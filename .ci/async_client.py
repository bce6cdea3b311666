"""Generates the asynchronous client, dkronpy/client/aio.py, from dkronpy/client/api.py."""

import ast
import subprocess
import sys
from pathlib import Path

CLIENT = Path(__file__).parent.parent / "dkronpy" / "client"
HEADER = '"""The asynchronous client, which `.ci/async_client.py` generates from `api.py`. Do not edit it."""\n'
ASYNC_NAMES = {
    "Client": "AsyncClient",
    "Servers": "AsyncServers",
    "Iterator": "AsyncGenerator",
    "__enter__": "__aenter__",
    "__exit__": "__aexit__",
}
MODULES_BY_ASYNC_NAME = {"AsyncServers": "dkronpy.client.aio_transport"}
"""The asynchronous names that must be imported from another module than their synchronous originals."""
SYNCHRONOUS_METHODS = {"__init__", "replayed", "stale_since", "url"}
"""These methods send no request, so they don't become coroutines."""


class AsyncRewriter(ast.NodeTransformer):
    """Turns the methods of `Client` into coroutines, and awaits their calls to the transport and to `methods`."""

    def __init__(self, methods: set[str]) -> None:
        self._methods = methods

    def visit_FunctionDef(self, node: ast.FunctionDef) -> ast.AST:
        self.generic_visit(node)
        name = ASYNC_NAMES.get(node.name, node.name)
        is_method = node.args.args and node.args.args[0].arg == "self"
        kind = ast.AsyncFunctionDef if is_method and node.name not in SYNCHRONOUS_METHODS else ast.FunctionDef
        fields = {field: getattr(node, field) for field in node._fields}
        return kind(**{**fields, "name": name})

    def visit_Call(self, node: ast.Call) -> ast.AST:
        self.generic_visit(node)
        match node.func:
            case ast.Attribute(value=ast.Name(id="self"), attr=attr) if attr in self._methods - SYNCHRONOUS_METHODS:
                return ast.Await(node)
            case ast.Attribute(
                value=ast.Attribute(value=ast.Name(id="self"), attr="_http"), attr=("request" | "sleep" | "close")
            ):
                return ast.Await(node)
            case _:
                return node

    def visit_ClassDef(self, node: ast.ClassDef) -> ast.AST:
        self.generic_visit(node)
        node.name = ASYNC_NAMES[node.name]
        return node

    def visit_Expr(self, node: ast.Expr) -> ast.AST:
        self.generic_visit(node)
        match node.value:
            case ast.YieldFrom(value=iterable):
                # An asynchronous generator can't use `yield from`.
                item = ast.Name("item", ast.Store())
                loop = ast.AsyncFor if isinstance(iterable, ast.Call) else ast.For
                return loop(item, iterable, [ast.Expr(ast.Yield(ast.Name("item", ast.Load())))], [])
            case _:
                return node

    def visit_With(self, node: ast.With) -> ast.AST:
        self.generic_visit(node)
        return ast.AsyncWith(node.items, node.body)

    def visit_For(self, node: ast.For) -> ast.AST:
        self.generic_visit(node)
        match node.iter:
            case ast.Call(func=ast.Attribute(value=ast.Name(id="stream" | "self"))):
                return ast.AsyncFor(node.target, node.iter, node.body, node.orelse)
            case _:
                return node

    def visit_Name(self, node: ast.Name) -> ast.AST:
        return ast.Name(ASYNC_NAMES.get(node.id, node.id), node.ctx)

    def visit_Subscript(self, node: ast.Subscript) -> ast.AST:
        self.generic_visit(node)
        if isinstance(node.value, ast.Name) and node.value.id == "AsyncGenerator":
            return ast.Subscript(node.value, ast.Tuple([node.slice], ast.Load()), node.ctx)
        return node

    def visit_ImportFrom(self, node: ast.ImportFrom) -> list[ast.AST]:
        """Give each name an import statement of its own. Ruff merges them again."""
        names = [ast.alias(ASYNC_NAMES.get(alias.name, alias.name), alias.asname) for alias in node.names]
        return [
            ast.ImportFrom(MODULES_BY_ASYNC_NAME.get(alias.name, node.module), [alias], node.level) for alias in names
        ]


def generated() -> str:
    """Return the source code of the asynchronous client."""
    tree = ast.parse((CLIENT / "api.py").read_text())
    (client,) = (node for node in tree.body if isinstance(node, ast.ClassDef))
    methods = {node.name for node in client.body if isinstance(node, ast.FunctionDef)}
    iterators = {
        node.name
        for node in client.body
        if isinstance(node, ast.FunctionDef) and any(isinstance(i, ast.Yield | ast.YieldFrom) for i in ast.walk(node))
    }
    tree.body = tree.body[1:]  # HEADER replaces the module's docstring
    text = HEADER + "\n" + ast.unparse(ast.fix_missing_locations(AsyncRewriter(methods - iterators).visit(tree)))
    for command in (("check", "--fix", "--select", "I", "-q"), ("format", "-q")):
        ruff = [sys.executable, "-m", "ruff", *command, "--stdin-filename", str(CLIENT / "aio.py"), "-"]
        text = subprocess.run(ruff, input=text, capture_output=True, text=True, check=True).stdout
    return text


if __name__ == "__main__":
    (CLIENT / "aio.py").write_text(generated())
