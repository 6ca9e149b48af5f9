// Waiting and repeating, both of which end with a screen's signal.

/** Resolves after the delay, or as soon as the signal aborts. @param {number} ms @param {AbortSignal} [signal] @returns {Promise<void>} */
export function sleep(ms, signal) {
  return new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", done);
      resolve();
    };
    const timer = setTimeout(done, signal?.aborted ? 0 : ms);
    signal?.addEventListener("abort", done);
  });
}

/**
 * Runs `step` now and again after each pause. A hidden tab causes no load.
 * @param {AbortSignal} signal @param {number} pauseMs @param {() => Promise<unknown>} step
 */
export async function repeat(signal, pauseMs, step) {
  for (let first = true; !signal.aborted; first = false) {
    if (first || !document.hidden) await step();
    await sleep(pauseMs, signal);
  }
}
