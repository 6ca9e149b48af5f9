"""`maroonctl import --query`, and the queries that refusals suggest, which run through a real shell.

    test_import_query.py IMPORT_ROWS"""
import json
import os
import random
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from decimal import Decimal

PROGRAM = os.path.abspath(sys.argv.pop(1))
SEED = int(os.environ.get("SEED", 1))
FEBRUARY = "2024-02-20T00:00:00Z"


class Import(unittest.TestCase):
    def setUp(self):
        self.folder = tempfile.TemporaryDirectory()
        self.addCleanup(self.folder.cleanup)

    def start(self, text, *flags, table="Payment", pasted=""):
        command = f"{shlex.join([PROGRAM, table, *flags])} {pasted}"
        done = subprocess.run(command, shell=True, input=text.encode() if isinstance(text, str) else text, capture_output=True,
                              cwd=self.folder.name, timeout=120)
        self.assertIn(done.returncode, (0, 1), done.stderr)
        self.assertEqual(os.listdir(self.folder.name), [])
        return done.returncode, done.stdout.decode(), done.stderr.decode()

    def rows(self, text, *flags, **options):
        """Each row has its line under "@"."""
        status, output, errors = self.start(text, *flags, **options)
        self.assertEqual(status, 0, (flags, options, errors))
        return [{"@": int(line.split()[0]), **json.loads(line.split(" ", 1)[1])} for line in output.split("\n")[:-1]]

    def column(self, field, text, query, *flags, **options):
        return [row.get(field) for row in self.rows(text, "--query", query, *flags, **options)]

    def refusal(self, text, *flags, **options):
        status, output, errors = self.start(text, *flags, **options)
        self.assertEqual(status, 1, (flags, output))
        return errors


