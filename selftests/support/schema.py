# SPDX-License-Identifier: GPL-2.0
"""schema.py SCHEMA CALLS: validates real answers against the schema that dfwctl prints.

Each line of CALLS is {"operation", "result"}. Prints each fault, and exits with 1 if there is any.
"""
import json
import sys

import jsonschema


def undescribed(schema, result):
    """The members that a result has beyond its list of fields. A result whose description refers to
    another one lists only its own fields."""
    if "`" in schema.get("description", ""):
        return set()
    fields = schema.get("items", schema).get("properties")
    objects = result if isinstance(result, list) else [result]
    return {key for one in objects for key in one if key not in fields} if fields else set()


def main():
    with open(sys.argv[1], encoding="utf-8") as file:
        schema = json.load(file)
    with open(sys.argv[2], encoding="utf-8") as file:
        calls = [json.loads(line) for line in file]
    jsonschema.Draft202012Validator.check_schema(schema)
    whole = jsonschema.Draft202012Validator(schema)
    faults = set()
    for call in calls:
        name = call["operation"]
        if name not in schema["$defs"]:
            faults.add(f"{name}: the schema lacks it")
            continue
        own = schema["$defs"][name]["properties"]["result"]
        if not whole.is_valid(call):
            errors = jsonschema.Draft202012Validator(own).iter_errors(call["result"])
            faults |= {f"{name}: {error.json_path}: {error.message[-80:]}" for error in errors}
            faults.add(f"{name}: not valid")
        faults |= {f"{name}: {key} is not described" for key in undescribed(own, call["result"])}
    if whole.is_valid({"operation": "stats", "result": [{"in": {"passed": {"bytes": "1"}}}]}):
        faults.add("the schema accepts a wrong type")
    print("\n".join(sorted(faults)))
    return 1 if faults else 0


sys.exit(main())
