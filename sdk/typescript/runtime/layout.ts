// The generated description of a schema's structs (docs/internals/abi.md). The engine and the test library
// convert values by it. Offsets and sizes are in bytes, and a message is named by its position in `messages`.

export type Kind =
  | "bool"
  | "int32"
  | "uint32"
  | "int64"
  | "uint64"
  | "float"
  | "double"
  | "inlineString"
  | "inlineBytes"
  | "string"
  | "bytes"
  | "message"
  | "boxed"
  | "inlineList"
  | "list"
  | "map";

export interface Field {
  name: string;
  kind: Kind;
  offset: number;
  /** The flag of a field that can be absent. */
  hasOffset?: number;
  /** The length of an inline list or of inline bytes. */
  countOffset?: number;
  /** The bound on bytes or elements. */
  limit?: number;
  /** The field's oneof, counted from 1. */
  oneof?: number;
  message?: number;
  /** For a list, a map or a boxed message: one element, at offset 0, and its size. */
  element?: Field;
  stride?: number;
  /** For protobuf, in a schema with actions or PATCH routes. An integer without `coding` is a varint. */
  number?: number;
  coding?: "zigzag" | "fixed";
  /** The name in the .proto file, if it differs. */
  protoName?: string;
  /** For an enum, in a schema with actions: its numbers, by their names in the .proto file. */
  values?: Record<string, number>;
}

export interface Message {
  name: string;
  /** How the message appears in JavaScript. A wrapper is the value of its only field. */
  form: "plain" | "timestamp" | "duration" | "wrapper" | "struct" | "value";
  bytes: number;
  /** Whether the struct refers to other memory. */
  spans: boolean;
  fields: Field[];
}

export interface Index {
  name: string;
  /** The 64-bit words of a position. */
  words: number;
  /** Positions in the row's fields: the declared ones, and then the rest of the key. */
  parts: number[];
}

export interface Table {
  name: string;
  row: number;
  keyCount: number;
  keyBytes: number;
  changeOffset: number;
  indexes: Index[];
}

export interface Method {
  /** The names of its client object and of its function there, joined by a dot. */
  name: string;
  request: number;
  response: number;
  durable: boolean;
  readOnly: boolean;
  /** The access rules of a route action. */
  allow?: string[];
  /**
   * For a method that can get a patch: by a PATCH route, as the callee of a method that passes one on, or as an
   * external PATCH route. Paths have the names of the .proto file. `isStrict`: a request must say which defaults it means.
   */
  patch?: { role: "route" | "callee" | "external"; hasMask: boolean; bodyPrefix: string; outsideBody: string[]; isStrict?: true };
}

export interface Layout {
  messages: Message[];
  tables: Table[];
  methods: Method[];
  externals: Method[];
}
