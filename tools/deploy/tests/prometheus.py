"""Queries the Prometheus of the site."""

import json
from contextlib import closing
from http.client import HTTPConnection
from urllib.parse import urlencode

from machines import ADDRESSES, PATIENCE_S, until


def get(path: str) -> tuple[int, bytes]:
    with closing(HTTPConnection(ADDRESSES["muster"], 9090, timeout=PATIENCE_S)) as connection:
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, answer.read()


def query(expression: str) -> list[dict[str, str]]:
    """Returns the labels of each series in the result."""
    status, body = get("/api/v1/query?" + urlencode({"query": expression}))
    assert status == 200, f"{expression}: {body!r}"
    return [series["metric"] for series in json.loads(body)["data"]["result"]]


def firing() -> set[str]:
    return {alert["alertname"] for alert in query('ALERTS{alertstate="firing"}')}


def is_ready() -> bool:
    try:
        return get("/-/ready")[0] == 200
    except ConnectionError:
        return False


def wait_for_targets() -> None:
    until(lambda: is_ready() and len(query("up == 1")) == 3, "Prometheus to reach three coordinators")
