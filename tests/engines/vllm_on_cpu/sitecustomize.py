"""Lets the newest vLLM run on the CPU kernels of an older one. Python runs this file at its start.

PyPI has neither its CPU build nor Triton for x86. So it takes the model runner that it uses on other processors, and
the kernels that only that runner has come from cpu_inputs.py.
"""

from __future__ import annotations

import importlib.abc
import importlib.machinery
import sys
import types
from typing import Any
from unittest import mock


def use_runner_without_triton(module: Any) -> None:
    platform = module.CpuPlatform
    check = platform.check_and_update_config

    def check_without_triton(config: Any) -> None:
        with mock.patch("vllm.triton_utils.HAS_TRITON", new=True):
            check(config)

    platform.check_and_update_config = staticmethod(check_without_triton)
    platform.uses_standalone_cpu_model_runner = staticmethod(lambda: True)


def add_kernels(module: Any) -> None:
    own = importlib.import_module("cpu_inputs")
    vars(module).update({name: value for name, value in vars(own).items() if name.endswith("_cpu")})


def add_collectives(module: Any) -> None:
    own = importlib.import_module("cpu_experts")
    module.CpuCommunicator.all_gatherv = own.all_gatherv
    module.CpuCommunicator.reduce_scatterv = own.reduce_scatterv


CHANGES = {
    "vllm.platforms.cpu": use_runner_without_triton,
    "vllm._cpu_ops": add_kernels,
    "vllm.distributed.device_communicators.cpu_communicator": add_collectives,
}


class ChangingLoader(importlib.machinery.SourceFileLoader):
    def exec_module(self, module: types.ModuleType) -> None:
        super().exec_module(module)
        CHANGES[module.__name__](module)


class ChangedModules(importlib.abc.MetaPathFinder):
    def find_spec(self, name: str, path: Any, *_: Any, **__: Any) -> importlib.machinery.ModuleSpec | None:
        spec = importlib.machinery.PathFinder.find_spec(name, path) if name in CHANGES else None
        if spec is not None and spec.origin is not None:
            spec.loader = ChangingLoader(name, spec.origin)
        return spec


sys.meta_path.insert(0, ChangedModules())
