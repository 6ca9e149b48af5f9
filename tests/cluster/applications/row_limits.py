"""Sweeps the limits of rows and calls in ABI 1 through a node and a gateway: row, key and index sizes around each power of two and up to
the limit, 16 indexes, and changes, work and memory per call. Rows are compared with a model before and after a crash.
An idle node returns the memory of deleted rows."""
import pathlib
import re

from lib import apps, local, scenario
from lib.process import wait_until
from lib.solo import Solo

SERVICE = "sizes.v1.Sizes"
MIB = 1 << 20
ROW_BYTES, KEY_BYTES, INDEX_BYTES, INDEXES = 3072, 64, 256, 16
TEXT_BYTES = ROW_BYTES - 9  # the rest is its terminator and the row's change number
ROWS = 200  # even the smallest rows fill more than a page
PAGE = 50  # rows in one response

PROTO = f"""
message Job {{ uint32 table = 1; uint32 index = 2; uint64 from = 3; uint64 count = 4; uint64 seed = 5; bool down = 6; }}
message Texts {{ repeated string texts = 1 [(maroon.max_count) = {PAGE}, (maroon.max_bytes) = {TEXT_BYTES}]; }}
message Numbers {{ repeated uint32 numbers = 1 [(maroon.max_count) = {ROWS}]; }}
service Sizes {{
  rpc Put(Job) returns (Numbers);
  rpc Delete(Job) returns (Numbers);
  rpc Read(Job) returns (Texts);
  rpc Scan(Job) returns (Numbers);
  rpc Probe(Job) returns (Numbers);
  rpc Spin(Job) returns (Numbers);
  rpc Allocate(Job) returns (Numbers);
}}
"""

# One set of methods serves all tables, through the functions that the generated ones call.
SOURCE = """
static const struct { uint32_t key_bytes, text_at, text_bytes; } TABLES[] = {@TABLES@};

union row { uint64_t words[400]; char bytes[3200]; };

/* A string key is the number in base 26, as long as the key can be. */
static void set_key(uint32_t table, uint64_t id, union row *row) {
    uint32_t length = TABLES[table].key_bytes;
    row->words[0] = id;
    if (length == 0)
        return;
    memset(row->bytes, 'a', length);
    row->bytes[length] = 0;
    for (; id > 0; id /= 26)
        row->bytes[--length] = (char)('a' + id % 26);
}

static uint32_t id_of(uint32_t table, const union row *row) {
    uint32_t id = 0;
    for (uint32_t i = 0; i < TABLES[table].key_bytes; i++)
        id = id * 26 + (uint32_t)(row->bytes[i] - 'a');
    return TABLES[table].key_bytes ? id : (uint32_t)row->words[0];
}

static enum mrn_code answer(struct sizes_numbers *response, uint64_t number) {
    response->numbers[response->numbers_count++] = (uint32_t)number;
    return MRN_CODE_OK;
}

enum mrn_code sizes_put(const struct sizes_job *job, struct sizes_numbers *response) {
    union row row;
    uint32_t most = TABLES[job->table].text_bytes;
    for (uint64_t id = job->from; id < job->from + job->count; id++) {
        char *text = row.bytes + TABLES[job->table].text_at;
        uint32_t length = id % 3 ? most : (uint32_t)((id * 7 + job->seed) % (most + 1));
        set_key(job->table, id, &row);
        mrn_row_get(job->table, &row, &row);
        memset(text, 'm', length);
        text[length] = 0;
        if (length > 0)
            text[length - 1] = (char)('a' + (id * 11 + job->seed) % 26);
        mrn_row_save(job->table, &row);
    }
    return answer(response, mrn_row_count(job->table));
}

enum mrn_code sizes_delete(const struct sizes_job *job, struct sizes_numbers *response) {
    union row row;
    for (uint64_t id = job->from; id < job->from + job->count; id++) {
        set_key(job->table, id, &row);
        mrn_row_delete(job->table, &row);
    }
    return answer(response, mrn_row_count(job->table));
}

enum mrn_code sizes_read(const struct sizes_job *job, struct sizes_texts *response) {
    union row row;
    for (uint64_t id = job->from; id < job->from + job->count; id++) {
        set_key(job->table, id, &row);
        bool there = mrn_row_get(job->table, &row, &row);
        memcpy(response->texts[response->texts_count++], there ? row.bytes + TABLES[job->table].text_at : "-",
               there ? TABLES[job->table].text_bytes : 1);
    }
    return MRN_CODE_OK;
}

enum mrn_code sizes_scan(const struct sizes_job *job, struct sizes_numbers *response) {
    union row row, scan;
    mrn_scan_begin(job->table, job->index, 0, 0, job->down ? MRN_SCAN_DOWN : 0, &row, &scan);
    while (mrn_scan_next(&scan, &row))
        answer(response, id_of(job->table, &row));
    return MRN_CODE_OK;
}

enum mrn_code sizes_probe(const struct sizes_job *job, struct sizes_numbers *response) {
    union row row;
    uint64_t found = 0;
    for (uint64_t id = job->from; id < job->from + job->count; id++) {
        set_key(job->table, id, &row);
        found += mrn_row_get(job->table, &row, &row);
    }
    return answer(response, found);
}

enum mrn_code sizes_spin(const struct sizes_job *job, struct sizes_numbers *response) {
    volatile uint64_t passes = 0;
    while (passes < job->count)
        passes++;
    return answer(response, passes);
}

/* Returns 1 if the memory was zeros. Leaves other bytes there for the next call to find. */
enum mrn_code sizes_allocate(const struct sizes_job *job, struct sizes_numbers *response) {
    volatile char *bytes = mrn_alloc(job->count);
    bool zeros = job->count == 0 || (bytes[0] == 0 && bytes[job->count / 2] == 0 && bytes[job->count - 1] == 0);
    if (job->count > 0)
        bytes[0] = bytes[job->count / 2] = bytes[job->count - 1] = 1;
    return answer(response, zeros);
}
"""


