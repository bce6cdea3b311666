"""A headless Chromium that records requests, console messages and accessibility violations."""

import json
import os
import shutil
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from selenium import webdriver
from selenium.common.exceptions import (
    ElementClickInterceptedException,
    ElementNotInteractableException,
    StaleElementReferenceException,
)
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.remote.webelement import WebElement

from tests.support.forked import ROOT
from tests.support.processes import free_port
from tests.support.waiting import WaitTimeout, until

AXE = ROOT / ".cache" / "system" / "axe.js"

WIDE, PHONE = (1360, 900), (390, 844)

_FIND = """
const [selector, containing] = arguments;
const shown = (one) => (one.closest('select') ?? one).checkVisibility({visibilityProperty: true});
const text = (one) => one.innerText ?? one.textContent;
return [...document.querySelectorAll(selector)].find((one) => shown(one) && text(one).includes(containing));
"""
_NOTE_TOASTS = """
window.toasted = new Set();
new MutationObserver(() => document.querySelectorAll('.toast').forEach((one) => toasted.add(one.textContent)))
    .observe(document, {childList: true, subtree: true});
"""
"""A toast goes after five seconds, and a busy page may not answer the test for that long."""
_SEEN = "return [document.body.innerText, ...(window.toasted ?? [])].join(' ')"
_AIM = """
const [target] = arguments;
window.toasted?.clear();
window.aim?.abort();
if (target.closest('select')) return;
const aim = (window.aim = new AbortController());
const watch = (event) => {
    if (!target.contains(event.target)) {
        event.preventDefault();
        event.stopImmediatePropagation();
    } else if (event.type === 'click') aim.abort();
};
for (const type of ['mousedown', 'click']) addEventListener(type, watch, {capture: true, signal: aim.signal});
"""
"""Keeps clicks from all other elements until the target has got one. Options are chosen without the pointer."""
_HIT = "const hit = window.aim?.signal.aborted ?? true; window.aim?.abort(); return hit"
_TAKES = """
const [address, selector, containing, done] = arguments;
const began = address ? performance.now() : 0;
if (address) location.hash = address;
const look = () => [...document.querySelectorAll(selector)].some((one) => one.textContent.includes(containing))
    ? done((performance.now() - began) / 1000) : setTimeout(look, 5);
look();
"""
_SET_BY_CHROMIUM = {"DBUS_SESSION_BUS_ADDRESS": "disabled:", "FC_FONTATIONS": "1", "VK_ICD_FILENAMES": "none"}
"""Chromium sets these while its other threads read the environment. If they are new, the C library moves the
environment, and in a single process that crashes a reader now and then."""


class _ModestDriver(Service):
    """Starts the browser with the priority of all other tests. As root, Chromium would raise its own, and starve their
    clusters."""

    def __init__(self) -> None:
        super().__init__(_program("setpriv"), port=free_port(), env=os.environ | _SET_BY_CHROMIUM)

    def command_line_args(self) -> list[str]:
        unprivileged = ["--bounding-set=-sys_nice"] if os.geteuid() == 0 else []
        return [*unprivileged, _program("chromedriver"), *super().command_line_args()]


