// Follows the history of one call on the reader.
/** @import { HistoryEvent } from "../types.js" */
import { getJson } from "./api.js";

const EVENTS_MAX = 10_000;

export class History {
  /** The newest events, oldest first. @type {HistoryEvent[]} */
  events = [];
  /** The reader's epoch at the last update. */
  epoch = 0n;
  #cursor = "";
  #updated = Promise.resolve();

  /** @param {string} id @param {AbortSignal} signal */
  constructor(id, signal) {
    this.id = id;
    this.signal = signal;
  }

  /** Fetches the events that are new. Updates run one after another, so that none is added twice. */
  update() {
    return (this.#updated = this.#updated.catch(() => {}).then(() => this.#fetch()));
  }

  async #fetch() {
    for (let more = true; more;) {
      /** @type {{events: HistoryEvent[], epoch: string, cursor: string, more: boolean}} */
      const page = await getJson(
        `/v1/calls/${encodeURIComponent(this.id)}/history`,
        { after: this.#cursor, limit: 5000 },
        this.signal,
      );
      if (page.events.length) this.events = this.events.concat(page.events).slice(-EVENTS_MAX);
      [this.epoch, this.#cursor, more] = [BigInt(page.epoch), page.cursor, page.more];
    }
  }
}
