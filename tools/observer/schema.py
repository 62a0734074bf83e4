"""The messages of proto/, compiled when this module is imported: `mesh.Hello` is a class, and `mesh.ALIVE` a number."""

import shutil
import subprocess
import tempfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from google.protobuf.message import DecodeError

PROTO = Path(__file__).resolve().parents[2] / "proto"


def compile_protos() -> SimpleNamespace:
    with tempfile.NamedTemporaryFile() as output:
        words = [f"--proto_path={PROTO}", "--include_imports", f"--descriptor_set_out={output.name}"]
        subprocess.run([shutil.which("protoc") or "protoc-c", *words, *PROTO.glob("*.proto")], check=True)
        files = descriptor_pb2.FileDescriptorSet.FromString(output.read()).file
    pool = descriptor_pool.DescriptorPool()
    names: dict[str, Any] = {}
    for file in files:
        added = pool.AddSerializedFile(file.SerializeToString())
        names |= {name: message_factory.GetMessageClass(item) for name, item in added.message_types_by_name.items()}
        for name, enum in added.enum_types_by_name.items():
            names[name] = {value.number: value.name for value in enum.values}
            names |= {value.name: value.number for value in enum.values}
    return SimpleNamespace(**names)


mesh = compile_protos()


def fields_of(message: Any) -> dict[str, Any]:
    """For printing as JSON. An enum that is 0 is shown too, since INSERT and ALIVE are."""
    fields: dict[str, Any] = json_format.MessageToDict(message, preserving_proto_field_name=True)
    for field in message.DESCRIPTOR.fields:
        if field.enum_type is not None:
            fields.setdefault(field.name, field.enum_type.values[0].name)
    return fields


def fields_of_record(record: Any) -> dict[str, Any]:
    """A value is shown as the message with the name of its kind, or else in hexadecimal."""
    try:
        value_class = getattr(mesh, mesh.Kind[record.kind].title().replace("_", ""))
        value: Any = fields_of(value_class.FromString(record.value)) if record.value else {}
    except KeyError, AttributeError, DecodeError:
        value = record.value.hex()
    return {**fields_of(record), "value": value}
