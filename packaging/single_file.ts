/**
 * Builds the portable single file: a launcher followed by the runtime and the program.
 * launcher/package.h describes the layout. launcher/launcher.sh reads the simpler layout that
 * `shellFile` writes.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { crc32, deflateRawSync, gzipSync } from "node:zlib";
import { ENTRY, type Program } from "./program.ts";
import { tar, type TarEntry } from "./tar.ts";

const MAGIC = "SAGUPACK";
/** How many hex digits of a hash are used in a directory name. */
const NAME_DIGITS = 16;
const EXECUTABLE_MODE = 0o755;
const FILE_MODE = 0o644;

/** A runtime in its uncompressed and its deflated form. */
export interface Runtime {
  readonly bytes: Uint8Array;
  /** The runtime compressed with raw deflate (RFC 1951). */
  readonly packed: Uint8Array;
  /** The C library for machines whose own cannot run the runtime, with its loader first. */
  readonly libraries?: readonly NamedFile[];
}

export interface NamedFile {
  readonly file: string;
  readonly bytes: Uint8Array;
}

interface PackedFile {
  /** The path `<directory>/<name>`, relative to where the file is unpacked. */
  readonly path: string;
  readonly executable: boolean;
  readonly bytes: Uint8Array;
  readonly packed: Uint8Array;
}

export function packRuntime(bytes: Uint8Array): Uint8Array {
  return deflateRawSync(bytes, { level: 9 });
}

function sha256(...pieces: readonly Uint8Array[]): Buffer {
  const hash = createHash("sha256");
  for (const piece of pieces) hash.update(piece);
  return hash.digest();
}

/**
 * Lists the files to pack. Each directory is named by a hash of its contents, so the same name
 * always means the same files.
 */
function unpacked(runtime: Runtime, program: Program): readonly PackedFile[] {
  const name = (hash: Buffer) => hash.toString("hex").slice(0, NAME_DIGITS);
  const sources = program.files.map((file) => ({
    file,
    bytes: Deno.readFileSync(`${program.directory}/${file}`),
  }));
  const directory = (kind: string, files: readonly NamedFile[], executable: boolean) => {
    const identity = files.flatMap(({ file, bytes }) => [Buffer.from(`${file}\0`), sha256(bytes)]);
    const hash = name(sha256(...identity));
    return files.map(({ file, bytes }) => ({
      path: `${kind}-${hash}/${file}`,
      executable,
      bytes,
      packed: deflateRawSync(bytes, { level: 9 }),
    }));
  };
  const { bytes, packed, libraries = [] } = runtime;
  return [
    { path: `runtime-${name(sha256(bytes))}/saguin`, executable: true, bytes, packed },
    ...directory("libc", libraries, true),
    ...directory("program", sources, false),
  ];
}

/**
 * Returns the command line that the launcher executes. "@/" stands for the directory of the
 * unpacked files.
 */
function commandLine(files: readonly PackedFile[], flags: readonly string[]): string[] {
  const entry = files.find(({ path }) => path.endsWith(`/${ENTRY}`))!;
  return [
    `@/${files[0].path}`,
    ...["run", "--quiet", "--no-config", "--no-lock", "--no-remote", "--no-npm", "--cached-only"],
    // V8 would otherwise run cached bytecode without testing it.
    ...flags.map((flag) => flag.replace(/^--v8-flags=.*/, "$&,--verify-snapshot-checksum")),
    `@/${entry.path}`,
  ];
}

/** Builds a single file that starts with the C launcher (packaging/launcher/launcher.c). */
export function singleFile(
  launcher: Uint8Array,
  runtime: Runtime,
  program: Program,
  flags: readonly string[],
): Uint8Array {
  const files = unpacked(runtime, program);
  const pieces: Uint8Array[] = [launcher];
  let offset = launcher.length;
  const index: Buffer[] = [u32(files.length)];
  for (const { path, executable, bytes, packed } of files) {
    index.push(
      text(path),
      Buffer.from([executable ? 1 : 0]),
      u64(offset),
      u64(packed.length),
      u64(bytes.length),
      sha256(bytes),
      u32(crc32(bytes)),
    );
    pieces.push(packed);
    offset += packed.length;
  }
  const args = commandLine(files, flags);
  index.push(u32(args.length), ...args.map(text));
  const indexBytes = Buffer.concat(index);
  const footer = [Buffer.from(MAGIC), u64(offset), u32(indexBytes.length), sha256(indexBytes)];
  return Buffer.concat([...pieces, indexBytes, ...footer]);
}

/**
 * Builds a single file for targets without a C launcher. It is packaging/launcher/launcher.sh with
 * its placeholders filled in, followed by a gzipped tar file.
 */
export function shellFile(
  script: string,
  runtime: Runtime,
  program: Program,
  flags: readonly string[],
): Uint8Array {
  const files = unpacked(runtime, program);
  const entries = files.map(({ path, executable, bytes }): TarEntry => ({
    path,
    mode: executable ? EXECUTABLE_MODE : FILE_MODE,
    bytes,
  }));
  const payload = gzipSync(tar(entries, 0), { level: 9 });
  const args = commandLine(files, flags);
  const directories = [...new Set(files.map(({ path }) => path.slice(0, path.indexOf("/"))))];
  const sums = files.map(({ path, bytes }) => `${sha256(bytes).toString("hex")}  ${path}`);
  const filled = fill(script, {
    "@RUNTIME@": args[0].slice(2),
    "@ENTRY@": args[args.length - 1].slice(2),
    "@ARGUMENTS@": args.slice(1, -1).join(" "),
    "@DIRECTORIES@": directories.join(" "),
    "@SUMS@": sums.join("\n"),
    "@MEBIBYTES@": String(
      Math.ceil(files.reduce((sum, { bytes }) => sum + bytes.length, 0) / 1024 / 1024),
    ),
  });
  // The script contains its own length. Pad the number to the placeholder's width, so that the
  // length does not change.
  const blank = "@OFFSET@";
  const length = Buffer.byteLength(filled);
  if (!filled.includes(blank)) throw new Error(`launcher.sh has no ${blank}`);
  const header = filled.replace(blank, String(length + 1).padStart(blank.length, " "));
  return Buffer.concat([Buffer.from(header), payload]);
}

function fill(script: string, blanks: Readonly<Record<string, string>>): string {
  let filled = script;
  for (const [blank, value] of Object.entries(blanks)) {
    if (!filled.includes(blank)) throw new Error(`launcher.sh has no ${blank}`);
    filled = filled.replaceAll(blank, () => value);
  }
  return filled;
}

function u32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}

function u64(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(value));
  return bytes;
}

/**
 * Encodes a string as a u16 length followed by its bytes and a NUL. The length includes the NUL.
 */
function text(value: string): Buffer {
  const bytes = Buffer.from(`${value}\0`);
  const length = Buffer.alloc(2);
  length.writeUInt16LE(bytes.length);
  return Buffer.concat([length, bytes]);
}
