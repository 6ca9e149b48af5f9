// Installs `crypto`. builder/globals.mjs decides which web-*.ts files a bundle gets.
import { native } from "./native";

const MAX_BYTES = 65536;

function getRandomValues<View extends ArrayBufferView>(view: View): View {
  if (!ArrayBuffer.isView(view) || view instanceof DataView || view instanceof Float32Array || view instanceof Float64Array) {
    throw Object.assign(new Error("getRandomValues: expected a typed array of integers"), { name: "TypeMismatchError" });
  }
  if (view.byteLength > MAX_BYTES) {
    throw Object.assign(new Error(`getRandomValues: the array has more than ${MAX_BYTES} bytes`), { name: "QuotaExceededError" });
  }
  native.fillRandom(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
  return view;
}

Object.assign(globalThis, { crypto: { getRandomValues, randomUUID: native.randomUUID } });
