"""Following the rows that a durable call moves does not use up the work limit of ABI 1, which allows about 9,000 rows without it."""
from lib import apps, local
from lib.cases import SharedCluster
from lib.solo import Solo

SERVICE = "sweep.v1.Sweep"
PROTO = """message Row { option (maroon.table) = {key: "id" index {name: "by_rank" fields: ["rank"]}}; uint64 id = 1; uint64 rank = 2; }
message Job { uint32 rows = 1; bool moves = 2; }
service Sweep {
  rpc Fill(Job) returns (Job);
  rpc Read(Job) returns (Job);
  rpc Scan(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Merge(Job) returns (Job) { option (maroon.durable) = true; }
  rpc Seek(Job) returns (Job) { option (maroon.durable) = true; }
}
"""
SOURCE = """enum mrn_code sweep_fill(const struct sweep_job *request, struct sweep_job *response) {
    for (; response->rows < request->rows; response->rows++)
        sweep_row_insert(&(struct sweep_row){.id = sweep_row_count(), .rank = sweep_row_count()});
    return MRN_CODE_OK;
}
__attribute__((noinline)) static uint32_t read_rows(struct sweep_row_scan *scan, uint32_t rows) {
    uint32_t count = 0;
    for (struct sweep_row row; count < rows && sweep_row_next(scan, &row);)
        count++;
    return count;
}
enum mrn_code sweep_read(const struct sweep_job *request, struct sweep_job *response) {
    struct sweep_row_scan scan = sweep_row_by_rank();
    response->rows = read_rows(&scan, request->rows);
    return MRN_CODE_OK;
}
enum mrn_code sweep_scan(struct mrn_task *task, const struct sweep_job *request, struct sweep_job *response) {
    struct sweep_row_scan scan = sweep_row_by_rank();
    struct sweep_row row;
    if (request->moves && sweep_row_next(&scan, &row)) {
        row.rank += 1000000;
        sweep_row_save(&row);
    }
    for (uint32_t count = 1; count > 0; response->rows += count) {
        mrn_sleep(task, 0);
        count = read_rows(&scan, request->rows);
    }
    return MRN_CODE_OK;
}
enum mrn_code sweep_merge(struct mrn_task *task, const struct sweep_job *request, struct sweep_job *response) {
    struct sweep_row_scan up = sweep_row_by_rank(), down = sweep_row_by_rank_down();
    (void)task;
    for (struct sweep_row row; response->rows < request->rows && sweep_row_next(&up, &row) && sweep_row_next(&down, &row);)
        response->rows += 2;
    return MRN_CODE_OK;
}
enum mrn_code sweep_seek(struct mrn_task *task, const struct sweep_job *request, struct sweep_job *response) {
    (void)task;
    for (uint32_t rank = 0; rank < request->rows; rank++) {
        struct sweep_row_scan scan = sweep_row_by_rank_from(rank);
        struct sweep_row row;
        response->rows += sweep_row_next(&scan, &row);
    }
    return MRN_CODE_OK;
}
"""
ROWS = 10_000


class ScanWork(SharedCluster):
    solo: Solo

    @classmethod
    def start(cls) -> None:
        cls.solo = Solo(cls.cluster, local.free_port())
        cls.solo.deploy(apps.drop_semantics(cls.solo.write("sweep", PROTO, SOURCE)))
        for _ in range(ROWS // 1000):
            assert cls.solo.call(SERVICE, "Fill", {"rows": 1000}).status == 200

    def check(self, method: str, rows: int, expected: int, moves: bool = False) -> None:
        self.assertEqual(self.solo.call(SERVICE, method, {"rows": rows, "moves": moves}).json(), {"rows": expected, "moves": False})

    def test_ordinary_call(self) -> None:
        self.check("Read", 9000, 9000)

    def test_one_scan(self) -> None:
        self.check("Scan", 9000, ROWS)

    def test_after_a_move(self) -> None:
        self.check("Scan", 9000, ROWS - 1, moves=True)

    def test_two_scans_in_turn(self) -> None:
        self.check("Merge", 6000, 6000)

    def test_short_scans(self) -> None:
        self.check("Seek", 4000, 4000)


if __name__ == "__main__":
    ScanWork.main(root=False)
