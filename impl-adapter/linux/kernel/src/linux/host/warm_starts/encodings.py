"""The hook of warm starts for Python; see warm_starts.rs. Python imports a module of this name first, even with -S."""
import posix
import sys
import time

FOLDER: str = "/usr/lib/schism"
# Their imports read the date or an id, or draw numbers, but they are made for processes that fork.
TRUSTED: tuple = ("logging", "threading", "multiprocessing.process", "bson.objectid")
CLOCKS: tuple = ("monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns", "clock_gettime", "clock_gettime_ns")


def report(word: str) -> None:
    posix.access(FOLDER + "/" + word, 0)


def remove_hook() -> None:
    """Lets the program see its own path and variables, and the real module."""
    sys.path[:] = [folder for folder in sys.path if folder != FOLDER]
    sys.path_importer_cache.pop(FOLDER, None)
    folders: list = posix.environ.pop(b"PYTHONPATH", b"").split(b":")
    path: bytes = b":".join(folder for folder in folders if folder != FOLDER.encode())
    if path:
        posix.environ[b"PYTHONPATH"] = path
        posix.putenv(b"PYTHONPATH", path)
    else:
        posix.unsetenv(b"PYTHONPATH")
    del sys.modules["encodings"]
    __import__("encodings")


class Clock:
    """A clock that reports its first use. The kernel cannot tell that from the readings of Python's own locks."""

    is_reported: bool = False
    __module__ = "time"

    def __init__(self, read: object) -> None:
        self.read = read
        self.__name__ = self.__qualname__ = read.__name__

    def __call__(self, *arguments: int) -> float:
        if not Clock.is_reported:
            Clock.is_reported = True
            report("end")
        return self.read(*arguments)

    def __reduce__(self) -> str:
        return self.__name__


def postpone_seeds() -> None:
    """Lets each generator without a seed ask the kernel for one at its first use, and not when it is created."""
    import _random

    base: type = _random.Random

    class Random(base):
        _has_seed: bool = False

        def __new__(cls, *arguments: object, **keywords: object) -> "Random":
            return base.__new__(cls, 0)

        def __init__(self, seed: object = None) -> None:
            Random.seed(self, seed)

        def seed(self, seed: object = None) -> None:
            self._has_seed = seed is not None
            base.seed(self, seed if self._has_seed else 0)

        def _seeded(self) -> "Random":
            if not self._has_seed:
                base.seed(self, None)
                self._has_seed = True
            return self

        def random(self) -> float:
            return base.random(self._seeded())

        def getrandbits(self, count: int) -> int:
            return base.getrandbits(self._seeded(), count)

        def getstate(self) -> tuple:
            return base.getstate(self._seeded())

        def setstate(self, state: tuple) -> None:
            base.setstate(self, state)
            self._has_seed = True

    _random.Random = Random


class TrustingFinder:
    """Tells the kernel when the import of a trusted module begins and ends."""

    depth: int = 0

    @staticmethod
    def find_spec(name: str, path: object = None, target: object = None) -> object:
        machinery = sys.modules["_frozen_importlib_external"]
        spec = machinery.PathFinder.find_spec(name, path, target) if name in TRUSTED else None
        if spec is None or not isinstance(spec.loader, machinery.SourceFileLoader):
            return None
        loader = spec.loader

        def exec_module(module: object) -> None:
            del loader.exec_module
            TrustingFinder.depth += 1
            report("trust")
            try:
                loader.exec_module(module)
            finally:
                TrustingFinder.depth -= 1
                if not TrustingFinder.depth:
                    report("watch")

        loader.exec_module = exec_module
        return spec


remove_hook()
try:
    postpone_seeds()
    for clock in CLOCKS:
        if hasattr(time, clock):
            setattr(time, clock, Clock(getattr(time, clock)))
    # The last finder is that of files.
    sys.meta_path.insert(len(sys.meta_path) - 1, TrustingFinder)
    report("watch")
except Exception:
    # This build of Python starts anew each time.
    pass
