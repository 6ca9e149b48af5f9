import { everythings, signalsTable, sleepUntil } from "../gen";

let calls = 0;
const builtAtMs = Date.now();

const builtTexts = ["é", "’😀\ud800"].map((text) => new TextDecoder("utf-8", { fatal: true }).decode(new TextEncoder().encode(text)));

// errors.ts has a function of the same name, so the bundler renames one of them.
function deepest(): never {
  throw new Error("renamed");
}

const localized: Record<string, (locale?: string) => unknown> = {
  number: (locale) => (1234.5).toLocaleString(locale),
  bigint: (locale) => 5n.toLocaleString(locale),
  date: (locale) => new Date(0).toLocaleDateString(locale),
  time: (locale) => new Date(0).toLocaleTimeString(locale),
  compare: (locale) => "a".localeCompare("B", locale),
};

export const environment = {
  builtTexts: () => builtTexts,
  renamed: () => [deepest()],
  localized: ([name, locale]: [string, string?]) => localized[name]!(locale),
  sleepUntilInvalid: () => sleepUntil(new Date("nope")),
  datesInJson(text: string) {
    class Day extends Date {}
    everythings.insert({ id: 1, time: new Date(text) });
    const stored = structuredClone(everythings.get(1)!.time!);
    everythings.delete(1);
    const rounded = new Date(text);
    rounded.setUTCMilliseconds(rounded.getUTCMilliseconds());
    const isStandard = new Day(0) instanceof Day && stored.constructor === Date && Date.name === "Date" && typeof Date() === "string";
    return [...JSON.parse(JSON.stringify([stored, new Day(text), rounded, new Date("nope")])), isStandard];
  },
  topLevel: () => [++calls, builtAtMs],
  clock: () => [Date.now(), new Date().toISOString(), new Date().getTimezoneOffset(), Math.random(), Math.random()],
  log() {
    const cycle: Record<string, unknown> = { list: [1n, "a", new Map([[1, new Set([null])]])], date: new Date(0) };
    cycle["self"] = cycle;
    console.log("plain", 1, cycle);
    console.warn("%s is %d%%", "tea", 5, new Uint8Array([7]));
    console.error(new Error("logged"));
    console.debug("x".repeat(100_000), new Array(100_000));
  },
  encode: (units: number[]) => [...new TextEncoder().encode(String.fromCharCode(...units))],
  decode: (bytes: number[]) => new TextDecoder().decode(Uint8Array.from(bytes)),
  decodeFatal: (bytes: number[]) => new TextDecoder("utf8", { fatal: true }).decode(Uint8Array.from(bytes)),
  decodeStream(bytes: number[]) {
    const decoder = new TextDecoder();
    return bytes.map((byte) => decoder.decode(Uint8Array.of(byte), { stream: true })).join("") + decoder.decode();
  },
  encodeInto: (text: string) => new TextEncoder().encodeInto(text, new Uint8Array(5)),
  base64: (text: string) => [btoa(text), atob(btoa(text))],
  surrogates: () => ["a\ud800b", "\udc00\ud800", `${"x".repeat(40)}\ud83d`, "a".repeat(9000) + "ü".repeat(9000) + "😀".repeat(300)],
  clone() {
    const bytes = Uint8Array.of(1, 2, 3);
    const original = { list: [1n, new Date(5)], map: new Map([[/a/g, new Set([bytes.subarray(1)])]]), bytes, self: {} };
    original.self = original;
    const copy = structuredClone(original);
    bytes[1] = 9;
    const [[pattern, set]] = [...copy.map] as [[RegExp, Set<Uint8Array>]];
    const [view] = [...set] as [Uint8Array];
    return [
      copy.self === copy,
      copy.list[1] !== original.list[1],
      +(copy.list[1] as Date),
      `${pattern}`,
      [...view],
      view.buffer === copy.bytes.buffer,
    ];
  },
  cloneFunction: () => structuredClone({ signalsTable }),
  evaluate: () => new Function("return 1")(),
  language: () => [[3, 1, 2].toSorted(), "é".normalize("NFD").length, /\p{L}+/u.exec("1añb")![0], 0.1 + 0.2, Math.sqrt(2), `${7n ** 30n}`],
};
