
// route_actions.py appends this to the schema of the example `accounts`.
option (maroon.rest) = {invalid_status: 422 int64_numbers: true error_body: '{"error":$message,"code":$code}'};

service Probes {
  option (maroon.actions) = true;
  rpc Probe(Script) returns (Report) {
    option (maroon.allow) = "anyone";
    option (google.api.http) = {post: "/probe/{step}" body: "*"};
  }
  rpc Peek(Script) returns (Report) {
    option idempotency_level = NO_SIDE_EFFECTS;
    option (maroon.allow) = "worker";
    option (google.api.http) = {get: "/peek/{step}"};
  }
  rpc Basic(Secret) returns (Report) {
    option (maroon.allow) = "anyone";
    option (google.api.http) = {post: "/basic" body: "*"};
  }
  rpc Echo(Script) returns (Report);
  rpc Relapse(Script) returns (Report) { option idempotency_level = IDEMPOTENT; }
}

service Targets {
  rpc Target(Script) returns (Report) {
    option (maroon.allow) = "anyone";
    option (google.api.http) = {post: "/target/{step}" body: "*"};
  }
  rpc Slow(Script) returns (Report) {
    option (maroon.allow) = "anyone";
    option (maroon.durable) = true;
  }
  rpc Brief(Script) returns (Report) {
    option (maroon.allow) = "worker";
    option (maroon.idempotency_span_s) = 2;
  }
  rpc Forbidden(Script) returns (Report) { option (maroon.allow) = "staff"; }
}

message Script {
  string step = 1;
  string text = 2 [(maroon.max_bytes) = 20];
  string language = 3 [(maroon.header) = "Accept-Language"];
  string tenant = 4 [(maroon.partition_key) = true];
}

message Secret {
  string authorization = 1 [(maroon.header) = "Authorization"];
}

message Report {
  string text = 1 [(maroon.max_bytes) = 100];
  uint64 number = 2;
  uint32 status = 3 [(maroon.header) = ":status"];
  string location = 4 [(maroon.header) = "Location"];
}
