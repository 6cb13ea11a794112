/**
 * A batch of a scan has only the short documents, and the sizes of the others. These are read
 * afterwards, a few at a time, so that the memory of a batch is limited.
 */
import type { Cell, ScannedRow } from "../contract/ingest.ts";

export const SHORT_DOCUMENT_BYTES = 2_048;
const BYTES_A_READ = 512 * 1024;

/**
 * Yields the rows with their documents. A row that was deleted meanwhile is left out.
 * @param rows rows whose last cell is a document or its size in bytes
 */
export async function* withLongDocuments(
  rows: readonly ScannedRow[],
  read: (ids: number[]) => Promise<Iterable<readonly [id: number, doc: string]>>,
): AsyncIterable<readonly ScannedRow[]> {
  const long = rows.filter((row) => typeof row.at(-1) === "number");
  yield long.length === 0 ? rows : rows.filter((row) => typeof row.at(-1) !== "number");
  while (long.length > 0) {
    const some: ScannedRow[] = [];
    for (let bytes = 0; bytes < BYTES_A_READ && long.length > 0;) {
      bytes += long.at(-1)!.at(-1) as number;
      some.push(long.pop()!);
    }
    const documents = new Map(await read(some.map(([id]) => id)));
    yield some.filter(([id]) => documents.has(id)).map(([id, time, ...cells]: ScannedRow) => [
      id,
      time,
      ...cells.with(-1, documents.get(id) as Cell),
    ]);
  }
}
