/** 32-bit FNV-1a. Its results are stored, so never change what these functions return. */

export const FNV_BASIS = 0x811c9dc5;
const FNV_PRIME = 0x01000193;

export function textChecksum(text: string): number {
  return withText(FNV_BASIS, text) >>> 0;
}

export function withNumber(hash: number, number: number): number {
  return Math.imul(hash ^ number, FNV_PRIME);
}

/** Hashes the UTF-16 units of a text as SQLite's driver reads it back: well formed, and up to a NUL. */
export function withText(hash: number, given: string): number {
  const text = given.toWellFormed();
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit === 0) break;
    hash = withNumber(hash, unit);
  }
  return withNumber(hash, 0);
}
