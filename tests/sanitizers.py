# SPDX-License-Identifier: Apache-2.0
"""Collects the sanitizers' reports of all processes of one test. They go to files, because an exit code or standard
error would be lost with a daemon, or with a process that the test expects to fail."""
import shutil
import tempfile
from pathlib import Path

TESTS = Path(__file__).resolve().parent
# Not in /tmp, of which tests mount their own.
FOLDER = TESTS.parent / "build" / "reports"

OPTIONS = {
    # handle_abort, handle_sigill, handle_sigtrap: a failed assertion is reported too, and so is UBSan's trap.
    # intercept_tls_get_addr: ASan guesses the size of a module's thread-local storage, and the leak check crashes on a
    # wrong guess. The last two are for libfaketime, which is loaded before ASan and allocates memory when the allocator
    # asks for the time.
    "ASAN_OPTIONS": "detect_leaks=1:detect_stack_use_after_return=1:handle_abort=1:handle_sigill=1:handle_sigtrap=1:"
                    "intercept_tls_get_addr=0:verify_asan_link_order=0:allocator_release_to_os_interval_ms=-1",
    "TSAN_OPTIONS": f"halt_on_error=1:handle_abort=1:suppressions={TESTS}/tsan.supp",
}


class Reports:
    def __init__(self):
        FOLDER.mkdir(parents=True, exist_ok=True)
        self.folder = Path(tempfile.mkdtemp(dir=FOLDER))
        self.folder.chmod(0o777)  # some tests run drover as another user
        self.environment = {name: f"{text}:log_path={self.folder}/report" for name, text in OPTIONS.items()}

    def collect(self):
        """Returns the text of each report. The folder stays only if there is one."""
        texts = [path.read_text(errors="replace") for path in sorted(self.folder.iterdir())]
        if not texts:
            shutil.rmtree(self.folder)
        return texts
