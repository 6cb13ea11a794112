/** Parses a large YAML file on a worker thread, because the parser would block the event loop. */
import { type Steps, waitFor } from "../platform/steps.ts";
import { type DocumentNode, type MapEntry, readDocument } from "./document.ts";
import { type Finding, Findings } from "./finding.ts";

/**
 * The size from which a YAML file is parsed on a worker thread. Parsing a smaller file directly
 * takes less time than starting a thread.
 */
const LARGE_BYTES = 16 * 1024;

/**
 * The worker thread returns the parsed YAML in pieces of this many nodes. The main thread decodes
 * one piece in about a millisecond, so it is never blocked for long.
 */
const NODES_A_PIECE = 1_000;

export interface DocumentRequest {
  readonly bytes: Uint8Array;
  readonly file: string;
}

interface DocumentAnswer {
  /**
   * The parsed YAML as a flat list of nodes, split into several JSON arrays. Each parent comes
   * before its children. The list is empty if the file is not valid YAML.
   */
  readonly pieces: readonly string[];
  readonly found: readonly Finding[];
}

/**
 * One YAML node or mapping key, as it is sent between threads in a flat list. For a scalar or a
 * key, `content` is the text. For a list or mapping, it is the number of children, which come next.
 */
type Flat = [
  form: DocumentNode["form"] | "key",
  line: number,
  column: number,
  content: string | number,
  quoted?: boolean,
  include?: boolean,
];

/**
 * Parses a YAML file, on a worker thread if the file is large, so that the event loop is not
 * blocked.
 * @param spawn starts the worker thread, which must reply with the result of `answerDocument`
 */
export function* readDocumentAside(
  request: DocumentRequest,
  findings: Findings,
  spawn: (() => Worker) | undefined,
): Steps<DocumentNode | undefined> {
  const { bytes, file } = request;
  if (spawn === undefined || bytes.length < LARGE_BYTES) return readDocument(bytes, file, findings);
  const worker = spawn();
  const answer = new Promise<DocumentAnswer>((resolve, reject) => {
    worker.onmessage = ({ data }) => resolve(data);
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error(`${file} could not be parsed: ${event.message}`));
    };
    worker.postMessage(request);
  });
  const { pieces, found } = yield* waitFor(answer.finally(() => worker.terminate()));
  findings.read(file, new TextDecoder().decode(bytes));
  for (const { place, key, message, value } of found) findings.add(place, key, message, value);
  return pieces.length === 0 ? undefined : yield* rebuild(unpack(pieces), file);
}

export function answerDocument({ bytes, file }: DocumentRequest): DocumentAnswer {
  const findings = new Findings();
  const root = readDocument(bytes, file, findings);
  const flat: Flat[] = [];
  if (root !== undefined) flatten(root, flat);
  const pieces: string[] = [];
  for (let at = 0; at < flat.length; at += NODES_A_PIECE) {
    pieces.push(JSON.stringify(flat.slice(at, at + NODES_A_PIECE)));
  }
  return { pieces, found: findings.all };
}

function flatten(node: DocumentNode, flat: Flat[]): void {
  const head = [node.form, node.place.line, node.place.column] as const;
  if (node.form === "empty") flat.push([...head, 0]);
  else if (node.form === "scalar") flat.push([...head, node.text, node.quoted, node.include]);
  else if (node.form === "list") {
    flat.push([...head, node.items.length]);
    for (const item of node.items) flatten(item, flat);
  } else {
    flat.push([...head, node.entries.length]);
    for (const { key, place, value } of node.entries) {
      flat.push(["key", place.line, place.column, key]);
      flatten(value, flat);
    }
  }
}

function* unpack(pieces: readonly string[]): Generator<Flat> {
  for (const piece of pieces) yield* JSON.parse(piece);
}

function* rebuild(flat: Iterator<Flat>, file: string): Steps<DocumentNode> {
  const [form, line, column, content, quoted, include] = flat.next().value;
  const place = { file, line, column };
  yield;
  if (form === "empty") return { form, place };
  if (form === "scalar") return { form, place, text: content, quoted, include };
  if (form === "list") {
    const items: DocumentNode[] = [];
    while (items.length < content) items.push(yield* rebuild(flat, file));
    return { form, place, items };
  }
  const entries: MapEntry[] = [];
  while (entries.length < content) {
    const [, line, column, key] = flat.next().value;
    entries.push({ key, place: { file, line, column }, value: yield* rebuild(flat, file) });
  }
  return { form: "map", place, entries };
}
