/** Writes a count with its noun, such as "1200 topics". `some` also groups the digits. */
export function counted(count: number, one: string, several = `${one}s`): string {
  return `${count} ${count === 1 ? one : several}`;
}
