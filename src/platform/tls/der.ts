/** A minimal DER parser, sufficient to find the fields of a certificate or a revocation list. */

export const SEQUENCE = 0x30;

/** `from` and `to` are the byte range of the content. */
export interface DerValue {
  readonly tag: number;
  readonly from: number;
  readonly to: number;
}

export class NotDer extends Error {}

/** Returns undefined if `read` finds malformed DER. */
export function ifDer<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof NotDer) return undefined;
    throw error;
  }
}

export function expect(value: DerValue | undefined, tag: number): DerValue {
  if (value?.tag !== tag) throw new NotDer();
  return value;
}

/** @throws NotDer if a value in `parent` is malformed or incomplete */
export function valuesIn(bytes: Uint8Array, parent: DerValue): DerValue[] {
  const values: DerValue[] = [];
  for (let at = parent.from; at < parent.to;) {
    const value = valueAt(bytes, at, parent.to);
    values.push(value);
    at = value.to;
  }
  return values;
}

function valueAt(bytes: Uint8Array, at: number, end: number): DerValue {
  if (at + 2 > end) throw new NotDer();
  const tag = bytes[at];
  let length = bytes[at + 1];
  let from = at + 2;
  if (length >= 0x80) {
    const count = length & 0x7f;
    if (count === 0 || count > 3 || from + count > end) throw new NotDer();
    length = 0;
    for (let i = 0; i < count; i++) length = length * 256 + bytes[from++];
  }
  if (from + length > end) throw new NotDer();
  return { tag, from, to: from + length };
}

/** Returns the size of a value with its tag and the shortest form of its length. */
export function encodedLength({ from, to }: DerValue): number {
  const length = to - from;
  return length + (length < 0x80 ? 2 : length < 0x100 ? 3 : length < 0x10000 ? 4 : 5);
}
