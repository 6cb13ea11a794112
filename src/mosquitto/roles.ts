export class AclRoles {
  readonly all = new Map<string, readonly object[]>();
  /** Role names by preferred name and rules, so that identical roles are created only once. */
  readonly #names = new Map<string, string>();
  /** The last number that was appended to each preferred name to make it unique. */
  readonly #numbers = new Map<string, number>();

  /** Creates a role or reuses an identical one, and returns its name. */
  define(wanted: string, rules: readonly object[]): string {
    const key = JSON.stringify([wanted, rules]);
    const name = this.#names.getOrInsertComputed(key, () => this.#freeName(wanted));
    this.all.set(name, rules);
    return name;
  }

  add(wanted: string, rules: readonly object[]): string[] {
    return rules.length === 0 ? [] : [this.define(wanted, rules)];
  }

  #freeName(wanted: string): string {
    let name = wanted;
    let number = this.#numbers.get(wanted) ?? 1;
    while (this.all.has(name)) name = `${wanted}-${++number}`;
    this.#numbers.set(wanted, number);
    return name;
  }
}
