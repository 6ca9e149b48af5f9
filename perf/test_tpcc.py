"""maroon and PostgreSQL do the same work in the TPC-C benchmark, and its checks detect corrupted rows."""
import csv
import re
from typing import Any

import peer_systems
import tpcc_peers as tpcc
from lib import scenario
from site_setup import Failed, Site

SCALE = tpcc.Scale(warehouses=2, shrink=100)
COUNT = 500
COUNTED = (f"--count={COUNT}", "--run-ms=600000")
SERIAL = ("--terminals=1", *COUNTED)
DATE = re.compile(r"(date|_d)$")
# A table, one of its rows, the column to change, the new value, and the conditions that this violates.
CORRUPTIONS = (
    ("tpcc_customer", "c_w_id = 1 AND c_d_id = 1 AND c_id = 1", "c_balance", 1, {10, 12}),
    ("tpcc_warehouse", "w_id = 1", "w_ytd", 1, {1, 8}),
    ("tpcc_district", "d_w_id = 2 AND d_id = 1", "d_ytd", 1, {1, 9}),
    ("tpcc_district", "d_w_id = 2 AND d_id = 2", "d_next_o_id", 1, {2}),
    ("tpcc_order", "o_w_id = 1 AND o_d_id = 1 AND o_id = 1", "o_ol_cnt", 1, {4, 6}),
    ("tpcc_order", "o_w_id = 1 AND o_d_id = 1 AND o_id = 2", "o_carrier_id", 0, {5, 7}),
    ("tpcc_customer", "c_w_id = 1 AND c_d_id = 1 AND c_id = 2", "c_delivery_cnt", 999, {11}),
    ("tpcc_new_order", "(no_w_id, no_d_id, no_o_id) IN (SELECT no_w_id, no_d_id, max(no_o_id) FROM tpcc_new_order GROUP BY 1, 2 "
     "ORDER BY count(*) DESC LIMIT 1)", "no_o_id", 9999, {2, 3, 5}),
)


def normalized(value: Any) -> Any:
    """Removes what may differ: the style of names, quotes around numbers, omitted defaults, and the value of a date that is set."""
    if isinstance(value, list):
        return [normalized(element) for element in value]
    if isinstance(value, dict):
        return {name.replace("_", "").lower(): "set" if DATE.search(name.lower()) else normalized(member)
                for name, member in value.items() if member not in (0, "0", "", "f")}
    return "1" if value == "t" else str(value).removeprefix("'")


def tables(database: tpcc.Database) -> dict[str, Any]:
    found = {}
    for file in tpcc.population(SCALE):
        names, *rows = database.query(f"SELECT * FROM {file.stem} ORDER BY 1, 2, 3" + (", 4" if file.stem != "tpcc_new_order" else ""))
        found[file.stem] = normalized([dict(zip(names, row)) for row in rows])
    return found


def assert_check_fails(database: tpcc.Database, text: str) -> None:
    try:
        database.check()
    except Failed as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"the check passed; expected: {text}")


def exercise(database: tpcc.Database, first: str, second: str) -> dict[str, Any]:
    """Returns the responses and the tables of serial runs. Concurrent runs and the checks follow."""
    printed, silent = database.run(first, *SERIAL, "--print"), database.run(second, *SERIAL)
    assert printed["rolled_back"] and silent["rolled_back"]
    assert printed["committed"] == {"NewOrder": 225 - printed["rolled_back"], "Payment": 215,
                                    "OrderStatus": 20, "Delivery": 20, "StockLevel": 20}
    assert len(printed["responses"]) == COUNT - printed["rolled_back"]
    outcome = {"responses": normalized(printed["responses"]), **tables(database)}
    for transport, (_, terminals) in database.ROWS.items():
        result = database.run(transport, f"--terminals={terminals}", *COUNTED)
        assert result["count"] == COUNT and result["cpu_ns"] > 0 and 0 < result["latency"]["p50"] <= result["latency"]["max"], result
    database.check()
    return outcome


def on_postgres(site: Site) -> dict[str, Any]:
    database = tpcc.Postgres(site, SCALE)
    outcome = exercise(database, "postgres", "postgres")
    database.committed["Payment"] += 1
    assert_check_fails(database, "do not match the responses")
    violated = set()
    for table, row, column, value, conditions in CORRUPTIONS:
        database.query(f"UPDATE {table} SET {column} = {value} WHERE {row}")
        violated |= conditions
        assert_check_fails(database, str(sorted(violated)))
    return outcome


def on_maroon(site: Site) -> dict[str, Any]:
    database = tpcc.Maroon(site, SCALE)
    outcome = exercise(database, "http", "client")
    for index, (table, row, column, value, conditions) in enumerate(CORRUPTIONS):
        names, cells = database.query(f"SELECT * FROM {table} WHERE {row}")
        cells[names.index(column)] = str(value)
        path = site.workdir / f"{table}.csv"
        with path.open("w") as file:
            csv.writer(file).writerows([names, cells])
        database.load(path, "--replace")
        if index == 0:
            assert_check_fails(database, str(sorted(conditions)))
    assert_check_fails(database, str(list(tpcc.CONDITIONS)))
    return outcome


def main() -> None:
    scenario.need_root()
    try:
        with Site(secure=False) as site:
            expected = on_postgres(site)
    except peer_systems.NotInstalled as error:
        scenario.skip(error)
    with Site(secure=False) as site:
        found = on_maroon(site)
    for name, rows in expected.items():
        assert rows, name
        for ours, theirs in zip(found[name], rows, strict=True):
            assert ours == theirs, f"{name}: maroon has {ours}, and PostgreSQL {theirs}"


if __name__ == "__main__":
    main()
