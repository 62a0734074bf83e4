"""Lets SGLang be imported without its GPU kernels. Python runs this file at its start when the folder is on its path.

SGLang imports `sgl_kernel` in many places, and calls none of it with `--attention-backend torch_native`.
"""

from __future__ import annotations

import importlib.abc
import importlib.machinery
import sys
import types
from typing import Any, NoReturn


class MissingKernel(types.ModuleType):
    """Any name in `sgl_kernel`. A call raises, so that a missing kernel cannot falsify an answer."""

    def __getattr__(self, name: str) -> MissingKernel:
        if name.startswith("__"):
            raise AttributeError(name)
        return MissingKernel(f"{self.__name__}.{name}")

    def __call__(self, *_: Any, **__: Any) -> NoReturn:
        raise NotImplementedError(f"{self.__name__} needs a GPU")


class MissingKernels(importlib.abc.MetaPathFinder, importlib.abc.Loader):
    def find_spec(self, name: str, *_: Any, **__: Any) -> importlib.machinery.ModuleSpec | None:
        if name.partition(".")[0] != "sgl_kernel":
            return None
        return importlib.machinery.ModuleSpec(name, self, is_package=True)

    def create_module(self, spec: importlib.machinery.ModuleSpec) -> MissingKernel:
        return MissingKernel(spec.name)

    def exec_module(self, module: types.ModuleType) -> None:
        pass


sys.meta_path.append(MissingKernels())
