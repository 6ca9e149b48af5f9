// jobs.v1.Jobs: computation without tables. It imports nothing, so that native QuickJS can run it too (../native.mjs).
const CUSTOMERS = Array.from({ length: 100 }, (_, id) => ({ id, name: `customer ${id}`, price: id * 1.25, tags: ["a", "b"] }));
const DOCUMENT = JSON.stringify(CUSTOMERS);
const TITLES = Array.from({ length: 50 }, (_, number) => `How to Train Your Dragon, Part ${number}!`);

export function nothing() {
  return { value: 0 };
}

export function loop() {
  let sum = 0;
  for (let i = 0; i < 5000; i++) sum = (sum + i) % 1000;
  return { value: sum };
}

export function sort() {
  const items = Array.from({ length: 1000 }, (_, id) => ({ id, score: (id * 7919) % 1009 }));
  items.sort((a, b) => a.score - b.score);
  return { value: items[500].id };
}

export function parse() {
  return { value: JSON.parse(DOCUMENT)[99].id };
}

export function slugs() {
  let length = 0;
  for (const title of TITLES) length += title.toLowerCase().replace(/[^a-z0-9 ]/g, "").split(" ").join("-").length;
  return { value: length };
}
