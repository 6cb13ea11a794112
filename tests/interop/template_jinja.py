"""Renders value templates with Jinja2, and imitates what Home Assistant adds to it.

Standard input is a JSON list of {template, payloads, isRounded}. Standard output has a list of
texts for each, with null where Jinja fails.
"""
import json
import math
import sys

from jinja2 import Undefined, nodes
from jinja2.filters import do_int
from jinja2.sandbox import ImmutableSandboxedEnvironment

MISSING = object()


def or_default(default, convert):
    try:
        return convert()
    except (ValueError, TypeError):
        if default is MISSING:
            raise
        return default


def to_float(value, default=MISSING):
    return or_default(default, lambda: float(value))


def to_int(value, default=MISSING, base=10):
    result = do_int(value, default, base)
    if result is MISSING:
        raise ValueError(value)
    return result


def to_rounded(value, precision=0, method="common", default=MISSING):
    def convert():
        cut = {"ceil": math.ceil, "floor": math.floor}.get(method)
        factor = 10.0**precision
        result = cut(float(value) * factor) / factor if cut else round(float(value), precision)
        return int(result) if precision == 0 else result

    return or_default(default, convert)


def multiply(value, amount, default=MISSING):
    return or_default(default, lambda: float(value) * amount)


def is_defined(value):
    if isinstance(value, Undefined):
        raise ValueError("undefined")
    return value


def unrounded(convert):
    """Keeps the fraction that `convert` drops. Any larger change, such as a base, still shows."""

    def keep(value, *arguments, **named):
        result, exact = convert(value, *arguments, **named), to_float(value, None)
        return exact if exact is not None and abs(exact - result) <= 1 else result

    return keep


JINJA = ImmutableSandboxedEnvironment()
ADDED = {
    "float": to_float,
    "int": to_int,
    "unrounded_int": unrounded(to_int),
}
JINJA.globals.update(ADDED)
JINJA.filters.update(
    ADDED,
    round=to_rounded,
    unrounded_round=unrounded(to_rounded),
    multiply=multiply,
    is_defined=is_defined,
)


def stop_rounding(tree):
    """Constants are still rounded, since that changes the formula."""
    for node in list(tree.find_all((nodes.Filter, nodes.Call))):
        named = node if isinstance(node, nodes.Filter) else node.node
        reads = any(name.name.startswith("value") for name in node.find_all(nodes.Name))
        if reads and getattr(named, "name", None) in ("int", "round"):
            named.name = "unrounded_" + named.name


def rendered(template, payload):
    variables = {"value": payload}
    try:
        variables["value_json"] = json.loads(payload)
    except ValueError:
        pass
    try:
        return template.render(variables).strip()
    except Exception:
        return None


def results(case):
    try:
        tree = JINJA.parse(case["template"])
        if not case["isRounded"]:
            stop_rounding(tree)
        template = JINJA.from_string(tree)
    except Exception:
        return [None] * len(case["payloads"])
    return [rendered(template, payload) for payload in case["payloads"]]


json.dump([results(case) for case in json.load(sys.stdin)], sys.stdout)
