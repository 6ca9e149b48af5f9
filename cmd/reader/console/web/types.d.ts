// Types that the console's modules share. Responses list only the members that the console reads; 64-bit numbers are strings.

export type Child = Node | string | number | null | undefined | false | Child[];
export type Props = { [name: string]: string | number | boolean | null | undefined | ((event: never) => unknown) };
type Tag<Selector> = Selector extends `${infer Name}.${string}` ? Name : Selector;
export type ElementOf<Selector> = HTMLElementTagNameMap[Tag<Selector> & keyof HTMLElementTagNameMap];
export type Tone = "neutral" | "accent" | "good" | "warn" | "bad" | "info";
export type Query = Record<string, string | number | null | undefined>;

/** See ui/live.js. */
export type Live = { element: HTMLElement; refresh: () => Promise<void>; reload: () => Promise<void> };

/** Draws a screen. The signal aborts when the user leaves it. */
export type Screen = (route: { args: string[]; query: URLSearchParams; signal: AbortSignal }) => Child;

// ---- the reader: docs/reference/reader-api.md ----

export interface Session {
  hasToken: boolean;
  signedIn: boolean;
  canRead: boolean;
  canAct: boolean;
  nodes: string[];
  gateway: string | null;
}

export interface ReaderStatus {
  state: string;
  ready: boolean;
  notReady: string | null;
  epoch: string;
  timeUs: string;
  following: string | null;
  nodes: { address: string; index: number | null; reachable: boolean; role: string | null }[];
  alarms: string[];
}

export interface Column {
  name: string;
  type: string | null;
  number?: number | null;
  nullable?: boolean;
  hidden?: boolean;
  values?: string[];
}

export interface Table {
  name: string;
  application?: string;
  table?: string;
  version?: string | null;
  system: boolean;
  hidden: boolean;
  rows?: string;
  bytesPerRow?: number;
  tableBytes?: string;
  blobBytes?: string;
  indexBytes?: string;
  key: string[];
  indexes: { name: string; columns: string[]; unique: boolean }[];
  columns: Column[];
}

export interface SqlResult {
  epoch: string;
  stale: boolean;
  columns: Column[];
  rows: unknown[][];
  more: boolean;
}

export interface LogLine {
  epoch: string;
  timeUs: string;
  call: string;
  method: string;
  level: string;
  text: string;
}

export type RowEvent = {
  type: "row";
  op: string;
  table: string;
  row?: object;
  key?: object;
  rowBytes?: string | number;
};

export type Requested = { method: string; caller?: string; request?: unknown };

export type HistoryEvent = { epoch: string; timeUs: string; code?: string; message?: string } & (
  | { type: "created"; method: string; parent?: string }
  | ({ type: "step"; first: boolean; compensating: boolean; failed: boolean } & Requested)
  | RowEvent
  | ({ type: "log" } & LogLine)
  | { type: "wait"; for: string }
  | { type: "external"; id: string; name: string; state: string; attempt?: string | number; compensation: boolean }
  | { type: "child"; id: string; method: string; state: string }
  | { type: "compensation"; name: string; state: string }
  | { type: "operator"; action: string }
  | { type: "joined"; id: string }
  | { type: "end"; code: string; response?: unknown }
);

export interface CallState extends Requested {
  stage: string;
  startedUs: string;
  waitsFor: string;
  problem?: string;
  reason?: string;
}

export interface FoundCall {
  id: string;
  state?: CallState;
  step?: Requested & { timeUs: string };
  end?: { type: "end"; code: string; message?: string } | { type: "joined"; id: string };
}

export interface FoundCalls {
  oldestEpoch: string;
  oldestTimeUs: string;
  cursor: string;
  more: boolean;
  moreRunning: boolean;
  running: FoundCall[];
  calls: FoundCall[];
}

// ---- nodes: docs/reference/admin-api.md ----

export interface Member {
  index: number;
  role: string;
  zone: string;
  admin: string;
  state: string;
  lagEpochs: string | null;
  lagUs: string | null;
}