def around_powers(least, most):
    return sorted({size for power in range(24) for size in (2**power - 1, 2**power, 2**power + 1) if least <= size <= most} | {most})


class Table:
    """Its key is a string of `key` bytes, or a uint64. Each index has the text and the key; with several, also a uint64 of its own."""

    def __init__(self, text, key=0, indexes=0):
        self.text, self.key, self.indexes = text, key, indexes
        self.row_count = min(ROWS, 26**key) if key else ROWS
        self.model = {}

    def __repr__(self):
        return f"Table(text={self.text}, key={self.key}, indexes={self.indexes})"

    def proto(self, number):
        extra = range(self.indexes if self.indexes > 1 else 0)
        fields = [f'"text", "n{i}"' for i in extra] or ['"text"'] * self.indexes
        indexes = " ".join(f'index {{name: "i{i}" fields: [{names}]}}' for i, names in enumerate(fields))
        key = f"string id = 1 [(maroon.max_bytes) = {self.key}];" if self.key else "uint64 id = 1;"
        numbers = " ".join(f"uint64 n{i} = {10 + i};" for i in extra)
        return (f'message T{number} {{ option (maroon.table) = {{key: "id" {indexes}}};\n'
                f"  {key} string text = 2 [(maroon.max_bytes) = {self.text}]; {numbers} }}\n")

    def put(self, first, count, seed):
        for row in range(first, first + count):
            length = self.text if row % 3 else (row * 7 + seed) % (self.text + 1)
            self.model[row] = "m" * (length - 1) + chr(ord("a") + (row * 11 + seed) % 26) if length else ""


def write(solo, tables):
    layouts = ", ".join(f"{{{table.key}, offsetof(struct sizes_t{i}, text), {table.text}}}" for i, table in enumerate(tables))
    messages = "".join(table.proto(i) for i, table in enumerate(tables))
    return apps.drop_semantics(solo.write("sizes", messages + PROTO, SOURCE.replace("@TABLES@", layouts)))


def call(solo, method, **job):
    answer = solo.call(SERVICE, method, {name.rstrip("_"): value for name, value in job.items()})
    assert answer.status == 200, (method, job, answer)
    return answer.json().get("texts" if method == "Read" else "numbers", [])


def past_the_schema_limits(solo):
    for table, words in ((Table(TEXT_BYTES + 1), f"more than {ROW_BYTES}"), (Table(8, key=KEY_BYTES), f"more than {KEY_BYTES}"),
                         (Table(INDEX_BYTES - 7, indexes=1), f"more than {INDEX_BYTES}"),
                         (Table(8, indexes=INDEXES + 1), f"more than {INDEXES}")):
        done = solo.ctl("app", "build", write(solo, [table]), check=False)
        assert done.returncode != 0 and words in done.stdout + done.stderr, (table, done)


