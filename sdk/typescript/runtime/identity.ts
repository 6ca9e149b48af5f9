// A verified identity, for methods and route actions. This file must not use the engine or Node.js.

export class Caller {
  /** Such as `acme:1234` or `key:billing`. It is empty for an anonymous or scheduled call. */
  readonly id: string;
  readonly roles: readonly string[];
  /** Names and values in turn. */
  private readonly claims: readonly string[];

  constructor(encoded: string) {
    const strings = encoded.split("\0");
    const rolesEnd = strings.indexOf("", 1);
    this.id = strings[0]!;
    this.roles = strings.slice(1, rolesEnd);
    this.claims = strings.slice(rolesEnd + 1, -1);
  }

  has(role: string): boolean {
    return this.roles.includes(role);
  }

  /** Returns the value of a claim, or undefined if the caller has no such claim. */
  claim(name: string): string | undefined {
    for (let i = 0; i < this.claims.length; i += 2) if (this.claims[i] === name) return this.claims[i + 1];
    return undefined;
  }
}
