/** Saves a text in each of the encodings that a user's file may have. */
import { Buffer } from "node:buffer";

const WINDOWS = { "€": "\x80", "„": "\x84", "…": "\x85", "“": "\x93", "–": "\x96" };

export const SAVED = {
  "UTF-8": (text: string) => Buffer.from(text),
  "UTF-8 with a mark": (text: string) => Buffer.from(`\ufeff${text}`),
  "UTF-16LE": (text: string) => Buffer.from(text, "utf16le"),
  "UTF-16BE": (text: string) => Buffer.from(text, "utf16le").swap16(),
  "UTF-16LE with a mark": (text: string) => Buffer.from(`\ufeff${text}`, "utf16le"),
  "UTF-16BE with a mark": (text: string) => Buffer.from(`\ufeff${text}`, "utf16le").swap16(),
  "Windows-1252": (text: string) =>
    Buffer.from(text.replace(/[€„…“–]/g, (character) => WINDOWS[character]), "latin1"),
};