def change(solo, tables, seed):
    """Writes most rows, then deletes some from the middle, which moves others into the holes."""
    for number, table in enumerate(tables):
        count = table.row_count - seed
        call(solo, "Put", table=number, from_=seed, count=count, seed=seed)
        table.put(seed, count, seed)
        for row in range(3 + seed, 3 + seed + count // 4):
            del table.model[row]
        assert call(solo, "Delete", table=number, from_=3 + seed, count=count // 4) == [len(table.model)], table


def compare(solo, tables):
    for number, table in enumerate(tables):
        for first in range(0, table.row_count, PAGE):
            rows = range(first, min(first + PAGE, table.row_count))
            assert call(solo, "Read", table=number, from_=first, count=len(rows)) == [table.model.get(row, "-") for row in rows], table
        order = sorted(table.model, key=lambda row, model=table.model: (model[row], row))
        for index in range(table.indexes):
            assert call(solo, "Scan", table=number, index=index) == order, (table, index)
            assert call(solo, "Scan", table=number, index=index, down=True) == order[::-1], (table, index)


def largest(solo, method, past, words, **job):
    """Returns the largest count that succeeds. Each larger one must name the limit, and must not invite a retry."""
    fits = 0
    while past - fits > 1:
        count = (fits + past) // 2
        answer = solo.call(SERVICE, method, {"count": str(count), **job})
        if answer.status == 200:
            fits = count
            continue
        assert (answer.status, answer.json()["code"]) == (422, "resource_exhausted") and "retry-after" not in answer.headers, answer
        assert words in answer.json()["message"], answer
        past = count
    return fits


def response_limit(solo, table):
    """It is 4 KiB above max-transaction-bytes, and rises with that setting."""
    rows = largest(solo, "Read", PAGE + 1, f"the response is too large: the limit is {68 * 1024} bytes", table=table, **{"from": 100})
    assert 68 * 1024 // TEXT_BYTES <= rows < PAGE, rows
    solo.ctl("set", "max-transaction-bytes", MIB)
    assert len(call(solo, "Read", table=table, from_=100, count=PAGE)) == PAGE


def call_limits(solo, tables):
    work = "the limit is 2000000 units of work"
    assert 50000 < largest(solo, "Spin", 2000001, work) < 1000000
    assert 7000 < largest(solo, "Probe", 10001, work) <= 10000
    for number in (0, len(tables) - 2, len(tables) - 1):  # the smallest rows, the most indexes, the largest rows
        rows = largest(solo, "Put", 2001, work, table=number, **{"from": 1000})
        assert 1000 < rows < 2000, rows
        assert call(solo, "Probe", table=number, from_=1000, count=2000) == [rows], "the calls that failed left nothing"
        assert call(solo, "Delete", table=number, from_=1000, count=rows) == [len(tables[number].model)]
    assert rows * tables[-1].text > MIB

    most = largest(solo, "Allocate", 1 << 33, "of the module's 8388608 are free")
    assert 7 * MIB - 64 * 1024 < most < 7 * MIB, most
    for size in [0] + around_powers(1, most):
        assert call(solo, "Allocate", count=size) == [1], size


def resident_bytes(process):
    return 1024 * int(re.search(r"RssAnon:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text()).group(1))


def memory_is_returned(solo, table):
    """Other memory of the node may grow meanwhile, so this expects only half of the rows' size."""
    batches = range(1000, 13000, 1000)
    for first in batches:
        call(solo, "Put", table=table, from_=first, count=1000)
    full = resident_bytes(solo.node)
    for first in batches:
        call(solo, "Delete", table=table, from_=first, count=1000)
    wait_until(lambda: full - resident_bytes(solo.node) > len(batches) * 1000 * ROW_BYTES / 2, 120, "the node returns memory",
               alive=[solo.node])


def run(cluster):
    solo = Solo(cluster, local.free_port(), "--max-transaction-bytes", "64K")
    past_the_schema_limits(solo)
    # Sizes are those of the stored entry (25 bytes more than the text), the key with its terminator, and the index entry.
    tables = [Table(text) for text in [1, 7, 8] + [size - 25 for size in around_powers(63, ROW_BYTES)] + [TEXT_BYTES]]
    tables += [Table(20, key=size - 1, indexes=1) for size in around_powers(2, KEY_BYTES)]
    tables += [Table(size - 8, indexes=1) for size in around_powers(9, INDEX_BYTES)]
    tables += [Table(INDEX_BYTES - KEY_BYTES + 1, key=KEY_BYTES - 1, indexes=1), Table(TEXT_BYTES, key=KEY_BYTES - 1),
               Table(INDEX_BYTES - 16, indexes=INDEXES), Table(TEXT_BYTES)]
    solo.deploy(write(solo, tables))
    change(solo, tables, 0)
    response_limit(solo, len(tables) - 1)
    compare(solo, tables)
    call_limits(solo, tables)
    memory_is_returned(solo, len(tables) - 1)
    change(solo, tables, 5)
    solo.restart()
    compare(solo, tables)


if __name__ == "__main__":
    scenario.application(run, root=False)