class Queries(Import):
    def test_select_star_changes_nothing(self):
        for text, *flags in (
                ["Title\r\n\r\nID;Name;code;data;;\r\n1;\"a\r\nb\";\"\";'AAAA;;\r\n;;;\r\n2;'=1+1;;AQ==\r\n3;'1.2E+17;'#N/A;\r\n"],
                ["id,name,note,sizes,address\n'18446744073709551615,''007,\" \",\"[1,2]\",\"{\"\"zip\"\":5}\"\n2,'t Hooft,NULL,,", "--null",
                 "NULL"],
                ["id;unit_price;seen\n1.000;1.234,5;3.4.2024\n", "--decimal", "comma", "--date-order", "dmy", "--time-zone", "Europe/Oslo"],
                ["1\t\\N\t\t'007\\n\n", "--format", "postgres-text", "--columns", "id,code,note,name"],
                ["id,name\n1,é\n".encode("utf-16")],
                ['{"id":18446744073709551615,"name":"\'007 \\" }\\u0000","unitPrice":0.1}\n\n'
                 '{ "sizes" : [ 9007199254740993 ] , "id" : "2", "active":true, "code":null, "note":"#N/A", "address":{"city":"a,}"}}']):
            self.assertEqual(self.rows(text, "--query", "select * from file", *flags, table="Item"), self.rows(text, *flags, table="Item"))

    def test_ambiguous_cells_stay_refused(self):
        for text, wanted in (("id;unit_price\n1;1.234", "--decimal"), ("id,name\n1,\\N", "--null"), ("id,name\n1,#REF!", "error value"),
                             ("id,name\n1,1.23457E+17", "--exponents"), ('"id","code"\n"1",""', "--quoted-empty"),
                             ("id,data\n1,cafe", "--bytes"),
                             ("id,\n1,x", "without a name"), (b"id,name\n1,caf\xe9", "--encoding"), ("id,name\n,x", "key"),
                             ("name\nx", "key field id"),
                             ("id,name\n1,a\nid,name\n", "line 3: the header is repeated"), ('id,name\n1,"a', "never closed"),
                             ('{"id":1}\n{"id":', "line 2: each line must be one JSON object"), ("id,other\n1,2", "is not a field")):
            self.assertIn(wanted, self.refusal(text, "--query", "select * from file", table="Item"))

    def test_amounts_are_exact(self):
        generator = random.Random(SEED)
        cents = [1999, 0, 2**63 - 1, -2**63] + [generator.randrange(-10**digits, 10**digits) for digits in range(1, 19) for _ in range(100)]
        for separator, unit in ((".", "$"), (",", "€"), (".", "USD")):
            cells = []
            for value in cents:
                digits = format(Decimal(abs(value)).scaleb(-2), generator.choice((",f", "f")))
                digits = digits.translate(str.maketrans(".,", ",.")) if separator == "," else digits
                negative = ("-{u}{d}", "{u}-{d}", "({u}{d})", "{u} ({d})", "{d}- {u}", "−{d}\u00a0{u}")
                forms = negative if value < 0 else ("{u}{d}", "+{d} {u}", " {d}")
                cells.append(generator.choice(forms).format(u=unit, d=digits))
            query = f"select line as id, to_integer(amount, 2, '{separator}', '{unit}') as cents from file"
            self.assertEqual(self.column("cents", "n;amount\n" + "".join(f"1;{cell}\n" for cell in cells), query), list(map(str, cents)))
        self.assertEqual(self.column("id", "n\n184467440737095516.15", "select to_integer(n, 2) as id from file"), [str(2**64 - 1)])
        self.assertEqual(self.column("cents", '{"n":90071992547409.93}', "select 1 as id, to_integer(n, 2, ',') as cents from file"),
                         [str(2**53 + 1)])
        self.assertEqual(self.column("unitPrice", "n;m\n1,125 €;", "select 1 id, to_real(n, null, '€') unit_price from file",
                                     "--decimal", "comma", table="Item"), [1.125])

    def test_functions_refuse_what_they_cannot_read(self):
        for expression, cells in {
                "to_integer(x, 2, '.', '$') as cents": ("abc", "1.999", "1$2", "$$1", "€1", "--1", "-(1)", "1-2", "1,23", "1e3", "5 DR",
                                                        "$", "-", "9" * 19),
                "to_integer(x) as cents": ("1,234", "1.000", "0x10"), "to_real(x) as unit_price": ("1.234", "1e999", "nan"),
                "to_timestamp(x, 'mdy', 'UTC', 2000) as seen": ("2/30/24", "20/2/24", "2/20/24 x", "2/20/4", "2/20/24 24:00"),
                "to_timestamp(x, 'mdy', 'UTC') as seen": ("2/20/24",), "to_timestamp(x) as seen": ("2024-02-20", "1708387200"),
                "to_timestamp(x, 'unix-s') as seen": ("1708387200000", "1e9"),
                "to_timestamp(x, 'dmy', 'Europe/Oslo') as seen": ("31.03.2024 02:30",)}.items():
            errors = self.refusal("n;x\n" + "".join(f"1;{cell}\n" for cell in cells), "--query",
                                  f"select line as id, {expression} from file",
                                  table="Payment" if "cents" in expression else "Item")
            self.assertEqual(re.findall(r"error: line (\d+): to_", errors), [str(2 + i) for i in range(len(cells))], errors)

    def test_sqlites_wrong_values_are_refused(self):
        for expression, wanted in {
                "cast(x as integer)": "CAST", "cast(to_real(y) * 100 as int)": "CAST", "x * 100": "computes with text",
                "-x": "computes with text",
                "replace(x, '$', '') + 0": "computes with text", "coalesce(x, 0) - 1": "computes with text", "abs(x)": "computes with text",
                "(select z + 0 from (select trim(x) as z))": "computes with text", "iif(x > 100, 1, 0)": "compares text",
                "sum(x)": "takes no text",
                "iif(x between 1 and 5, 1, 0)": "compares text", "to_real(y) * 100": "floating-point",
                "to_integer(to_real(y) * 100)": "rounded",
                "to_integer(y, 2) * 9223372036854775807": "floating-point", "unixepoch(x)": "to_timestamp",
                "date('2024-02-30')": "to_timestamp",
                "random()": "repeatable", "printf('%d', x)": "exact", "total(x)": "exact",
                '"z"': "The table `file` has the columns [x], [y]",
                "to_integer(y, -1)": "decimal places", "to_timestamp(y, 'x')": "the form",
                "to_timestamp(y, 'dmy', 'Mars')": "the zone"}.items():
            self.assertIn(wanted, self.refusal('x,y\n"1,234",19.99', "--query", f"select 1 as id, {expression} as cents from file"),
                          expression)

    def test_text_is_followed_through_a_query(self):
        for query in ("select min(line) id, sum(x * 100) cents, min(line) line from file group by y",
                      "select line id, sum(x * 100) over (order by y) cents, line from file",
                      "select id, x * 100 cents, id line from (select line id, x from file order by y limit 5)",
                      "with t as materialized (select line, x from file) select line id, x + 1 cents, line from t",
                      "select 1 id, case when y <> '' then x end * 100 cents from file",
                      "select 1 id, iif(y <> '', x, 0) * 100 cents from file",
                      "select 1 id, case when y = 'a' then x when y = 'b' then 1 else length(y) + 1 end * 100 cents from file",
                      "select 1 id, coalesce(x, to_integer(y)) * 100 cents from file",
                      "select 1 id, (json_array(x) ->> 0) * 100 cents from file",
                      "select 1 id, json_extract(json_array(x), '$[0]') * 100 cents from file",
                      "select 1 id, value * 100 cents from file, json_each(json_array(x))",
                      "select 1 id, group_concat(x) * 100 cents, 2 line from file",
                      "select line id, lag(x, 1, 0) over (order by y) * 100 cents, line from file",
                      "select line id, first_value(x) over (order by y) * 100 cents, line from file",
                      "select line id, last_value(x) over (partition by y) * 100 cents, line from file",
                      "select 1 id, (select x from file) * 100 cents from file",
                      "select 1 id, n * 100 cents, 2 line from (select x n from file union select 1)",
                      "select 1 id, n * 100 cents, 2 line from (select x n from file union all select 1 limit 5)"):
            self.assertIn("computes with text", self.refusal("x,y\n$19.99,a", "--query", query), query)

    def check_conditions(self, text, refused, wanted):
        """`refused` has the conditions for each message, and `wanted` has the lines that each condition keeps."""
        for message, conditions in refused.items():
            for condition in conditions:
                for query in (f"select line id from file where {condition}", f"select line id, iif({condition}, 1, 2) cents from file",
                              f"select line id, {condition} cents from file where ({condition}) is not false or not ({condition})"):
                    with self.subTest(query):
                        self.assertIn(message, self.refusal(text, "--query", query, "--time-zone", "UTC"))
        for condition, lines in wanted.items():
            with self.subTest(condition):
                self.assertEqual(self.column("@", text, f"select line id from file where {condition}", "--time-zone", "UTC"), lines)
                rows = self.rows(text, "--query", f"select line id, {condition} cents from file", "--time-zone", "UTC")
                self.assertEqual([row["@"] for row in rows if row["cents"] == "1"], lines)

    def test_text_is_not_a_condition(self):
        self.check_conditions(
            '{"x":true,"j":{"a":"true"},"n":1}\n{"x":false,"j":{"a":"no"},"n":0}\n',
            {"as a condition": ("x", "not x", "x is true", "x is not false", "x and line > 0", "line < 0 or x", "lower(x)", "j ->> 'a'",
                                "coalesce(x, 0)", "case when x then 1 end"), "compares text": ("x = true", "x in (1, 2, 3)")},
            {"x = 'true'": [1], "not x = 'true'": [2], "to_integer(n) <> 0": [1], "to_integer(n)": [1], "x is not null": [1, 2],
             "x like 't%' or instr(x, 'z')": [1], "x not in ('true', 'yes')": [2], "x not in ('true', 'yes', 't')": [2],
             "x in ('true', n)": [1], "case x when 'true' then 1 else 0 end": [1], "coalesce(x, '') <> ''": [1, 2]})

    def test_text_has_no_order(self):
        self.check_conditions(
            "x,day\n50.00,12/31/2025\n250.00,1/1/2026\n1000.00,2/1/2026\n",
            {"by its order": ("x > '200'", "x > 200", "day >= '1/1/2026'", "x between '1' and '3'", "x < day", "(x, line) > ('2', 1)",
                              "max(1, 2, x) = 2", "x = (select max(x) from file)", "coalesce(to_real(x), '') > 200"),
             "compares text": ("nullif(x, 0) is null", "to_real(x) = ''", "to_real(x) in (select x from file)")},
            {"to_integer(x, 2) > 20000": [3, 4], "to_real(x) > 200": [3, 4], "x = '50.00'": [2], "max(1, 60, to_real(x)) + 1 = 61": [2],
             "to_real(x) = (select max(to_real(x)) from file)": [4], "to_real(x) in (50, 250, 7)": [2, 3]})
        self.assertNotIn("quotes", self.refusal("x\n1", "--query", "select line id from file where x > 200"))

    def test_a_time_is_compared_with_a_time(self):
        time = "to_timestamp(x)"
        self.check_conditions(
            "x\n2026-03-04 10:00\n2026-03-04 14:00\n2026-03-05\n",
            {"compares a time": (f"{time} >= '2026-03-05T00:00:00Z'", f"{time} between '2026-03-01' and '2026-03-05'", f"{time} = x",
                                 f"{time} <> '2026-03-05'", f"{time} in ('2026-03-05', '2026-03-06', '2026-03-07')", f"{time} > 5",
                                 f"coalesce({time}, '2026-03-05') >= {time}")},
            {f"{time} >= to_timestamp('2026-03-05', 'ymd', 'UTC')": [4], f"{time} = to_timestamp('2026-03-05T01:00:00+01:00')": [4],
             f"{time} between to_timestamp('2026-03-04 12:00') and to_timestamp('2026-03-05')": [3, 4],
             f"{time} < (select max({time}) from file)": [2, 3], f"substr({time}, 1, 10) = '2026-03-04'": [2, 3]})

    def test_values_from_json(self):
        self.check_conditions(
            '{"x":{"a":5,"b":true,"c":"tea"}}\n{"x":{"a":"5","b":false,"c":7}}\n',
            {"from JSON": ("x ->> 'a' = 5", "x ->> 'a' = '5'", "x ->> 'b' = 'true'"), "by its order": ("x ->> 'a' > 9",)},
            {"to_integer(x ->> 'a') = 5": [1, 2], "cast(x ->> 'a' as text) = '5'": [1, 2], "x -> 'b' = 'true'": [1],
             "x ->> 'c' = 'tea'": [1], "x ->> 'c' in ('tea', 'rice', 'milk')": [1]})

    def test_division_by_zero_is_explicit(self):
        self.check_conditions(
            "x\n0\n2\n", {"may be zero": ("6 / to_integer(x)", "6 % to_integer(x)", "6 / 0", "6 / 0.0", "6 / nullif(to_integer(x), 1)")},
            {"6 / nullif(to_integer(x), 0) = 3": [3], "to_integer(x) * 3600 / (60 * 60) = 2": [3], "to_real(x) / -0.5 < 0": [3],
             "line % 2": [3], "(select sum(to_integer(x)) / count(*) from file) = 1": [2, 3]})

    def test_generated_queries(self):
        """Any nest of these parts is correct with a converted cell, and is refused with the cell itself."""
        generator = random.Random(SEED)
        expressions = ("v", "coalesce(v, 0)", "coalesce(nullif(line, 2), v)", "iif(w = 'a', v, 1)", "iif(w not in ('a', 'b'), 1, v)",
                       "case w when 'a' then v when 'b' then 2 else length(w) end", "lag(v, 1, 0) over (order by w)",
                       "lead(line, 1, v) over (partition by w)", "first_value(v) over (partition by w order by line desc)",
                       "last_value(v) over (order by line range between 1 preceding and 1 following)", "(select v)")
        sources = ("{}", "{} order by w limit 9", "{} group by line", "{} where w in ('a', 'b', 'c') or w is null",
                   "{} union select 9, 'z', 1", "{} union all select 9, 'z', 1")
        uses = ("v + 1", "iif(v, 1, 2)", "v > 3", "not v", "v in (1, 2, 3)", "max(0, 1, v)", "sum(v * 2) over (order by w)", "v is true")
        for _ in range(int(os.environ.get("QUERIES", 60))):
            query = "select line, w, CELL v from file"
            for _ in range(generator.randint(1, 3)):
                query = generator.choice(sources).format(f"select line, w, {generator.choice(expressions)} v from ({query})")
            query = f"select row_number() over () id, {generator.choice(uses)} cents, line from ({query})"
            with self.subTest(query):
                self.rows("w,x\na,5\nb,7\n", "--query", query.replace("CELL", "to_integer(x)"))
                self.assertRegex(self.refusal("w,x\na,5\nb,7\n", "--query", query.replace("CELL", "x")), "--query: it .* text")

    def test_correct_queries_run(self):
        text = "who,debit,credit,day\na,1.50,,2024-01-02\nb,,2.25,2024-01-01\na,,10,2024-01-03\n"
        net = "coalesce(to_integer(credit, 2), 0) - coalesce(to_integer(debit, 2), 0)"
        for query, wanted in {
                f"select line id, {net} cents from file;": {2: -150, 3: 225, 4: 1000},
                f"select line id, {net} cents from file where debit is null and line > 3 and who = 'a' and length(day) = 10 -- why":
                {4: 1000},
                f"select line id, abs({net}) * 2 cents from file where cents between 1 and 500 order by line limit 1 offset 1": {3: 450},
                "select line id, case when debit is null then to_integer(credit, 2) else -to_integer(debit, 2) end + 1 cents from file":
                {2: -149, 3: 226, 4: 1001},
                f"select min(line) id, sum({net}) cents, min(rowid) rowid from file group by who having count(*) > 1": {2: 850},
                f"select line id, sum({net}) over (order by day rows 1 preceding) cents, line from file": {3: 225, 2: 75, 4: 850},
                f"select row_number() over () id, {net} cents, line from file": {2: -150, 3: 225, 4: 1000},
                f"with t as (select line, who, {net} n from file) select line id, n cents from t where who in ('b', 'c') or n < 0":
                {2: -150, 3: 225},
                f"select line id, n + lag(n, 1, 0) over (partition by who order by day) cents, line "
                f"from (select *, line, {net} n from file)": {2: -150, 4: 850, 3: 225},
                "select line id, rank() over (order by who, day desc) * count(*) over (partition by who) cents, line from file":
                {4: 2, 2: 4, 3: 3},
                "select line id, sum(line) over (order by line range between 1 preceding and 1 following) cents, line from file":
                {2: 5, 3: 9, 4: 7},
                "select line id, 1 cents from file where who in (select who from file group by who having count(*) = 1)": {3: 1},
                "select line id, (select count(*) from file b where to_timestamp(b.day || ' 0:00Z') <= "
                "to_timestamp(a.day || ' 0:00Z')) + 1 cents from file a": {2: 3, 3: 2, 4: 4},
                "select line id, 1 cents, line from file where who = 'b' union select line, 2, line from file where line < 3":
                {2: 2, 3: 1},
                "select a.line id, b.line cents from file a cross join file b on a.who = b.who and a.line < b.line": {2: 4},
                "select line id, 1 cents from file where to_timestamp(day, 'ymd', 'UTC') >= to_timestamp('2024-01-03T00:00:00Z')": {4: 1},
                "select distinct 1 id, coalesce(debit, 0) memo, 7 cents, 2 line from file where line = 3": {2: 7},
                f"select line id, max({net}) over (order by day rows 1 preceding) + 1 cents, line from file": {3: 226, 2: 226, 4: 1001},
                f"select min(line) id, max({net}) - min({net}) cents, who memo, min(line) line from file group by who": {2: 1150, 3: 0},
                "with m(who, n) as (values ('a', 1), ('b', 2)) select line id, n * 2 cents, line from file join m using (who)":
                {2: 2, 3: 4, 4: 2},
                "select line id, n + 1 cents, line from file left join (select who w, count(distinct day) n from file group by who) "
                "on w = who": {2: 3, 3: 2, 4: 3},
                "select line * 10 + to_integer(key) id, to_integer(value) + 1 cents from file, json_each('[7]') "
                "where who like 'b%'": {3: 8}}.items():
            with self.subTest(query):
                self.assertEqual({row["@"]: int(row["cents"]) for row in self.rows(text, "--query", query)}, wanted)
        self.assertEqual(self.column("data", "x\n1", "select 1 id, x'cafe' data from file", table="Item"), ["yv4="])
        self.assertEqual(self.column("memo", "line,a,A,,rowid\nx,1,2,3,4",
                                     "select rowid id, line || a || column3 || column4 || column5 memo from file"), ["x1234"])

    def test_a_query_only_reads(self):
        for query in ("attach 'new.db' as other", "vacuum into 'new.db'", "create table t(a)", "delete from file", "pragma temp_store", "",
                      "select id from file; attach 'new.db' as other", "select load_extension('x') as id from file", "explain select 1",
                      "select 1 as id from pragma_database_list",
                      "with recursive t(id) as (select 1 union all select id + 1 from t) select id from t"):
            self.assertIn("error: --query: ", self.refusal("id\n1", "--query", query), query)

    def test_errors_name_their_lines(self):
        text = 'Title\nn,amount,text\n1,1.00,"a\nb"\n\n2,x,c\n1,2.00,d\n,3.00,e\nTotal,6.00\n'
        errors = self.refusal(text, "--query", "select n id, to_integer(amount, 2) cents from file")
        self.assertEqual(re.findall(r"error: line (\d+)", errors), ["6", "7", "8", "9"], errors)
        self.assertIn("duplicate key: line 3 also", errors)
        self.assertIn("WHERE rowid <> 9", errors)
        self.assertEqual(self.column("@", text, "select line id, text memo from file where rowid <> 9"), [3, 6, 7, 8])
        self.assertIn("add `rowid`", self.refusal("n\n2\n1", "--query", "select n id from file order by n"))
        self.assertIn("line 2: duplicate key", self.refusal("n\n1", "--query", "select n id from file, json_each('[1,2]')"))


