/** Formats a count with the singular or plural noun, as in `1 file` or `2 files`. */
export function counted(count: number, one: string, several: string): string {
  return `${count} ${count === 1 ? one : several}`;
}
