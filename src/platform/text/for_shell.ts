import { visible } from "./visible.ts";

/** Quotes a path if a shell would not read it as one word. */
export function forShell(path: string): string {
  return /^[\w./-]+$/.test(path) ? path : `'${visible(path).replaceAll("'", "'\\''")}'`;
}