class Browser:
    """One browser window. Close it with `close`."""

    def __init__(self) -> None:
        options = webdriver.ChromeOptions()
        options.binary_location = _program("chromium-headless-shell")
        for argument in (
            # Chromium's sandbox doesn't work for root or for users of containers
            "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
            "--disable-background-networking", "--disable-component-update", "--disable-extensions",
            "--hide-scrollbars", "--force-color-profile=srgb",
            # The pages of the identity provider would fetch their fonts from the internet.
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*, EXCLUDE localhost",
            # These save processor time. In a single process, a page finds its scripts compiled and its fonts loaded.
            "--single-process", "--force-prefers-reduced-motion",
            "--disable-site-isolation-trials", "--disable-features=RenderDocument",
        ):  # fmt: skip
            options.add_argument(argument)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL", "performance": "ALL"})
        options.add_experimental_option("perfLoggingPrefs", {"enablePage": False})
        self.driver = webdriver.Chrome(options=options, service=_ModestDriver())
        self.driver.set_page_load_timeout(90)
        self.driver.set_script_timeout(90)
        self.size(*WIDE)
        self._messages: list[str] = []
        self.command("Network.disable", {})
        self.command("Page.addScriptToEvaluateOnNewDocument", {"source": _NOTE_TOASTS})

    def close(self) -> None:
        self.driver.quit()

    # ---- navigation

    def size(self, width: int, height: int) -> None:
        """Set the size of the page in CSS pixels."""
        self.command(
            "Emulation.setDeviceMetricsOverride",
            {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600},
        )

    def colours(self, scheme: str) -> None:
        """Set the system's colour scheme to `light` or `dark`."""
        self.command("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def open(self, url: str) -> None:
        """Load a page, or change the view if only the part after the `#` differs. The pointer moves to a corner, so
        that no element is shown as hovered."""
        self.command("Input.dispatchMouseEvent", {"type": "mouseMoved", "x": 0, "y": 0})
        self.driver.get(url)
        if "#" in url:  # the page hears of a new `#` in a later task, and shows the old view until then
            self.driver.execute_async_script("setTimeout(arguments[0])")

    def command(self, name: str, parameters: dict[str, Any]) -> Any:
        return self.driver.execute_cdp_cmd(name, parameters)

    def script(self, text: str, *arguments: object) -> Any:
        return self.driver.execute_script(text, *arguments)

    # ---- elements

    def text(self) -> str:
        """Return all the text that the page shows, with single spaces."""
        return " ".join(self.script("return document.body.innerText").split())

    def find(self, selector: str, containing: str = "", within: float = 30) -> WebElement:
        """Wait for the first visible element that matches the CSS selector and contains the text. The search is a
        single script, because the page may redraw many times a second."""
        return until(
            lambda: self.script(_FIND, selector, containing), within, f"{selector} with {containing!r} is shown"
        )

    def _use[T](self, selector: str, containing: str, use: Callable[[WebElement], T]) -> T:
        """Use an element. Retry if the page redraws it or something covers it."""

        def used() -> tuple[T] | None:
            found = self.find(selector, containing)
            try:
                return (use(found),)
            except StaleElementReferenceException, ElementNotInteractableException:
                return None
            except ElementClickInterceptedException:
                with suppress(StaleElementReferenceException):
                    self.script("arguments[0].scrollIntoView({block: 'center'})", found)
                return None

        return until(used, 60, f"{selector} with {containing!r} can be used")[0]

    def click(self, selector: str, containing: str = "") -> None:
        """Click an element. If it moves away while the pointer is on its way, nothing else gets that click."""

        def click(element: WebElement) -> None:
            self.script(_AIM, element)
            try:
                element.click()
            finally:
                hit = self.script(_HIT)
            if not hit:
                raise ElementClickInterceptedException("the element has moved")

        self._use(selector, containing, click)

    def fill(self, selector: str, text: str) -> None:
        """Replace an input's text at once, as by pasting."""
        self.type(selector, "")
        self.command("Input.insertText", {"text": text})

    def type(self, selector: str, text: str) -> None:
        """Replace an input's text key by key. Each key redraws the page, so use `fill` unless the keys matter."""
        self._use(selector, "", lambda one: one.send_keys(Keys.CONTROL, "a", Keys.NULL, text))

    def text_of(self, selector: str) -> str:
        """Return the text of the first visible element that matches the CSS selector."""
        return self._use(selector, "", lambda one: one.text)

    def put(self, selector: str, value: str) -> None:
        """Set an input's value at once. For times (YYYY-MM-DDTHH:MM:SS), whose keys depend on the system's language,
        and for long texts."""
        self.find(selector)
        self.script(
            "const one = document.querySelector(arguments[0]); one.value = arguments[1];"
            "one.dispatchEvent(new Event('input', {bubbles: true}))",
            selector,
            value,
        )

    def press(self, key: str) -> None:
        """Press a key at the focus. The name is Selenium's, such as `Tab`."""
        ActionChains(self.driver).send_keys(getattr(Keys, key.upper())).perform()

    def shows(self, *texts: str, within: float = 60) -> None:
        """Wait until the page shows all these texts. Toasts since the last click count, even if they have gone."""
        last = ""

        def look() -> bool:
            nonlocal last
            last = " ".join(self.script(_SEEN).split())
            return all(text in last for text in texts)

        try:
            until(look, within, f"the page shows {texts}")
        except WaitTimeout as error:
            error.add_note(f"It shows: {last[:2000]}")
            raise

    def until(self, condition: str, within: float = 60) -> Any:
        """Wait until a JavaScript expression is true."""
        return until(lambda: self.script(f"return {condition}"), within, condition)

    def download(self, selector: str) -> tuple[str, str]:
        """Click a button, and return the name and the text of the file that it saves. Nothing reaches the disk."""
        self.script("""
            const make = URL.createObjectURL;
            let made;
            URL.createObjectURL = (blob) => make((made = blob));
            HTMLAnchorElement.prototype.click = async function () {
              window.saved = [this.download, await made.text()];
            };
        """)
        self.click(selector)
        name, text = self.until("window.saved")
        return name, text

    def takes(self, address: str, selector: str, containing: str) -> float:
        """Go to another view, wait until it shows the element, and return the seconds this took in the page."""
        return self.driver.execute_async_script(_TAKES, address, selector, containing)

    def memory(self) -> tuple[int, int]:
        """Return the bytes of the page's objects and the number of DOM nodes after a garbage collection."""
        for _ in range(2):
            self.command("HeapProfiler.collectGarbage", {})
        used = self.command("Runtime.getHeapUsage", {})["usedSize"]
        return int(used), int(self.command("Memory.getDOMCounters", {})["nodes"])

    # ---- checks

    def picture(self, path: Path) -> None:
        """Save a screenshot of the window as a PNG."""
        path.write_bytes(self.driver.get_screenshot_as_png())

    def complaints(self) -> list[str]:
        """Return the warnings and errors on the console since the last call. A request to another site is among them,
        because the page's content security policy refuses it."""
        entries: list[dict[str, Any]] = self.driver.get_log("browser")
        found, self._messages = self._messages, []
        return found + [entry["message"] for entry in entries if entry["level"] in ("WARNING", "SEVERE")]

    def refused(self, status: int) -> int:
        """Return how many responses had this error status since the last call. The console logs each one."""
        found = self.complaints()
        self._messages = [message for message in found if f"status of {status} " not in message]
        return len(found) - len(self._messages)

    @contextmanager
    def network(self) -> Generator[list[str]]:
        """Watch the network, and let `Network` commands take effect. After the block, the list has the addresses that
        were requested. Watching makes each page load slower, so it is off otherwise."""
        requested: list[str] = []
        self.driver.get_log("performance")
        self.command("Network.enable", {})
        try:
            yield requested
        finally:
            self.command("Network.disable", {})
        events = (json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance"))
        requested += (one["params"]["request"]["url"] for one in events if one["method"] == "Network.requestWillBeSent")

    def violations(self, *rules: str) -> list[str]:
        """Return what axe-core finds wrong in the current page, by the rules of WCAG and best practice or only by the
        given rules."""
        self.command("Page.setBypassCSP", {"enabled": True})
        if not self.script("return 'axe' in window"):
            self.command("Runtime.evaluate", {"expression": AXE.read_text()})
        found = self.driver.execute_async_script(
            "const [rules, done] = arguments;"
            "const only = rules.length ? {runOnly: {type: 'rule', values: rules}} : {};"
            "axe.run(document, {resultTypes: ['violations'], ...only}).then(done)",
            list(rules),
        )
        return [
            f"{rule['id']}: {node['target']} {node['failureSummary']}"
            for rule in found["violations"]
            for node in rule["nodes"]
        ]


def _program(name: str) -> str:
    path = os.pathsep.join([str(ROOT / ".cache" / "system" / "bin"), os.environ.get("PATH", "")])
    found = shutil.which(name, path=path)
    assert found is not None, f"{name} is missing: run tests/setup-system.sh"
    return found