class Suggestions(Import):
    def readings(self, fields, text, *flags, **options):
        """Runs each suggested query, and returns those fields of its rows."""
        self.message = self.refusal(text, *flags, **options)
        return [[tuple(row.get(field) for field in fields.split()) for row in self.rows(text, *flags, pasted=line, **options)]
                for line in self.message.split("\n") if line.startswith("  --")]

    def test_times(self):
        for cell in ("2/20/24", "20.02.2024", "2024-02-20", "1708387200", "1708387200000", "1708387200000000", "1708387200000000000",
                     "45342", "20240220"):
            self.assertEqual(self.readings("booked", f"id,booked\n1,{cell}\n2,\n"), [[(FEBRUARY,), (None,)]], self.message)
            self.assertIn(f'booked: "{cell}" is {FEBRUARY} (', self.message)
        self.assertEqual(self.readings("booked", "id,booked\n1,2/20/24 1:00", "--time-zone", "Europe/Oslo"), [[(FEBRUARY,)]])

    def test_ambiguous_times(self):
        text = "id,booked\n" + "".join(f"{number},01/01/01\n" for number in range(500)) + "500,03/04/05\n"
        self.assertEqual([rows[-1][0][:10] for rows in self.readings("booked", text)], ["2005-04-03", "2005-03-04", "2003-04-05"])
        self.assertIn("several readings", self.message)
        self.assertEqual([rows[-2][0][:10] for rows in self.readings("booked", text + "501,12/31/05\n")], ["2005-03-04"])
        self.assertEqual([rows[0][0][:4] for rows in self.readings("booked", "id,booked\n1,2/20/99")], ["2099", "1999"])

    def test_amounts(self):
        for cell, wanted in {"19.99": [1999], "-$1,234.50": [-123450], "(£0.07)": [-7], "1.234,56 €": [123456], "USD 27.00": [2700, 27],
                             "$1.234": [1234, 123400], "5 DR": [], "5k": [], "abc": []}.items():
            self.assertEqual(self.readings("cents", f"id;cents\n1;{cell}"), [[(str(cents),)] for cents in wanted], self.message)
        self.assertEqual(self.readings("unitPrice active", "id,unit_price,active\n1,$27.50,Y", table="Item"), [[(27.5, True)]])
        self.assertEqual(self.readings("cents", '{"id":1,"cents":19.99}\n{"id":2,"cents":"$5.10"}'), [[("1999",), ("510",)]])

    def test_no_unique_column(self):
        for text in ("cents\n5\n5\n", "id,cents\n1,5\n1,5\n"):
            self.assertEqual(self.readings("id cents", text), [[("2", "5"), ("3", "5")]], self.message)
            self.assertIn("id: the number of the line", self.message)

    def test_renamed_columns(self):
        text = "Account,12345,,Checking\n\nPosting Date,Description,Amount\n2/20/24,Tea,-$4.50\n2/20/24,Tea,-$4.50\n"
        self.assertEqual(self.readings("id booked cents memo", text), [[(line, FEBRUARY, "-450", "Tea") for line in "45"]], self.message)
        self.assertEqual(self.readings("id cents", "Payment ID,Amount,Balance\n7,1.50,9.25\n"), [[("7", "150")], [("7", "925")]],
                         self.message)
        self.assertIn('not imported: "Balance"', self.message)

    def test_other_ids_and_split_amounts(self):
        self.assertEqual(self.readings("id cents", "id,Amount\nch_1,4.00\n"), [[("2", "400")], [("2", "4")]], self.message)
        for text, wanted in {"Debit,Credit\n4.50,\n,1.25\n": [(-450, 125)], "Paid in,Paid out\n0.00,4.50\n100,0.00\n": [(-450, 10000)],
                             "Debit,Credit\n-4.50,\n,1.25\n": [(-450, 125)], "Soll;Haben\n4,50;\n;1,25\n": [(-450, 125), (450, -125)],
                             "Debit,Balance,Credit\n,4.50,4.50\n4.50,0.00,\n,0.25,0.25\n": [(450, -450, 25), (450, 0, 25)],
                             "Debit,Credit\n4,\n,1\n": [(-400, 100), (-4, 1)],
                             "Debit,Credit,Balance\n$4.50,,5.50\n,$1.25,6.75\n": [(-450, 125), (550, 675)]}.items():
            self.assertEqual([tuple(int(cents) for cents, in rows) for rows in self.readings("cents", text)], wanted, self.message)
        self.assertIn('cents: "Credit" minus "Debit"', self.message)
        self.assertIn('not imported: "Debit", "Credit"', self.message)
        message = self.refusal("Date,Debit,Credit\n2/20/24,4.50,\n2/21/24,,1.25\nTotal,4.50,1.25\n")
        self.assertRegex(message, r"--query .*Credit.* - .*Debit")

    def test_a_whole_amount_has_two_units(self):
        self.assertEqual(self.readings("cents", "id,Amount\n1,5\n"), [[("500",)], [("5",)]], self.message)
        self.assertEqual(self.readings("cents", "id,Amount in cents\n1,5\n"), [[("5",)]], self.message)
        self.assertIn("in the same unit", self.message)

    def test_a_total_is_pointed_out(self):
        for header, day in (("Date,Text,Amount", "2/20/24"), ("Date,Text,Amount", FEBRUARY), ("booked,memo,cents", FEBRUARY)):
            text = f"{header}\n{day},Tea,4.50\n{day},Gum,0.51\n,Total,5.01\n"
            message = self.refusal(text)
            self.assertIn("booked: line 4 has no value, and is imported", message)
            query = re.search(r'  (--query .*)"', message)[1] + " " + re.search(r"a total .* add (WHERE .*)", message)[1] + '"'
            self.assertEqual([row["cents"] for row in self.rows(text, pasted=query)], ["450", "51"])

    def test_a_wrong_cell_does_not_drop_its_column(self):
        for rows, line in (("2/19/24,Pay,n/a\n2/20/24,Tea,4.50\n", 2), ("2/20/24,Tea,4.50\nTotal,,4.50\n", 3),
                           ("2/20/24,Tea,4.50\nTotal\n", 3)):
            text = "Date,Text,Amount\n" + rows
            [query] = re.findall(r"  --query.*", self.refusal(text))
            self.assertRegex(query, r"to_timestamp\(Date.*to_integer\(Amount, 2.*Text AS memo")
            self.assertEqual(re.findall(r"error: line (\d+)", self.refusal(text, pasted=query)), [str(line)])

    def test_names_are_quoted(self):
        for name in ("it's", 'a "b"', "$(touch x)", "`touch x`", "a\\", "wow! it's", "a]b\"", "order", "%s", "é €", "\x1b[2J", "x); --"):
            for text in ('id,"{}"\n1,hello'.format(name.replace('"', '""').replace(";", "")), json.dumps({"id": 1, name: "hello"})):
                self.assertEqual(self.readings("memo", text), [[("hello",)]], self.message)
                self.assertNotIn("\x1b", self.message)

    def test_a_wrong_line_is_not_hidden(self):
        text = "id,booked\n1,2/20/24\n2,2/30/24\n"
        message = self.refusal(text)
        self.assertIn("a part of this file", message)
        self.assertIn("line 3: to_timestamp()", self.refusal(text, pasted=re.search(r"  --query.*", message)[0]))
        for text in ("id,cents\n1,5\n2,abc\n", "1,tea,milk\n2,rice,beans\n", "id,cents\n1,five\n"):
            self.assertNotIn("--query", self.refusal(text))


if __name__ == "__main__":
    unittest.main()
