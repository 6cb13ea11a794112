/** Writes lines of `NAME VALUE`, which the script's `fact` reads. */
export function factLines(facts: Readonly<Record<string, string | number | boolean>>): string {
  return Object.entries(facts)
    .map(([name, value]) => `${name} ${value === true ? "yes" : value === false ? "no" : value}\n`)
    .join("");
}
