/** Says what a kind of note is, and tells a sound note from a garbled one. */
import { Buffer } from "node:buffer";
import type { Message } from "../record.ts";
import type { JsonShape } from "./shapes.ts";

export interface NoteKind<T> {
  readonly store: string;
  /** Tells this kind from the others of its store. */
  readonly topics: RegExp;
  /** It must take all that any release has written. */
  readonly shape: JsonShape<T>;
  /** What follows if such a note is garbled. It completes the warning and the check's finding. */
  readonly effect: string;
  /**
   * Set if the broker may not simply go on as if the note had never existed.
   * - `rights`: somebody could gain a right, so the broker refuses.
   * - `unsent`: records would stay unsent, so the note's owner sends them again and replaces it.
   */
  readonly guards?: "rights" | "unsent";
  /**
   * A garbled note is a problem of the severity `warning`, unless this is set.
   * - `critical`: a message or a reading may be lost with it.
   * - `by_owner`: the note's owner raises a problem that says more.
   */
  readonly problem?: "critical" | "by_owner";
  /** Returns false if the note does not belong under this topic. */
  belongs?(note: T, topic: string): boolean;
  /** Returns the JSON of a note that is not stored as plain text. */
  unpack?(payload: Uint8Array): Uint8Array;
}

export type NoteOf<K> = K extends NoteKind<infer T> ? T : never;

export type StoredValueText = Pick<Message, "topic" | "payload">;

/**
 * Stands for a note that is known to be lost, so that its owner acts as for a garbled one. No rule
 * of a bridge matches its topic.
 */
export const LOST_NOTE = new TextEncoder().encode('{"lost":true,"topic":"$"}');

/** Stands for a note that fails its checksum. It is no JSON, so no kind takes it. */
export const GARBLED_NOTE = new TextEncoder().encode("garbled");

const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns undefined if the payload is no JSON. */
export function jsonIn(payload: Uint8Array, unpack = (bytes: Uint8Array) => bytes): unknown {
  try {
    return JSON.parse(decoder.decode(unpack(payload)));
  } catch {
    return undefined;
  }
}

/** Returns undefined if the note is garbled or lost. */
export function parseNote<T>(kind: NoteKind<T>, stored: StoredValueText): T | undefined {
  const note = jsonIn(stored.payload, kind.unpack);
  return kind.shape(note) && kind.belongs?.(note, stored.topic) !== false ? note : undefined;
}

export function isLostNote({ payload }: StoredValueText): boolean {
  return Buffer.compare(payload, LOST_NOTE) === 0;
}

/** Infers the type of a kind's notes from its shape. */
export function noteKind<T>(kind: NoteKind<T>): NoteKind<T> {
  return kind;
}
