"""Lets SGLang be imported without its GPU kernels. Python runs this file at its start when the folder is on its path.

SGLang imports `sgl_kernel` in many places, and calls none of it with `--attention-backend torch_native`.

Only elastic expert parallelism on GPUs can lose a data-parallel rank. So a test names such ranks in the file
LOST_RANKS_FILE, and SGLang's controller is told of them as its schedulers would do it.
"""

from __future__ import annotations

import importlib.abc
import importlib.machinery
import os
import sys
import types
from pathlib import Path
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


class ControllerLoader(importlib.machinery.SourceFileLoader):
    def exec_module(self, module: types.ModuleType) -> None:
        super().exec_module(module)
        dispatch = module.DataParallelController.dispatching_with_trace

        def dispatch_to_live_ranks(controller: Any, *arguments: Any, **options: Any) -> Any:
            if path := os.environ.get("LOST_RANKS_FILE"):
                lost = Path(path).read_text(encoding="utf-8").split()
                status = [str(rank) not in lost for rank in range(controller.max_dp_size)]
                controller.update_active_ranks(module.ActiveRanksOutput(status=status))
            return dispatch(controller, *arguments, **options)

        module.DataParallelController.dispatching_with_trace = dispatch_to_live_ranks


class Controller(importlib.abc.MetaPathFinder):
    def find_spec(self, name: str, path: Any = None, *_: Any, **__: Any) -> importlib.machinery.ModuleSpec | None:
        if name != "sglang.srt.managers.data_parallel_controller":
            return None
        spec = importlib.machinery.PathFinder.find_spec(name, path)
        if spec is not None and spec.origin is not None:
            spec.loader = ControllerLoader(name, spec.origin)
        return spec


sys.meta_path.insert(0, Controller())
sys.meta_path.append(MissingKernels())
