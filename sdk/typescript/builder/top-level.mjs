// @ts-check
// Warns about values that the top level reads from the clock or the random generator. They become constants of the module.

/** The imports of the engine that give such values, and what their callers must know. */
const FROZEN = {
  mrn_call_time_us: "reads the time, which is 1970 during the build and stays so in every call",
  mrn_call_random: "calls Math.random(), whose results are fixed by the build and are the same in every call",
};
/** For each import. A trace takes memory, and a loop may draw millions of numbers. */
const TRACES_MAX = 10_000;
const DISTINCT_TRACES_MAX = 200;

/** @typedef {keyof typeof FROZEN} FrozenImport */

export class FrozenUses {
  /** @type {Map<FrozenImport, number>} */
  #counts = new Map();
  /** @type {Map<string, [name: FrozenImport, stack: string]>} */
  #distinct = new Map();

  /**
   * @param {FrozenImport} name
   * @param {() => string} trace returns the stack
   */
  add(name, trace) {
    const count = this.#counts.get(name) ?? 0;
    if (count === TRACES_MAX || this.#distinct.size === DISTINCT_TRACES_MAX) return;
    this.#counts.set(name, count + 1);
    const stack = trace();
    this.#distinct.set(name + stack, [name, stack]);
  }

  /**
   * Returns a warning for each line of the author, or else of a package, that led to a use.
   * @param {(stack: string) => string[]} locate returns the positions in source files, innermost first
   */
  warnings(locate) {
    /** @type {Map<string, string>} */
    const warnings = new Map();
    for (const [name, stack] of this.#distinct.values()) {
      const locations = locate(stack).map((location) => location.replace(/^.*(?=node_modules\/)/, ""));
      const [innermost] = locations;
      const own = locations.find((location) => !location.startsWith("node_modules/"));
      if (innermost === undefined) continue;
      const through = own !== undefined && own !== innermost ? ` (in ${innermost})` : "";
      const advice = own === undefined ? "check that the package does not depend on this value" : "do this inside a method";
      warnings.set(name + (own ?? innermost), `${own ?? innermost}: warning: the top level ${FROZEN[name]}${through}; ${advice}`);
    }
    return [...warnings.values()];
  }
}
