/** A page is sent while it is read, so a slow caller keeps only one piece of it in memory. */
import { Buffer } from "node:buffer";
import type { Context } from "../../broker/context.ts";
import type { HttpResponse } from "../../listeners/http/message.ts";
import type { StoredRecord } from "../../storage/record.ts";
import { readerClosed, readerOpened } from "./open_readers.ts";
import type { RecordReader } from "./reader.ts";
import { recordJson } from "./record_json.ts";
import { refusalFor } from "./refusals.ts";

/** No further record is begun once a page has this size. */
export const PAGE_BYTES = 1024 * 1024;
/**
 * A page ends after this many steps of reading, or after this time, even if it is empty. Its cursor
 * has then passed all that was searched.
 */
const PAGE_STEPS = 128;
const PAGE_MS = 5_000;

/** @throws ReadRefusal or StorageFailure if the page cannot get beyond its start */
export async function pageResponse(
  reader: RecordReader,
  limit: number,
  context: Context,
): Promise<HttpResponse> {
  readerOpened(reader);
  const close = () => readerClosed(reader);
  try {
    const rest = pagePieces(reader, limit, context);
    // The status is sent with the first piece, so a refusal before that piece can still set it.
    const first = [(await rest.next()).value!];
    const pieces = async function* () {
      yield first.pop()!;
      yield* rest;
    };
    const body = { length: undefined, pieces: pieces(), close };
    return { status: 200, contentType: "application/json", body };
  } catch (error) {
    close();
    throw error;
  }
}

async function* pagePieces(
  reader: RecordReader,
  limit: number,
  { clock, log }: Context,
): AsyncGenerator<Uint8Array, void> {
  const { name } = reader.channel;
  const start = reader.at;
  const deadline = clock.monotonic() + PAGE_MS;
  const write = (record: StoredRecord) => recordJson(record, clock, reader.taken > 1 ? "," : "");
  let head = `{"channel":${JSON.stringify(name)},"records":[`;
  let bytes = 0;
  const hasRoom = (steps: number) =>
    reader.taken < limit && bytes < PAGE_BYTES && steps < PAGE_STEPS &&
    clock.monotonic() < deadline;
  try {
    for (let steps = 0; reader.midRecord || (reader.behind && hasRoom(steps)); steps++) {
      await reader.load();
      const text = reader.take(write, hasRoom(0) || steps === 0 ? limit : 0);
      if (text === "") continue;
      const piece = Buffer.from(head + text);
      head = "";
      bytes += piece.length;
      yield piece;
    }
  } catch (error) {
    if (reader.at === start) throw error;
    // The page keeps what it has. The request for the next page meets the error at its start.
    refusalFor(error, name, log);
  }
  // The JSON stays incomplete, so the caller cannot take it for a page.
  if (reader.abandoned) return;
  const more = reader.behind;
  reader.release();
  const next = await reader.cursor();
  yield Buffer.from(`${head}],"next":"${next}","more":${more}}\n`);
}
