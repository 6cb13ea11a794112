/** The roles of the new acl.yaml. */
export class AclRoles {
  readonly all = new Map<string, readonly object[]>();
  /**
   * The names of the ACL roles created so far. The map key combines a role's preferred name and its
   * rules, so that identical roles are created only once.
   */
  readonly #names = new Map<string, string>();
  /** The last number that was appended to each preferred name to make it unique. */
  readonly #numbers = new Map<string, number>();

  /**
   * Creates an ACL role with the given rules, or reuses an identical role. Returns its name.
   * @param wanted the preferred name of the role
   */
  define(wanted: string, rules: readonly object[]): string {
    const key = JSON.stringify([wanted, rules]);
    const name = this.#names.get(key) ?? this.#freeName(wanted);
    this.#names.set(key, name);
    this.all.set(name, rules);
    return name;
  }

  /** Returns a list with the name of the role, or an empty list if there are no rules. */
  add(wanted: string, rules: readonly object[]): string[] {
    return rules.length === 0 ? [] : [this.define(wanted, rules)];
  }

  #freeName(wanted: string): string {
    let [name, number] = [wanted, this.#numbers.get(wanted) ?? 1];
    while (this.all.has(name)) name = `${wanted}-${++number}`;
    this.#numbers.set(wanted, number);
    return name;
  }
}
