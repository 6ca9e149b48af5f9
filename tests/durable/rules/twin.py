"""Prints the schema of the twin: a version that behaves like version 2, but whose tables, fields and methods lie elsewhere."""
import pathlib
import re
import sys

SPARE_TABLE = 'message Spare {\n  option (maroon.table) = {key: "id"};\n  uint32 id = 1;\n}\n'


def reverse_methods(service):
    methods = re.findall(r"^  rpc [^\n]*(?:[;}](?: //[^\n]*)?|\{\n.*?^  \})\n", service, re.M | re.S)
    queued = [method for method in methods if "maroon.queue" in method]  # a deployment may not reorder occupied queues
    others = [method for method in reversed(methods) if method not in queued]
    return service[:service.index(methods[0])] + "".join(others + queued) + "}\n"


def twin_of(schema):
    services = re.findall(r"^service .*?^\}\n", schema, re.M | re.S)
    for service in services:
        schema = schema.replace(service, "")

    schema = re.sub(r"^(  option \(maroon.table\).*\n)", r"\1  uint64 added = 99;\n", schema, flags=re.M)
    schema = schema.replace("\nmessage ", f"\n{SPARE_TABLE}message ", 1)
    return schema + "".join(map(reverse_methods, reversed(services)))


if __name__ == "__main__":
    print(twin_of(pathlib.Path(sys.argv[1]).read_text()))
