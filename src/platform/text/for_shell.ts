import { visible } from "./visible.ts";

/** Quotes a path if a shell would not read it as one word. */
export function forShell(path: string): string {
  return /^[\w./-]+$/.test(path) ? path : shellWord(visible(path));
}

/** Quotes any text, so that a shell reads it as it stands. */
export function shellWord(text: string): string {
  return `'${text.replaceAll("'", "'\\''")}'`;
}
