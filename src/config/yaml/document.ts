/**
 * Parses a YAML file into a tree of strings with their positions. `5`, `true` and `0660` stay
 * strings, because the configuration schema decides later what they mean.
 *
 * YAML features that hide what the file really says are reported as errors: anchors, aliases, merge
 * keys, multiple documents, and tags other than `!include`.
 */
import { memory } from "../../platform/memory/account.ts";
import { atOnce, type Steps } from "../../platform/async/steps.ts";
import { exactTextOf, NOT_TEXT } from "../../platform/text/file_text.ts";
import { DocumentReader, TOO_DEEP } from "./document_reader.ts";
import type { Findings, Place } from "./finding.ts";
import { mosquittoFault } from "./mosquitto_format.ts";
import { packed } from "./packed_nodes.ts";

/** A file with 100,000 channels is about half this size. */
export const LARGEST_FILE_BYTES = 16 * 1024 * 1024;

/** A step takes a few milliseconds. */
const CHARACTERS_A_STEP = 4_096;

/** The free bytes that a step requires. It leaves a wide margin for temporary objects. */
const ROOM_FOR_A_STEP = 4 * 1024 * 1024;

export type DocumentNode = ScalarNode | MapNode | ListNode | EmptyNode;

export interface ScalarNode {
  readonly form: "scalar";
  readonly place: Place;
  readonly text: string;
  /** True for a value in quotes or a block scalar, which is never read as a number or a boolean. */
  readonly quoted: boolean;
  readonly include: boolean;
  /** True if the value comes from a variable, a flag or a default. `quoted` then has no meaning. */
  readonly supplied?: true;
  /** The value as written, before references such as `${env:SAGUIN_SITE}` were replaced. */
  readonly template?: string;
  /** True for a secret from a variable. Error messages then show `template` instead of `text`. */
  readonly secret?: boolean;
  /** The references to secret variables, by the values that they gave. */
  readonly secrets?: ReadonlyMap<string, string>;
}

export interface MapEntry {
  readonly key: string;
  readonly place: Place;
  readonly value: DocumentNode;
}

export interface MapNode {
  readonly form: "map";
  readonly place: Place;
  readonly entries: readonly MapEntry[];
}

export interface ListNode {
  readonly form: "list";
  readonly place: Place;
  readonly items: readonly DocumentNode[];
}

/** The value of a key that has nothing after it, or has `null`. */
interface EmptyNode {
  readonly form: "empty";
  readonly place: Place;
}

/** If the YAML is invalid, adds errors and returns undefined. An empty file gives an empty node. */
export function readDocument(
  bytes: Uint8Array,
  file: string,
  findings: Findings,
): DocumentNode | undefined {
  return atOnce(readingDocument(bytes, file, findings));
}

/** Adds an error to `findings` if it returns false. */
export function hasRoomToRead(file: string, findings: Findings): boolean {
  if (memory.hasRoom(ROOM_FOR_A_STEP)) return true;
  const says = "needs more memory than the broker has free; " +
    "make the file smaller, or raise broker.limits.memory";
  findings.add({ file, line: 1, column: 1 }, undefined, says);
  return false;
}

interface ReadingOptions {
  readonly charactersAStep?: number;
  /** Saves memory as `packed_nodes.ts` describes. */
  readonly packs?: boolean;
}

/** Like `readDocument`, but in short steps, so that the broker can serve clients in between. */
export function* readingDocument(
  bytes: Uint8Array,
  file: string,
  findings: Findings,
  { charactersAStep = CHARACTERS_A_STEP, packs = false }: ReadingOptions = {},
): Steps<DocumentNode | undefined> {
  const top: Place = { file, line: 1, column: 1 };
  if (bytes.length > LARGEST_FILE_BYTES) {
    findings.add(top, undefined, `is larger than ${LARGEST_FILE_BYTES / 1024 ** 2}MiB; split it`);
    return undefined;
  }
  const text = exactTextOf(bytes);
  if (text === undefined) {
    findings.add(top, undefined, NOT_TEXT);
    return undefined;
  }
  const foreign = mosquittoFault(text);
  if (foreign !== undefined) {
    findings.add(top, undefined, foreign);
    return undefined;
  }
  findings.read(file, text);
  const reader = new DocumentReader(file, text, packs ? packed : undefined);
  try {
    while (reader.advance(charactersAStep)) {
      if (!hasRoomToRead(file, findings)) return undefined;
      yield;
    }
    return reader.finish(findings);
  } catch (error) {
    // The parser throws only when deeply nested collections overflow the stack.
    if (!(error instanceof RangeError)) throw error;
    findings.add(top, undefined, TOO_DEEP);
    return undefined;
  }
}
