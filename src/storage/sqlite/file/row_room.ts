/** Estimates the room of records in a database file, by the rules of SQLite's file format. */

/** What a record's row has beyond its counted size: its channel, numbers, client id and header. */
const ROW_BYTES = 56;
/** Its entry in the index of offsets, whose pages are not full. */
const INDEX_BYTES = 30;

/** A page holds only whole rows, so a row of just over half a page takes all of it. */
export function roomOfRecords(bytes: number, records: number, pageSize: number): number {
  if (records === 0) return bytes;
  const row = Math.round(bytes / records) + ROW_BYTES;
  const inLeaf = bytesInLeaf(row, pageSize);
  const rowsInPage = Math.max(1, Math.floor((pageSize - 8) / (inLeaf + 8)));
  const overflowPages = Math.ceil((row - inLeaf) / (pageSize - 4));
  return records * (pageSize / rowsInPage + overflowPages * pageSize + INDEX_BYTES);
}

/** The rest of a large row goes to overflow pages. */
function bytesInLeaf(row: number, pageSize: number): number {
  const most = pageSize - 35;
  if (row <= most) return row;
  const least = Math.floor((pageSize - 12) * 32 / 255) - 23;
  const rest = least + (row - least) % (pageSize - 4);
  return rest <= most ? rest : least;
}
