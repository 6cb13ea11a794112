/** Recognises JPEG and PNG by their bytes. The page uses this file too. */

type PictureType = "image/jpeg" | "image/png";

const JPEG_START = [0xff, 0xd8, 0xff];
const JPEG_SCAN = 0xda;
const JPEG_END = [0xff, 0xd9];
const PNG_START = [0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a];
const PNG_END = [0x49, 0x45, 0x4e, 0x44, 0xae, 0x42, 0x60, 0x82];

const hasAt = (bytes: Uint8Array, at: number, wanted: readonly number[]) =>
  wanted.every((byte, i) => bytes[at + i] === byte);

/** @param start at least the first eight bytes of a payload */
export function pictureType(start: Uint8Array): PictureType | undefined {
  if (hasAt(start, 0, JPEG_START)) return "image/jpeg";
  return hasAt(start, 0, PNG_START) ? "image/png" : undefined;
}

/** Skips a JPEG's headers, which may hold a thumbnail with an end of its own. */
function startOfScan(bytes: Uint8Array): number {
  let at = 2;
  while (bytes[at] === 0xff && bytes[at + 1] !== JPEG_SCAN) {
    at += bytes[at + 1] === 0xff ? 1 : 2 + (bytes[at + 2] << 8 | bytes[at + 3]);
  }
  return at;
}

/** A browser draws a picture that lacks its end without a complaint. Cameras may pad after the end. */
export function isWholePicture(bytes: Uint8Array): boolean {
  const type = pictureType(bytes);
  if (type === undefined) return false;
  const [from, end] = type === "image/png" ? [0, PNG_END] : [startOfScan(bytes), JPEG_END];
  return bytes.findLastIndex((byte, at) => byte === end[0] && hasAt(bytes, at, end)) >= from;
}