export interface Membership {
  generation: string;
  committedGeneration: string;
  joint: boolean;
  quorum: number;
  nextQuorum: number;
  preferredZone: string;
  members: Member[];
}

export interface NodeStatus {
  node: number;
  cluster: string;
  role: string;
  ready: boolean;
  notReady: string | null;
  membership: Membership;
  durable: boolean;
  security: string;
  level: number;
  term: string;
  commitSeq: string;
  execSeq: string;
  transactionsCommitted: string;
  journal: { bytes: string };
  durableCalls: { living: string; undoing: string; held: string; parked: string; paused: boolean; queues: Queue[] };
  dumps?: { latestSeq: string; latestWallMs?: string; latestAgeS?: number | null; diverged?: boolean } | null;
  usage: { limits: Limit[]; stateBytes: Record<string, string> };
  gateways: { address: string; owner: string }[];
  risks: string[];
  ranges: { range: string; owner: string; received: number; committed: number }[];
  peers: { node: number; admin: string; delayNs?: string }[];
  alarms: string[];
  notes: string[];
}

export interface Queue {
  method: string;
  queued: string;
  running: string;
  oldestS: string;
  backlogPercent: string;
}

export interface Epoch {
  seq: string;
  term: string;
  logicalTimeUs: string;
  resultHash: string;
}

export interface Limit {
  name: string;
  used: string;
  max: string;
  fullInS: string | null;
}

export interface Setting {
  name: string;
  value: string;
  inUse?: string;
}

export interface Version {
  code: string;
  name: string;
  version: string;
  status: string;
  ready: boolean;
  bytes: string;
  changedUs: string;
  calls?: string;
  error: string | null;
}

export interface Applications {
  leads: boolean;
  execSeq: string;
  applications: Version[];
  orders: { nonce: string; code: string; message: string }[];
}

export interface Plan {
  impossible: boolean;
  needs: string;
  plan: string[];
  execSeq: string;
  replaces?: string;
  widensAccess?: boolean;
}

export interface CallLine {
  id: string;
  method: string;
  stage: string;
  waitsFor: string;
  begunUs: string;
  changedUs: string;
  version: string;
  steps: string;
  code?: string;
  message?: string;
  repair?: string;
  repairNote?: string;
  difference?: string;
}

export interface CallPage {
  tasks: CallLine[];
  count: string;
  after: string;
  unknownMethod: boolean;
  logicalTimeUs: string;
}

export interface Call extends CallLine {
  message: string;
  caller?: string;
  parent: string;
  children: Pick<CallLine, "id" | "method" | "stage" | "code">[];
  moreChildren: boolean;
  undo: Compensation[];
  undoCount: string;
  outside: { id: string }[];
  moreOutside: boolean;
  logicalTimeUs: string;
}

export interface Compensation {
  method: string;
  attempts: string;
  message: string;
  step: string;
}

/** See controlplane/admin/admin_advice.h. */
export interface AdvisedCall extends Call {
  remedy: string;
  outside: (ExternalCall & { state: string; remedy: string })[];
  undo: (Compensation & { condition: string; state: string })[];
  choices: { command: string; effect: string }[];
}

export interface ExternalCall {
  id: string;
  task: string;
  service: string;
  method: string;
  key: string;
  gateway: string;
  untaken: boolean;
  undoes: boolean;
  held: boolean;
  inDoubt: boolean;
  request?: unknown;
  message: string;
}

// ---- the gateway: docs/reference/http-api.md ----

export interface GatewayStatus {
  ready: boolean;
  range: string | null;
  alarms?: string[];
}

export interface GatewayMethod {
  name: string;
  path?: string;
  request: string;
  response: string;
  idempotencyLevel?: string;
  durable?: boolean;
  watches?: string;
  allow?: string[];
}

export interface JsonSchema {
  $ref?: string;
  type?: string;
  format?: string;
  pattern?: string;
  enum?: string[];
  items?: JsonSchema;
  properties?: Record<string, JsonSchema>;
  dependentSchemas?: Record<string, { properties: Record<string, false> }>;
}
