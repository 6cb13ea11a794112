/** Reads the password file of mosquitto-go-auth's `files` back end. */
import { Buffer } from "node:buffer";
import { readHash } from "../../passwords/hash.ts";
import { userNameFault } from "../../passwords/lines.ts";
import { quoted } from "../../platform/text/visible.ts";
import { readNamedFile } from "../../platform/files.ts";
import type { MosquittoImport } from "../move.ts";
import type { PluginOptions } from "./plugin.ts";

interface Hasher {
  readonly name: "pbkdf2" | "bcrypt" | "argon2id";
  /** True if the salt of a PBKDF2 hash is used as it is written, and not decoded from base64. */
  readonly plainSalt: boolean;
}

export function hasherOf(options: PluginOptions): Hasher {
  // The other settings only say how new hashes are made. Each hash has its own.
  for (const key of "salt_size iterations keylen algorithm cost memory parallelism".split(" ")) {
    for (const prefix of ["", "files_"]) options.line(`${prefix}hasher_${key}`);
  }
  const prefix = options.line("files_hasher") ? "files_" : "";
  const name = options.text(`${prefix}hasher`);
  return {
    name: name === "bcrypt" || name === "argon2id" ? name : "pbkdf2",
    plainSalt: options.text(`${prefix}hasher_salt_encoding`) === "utf-8",
  };
}

/**
 * Returns the hash of each user as the broker reads it. It is undefined for a user who cannot log
 * in, which is reported. As in the plugin, the last line of a user counts.
 */
export function readPasswords(
  file: string,
  hasher: Hasher,
  move: MosquittoImport,
): Map<string, string | undefined> {
  const users = new Map<string, string | undefined>();
  // A plain salt may hold any bytes, so the hash is taken from the line before it is decoded.
  const raw = Buffer.from(readNamedFile(file)).toString("latin1");
  const decoder = new TextDecoder();
  for (const [i, written] of raw.split(/\r?\n/).entries()) {
    const text = decoder.decode(Buffer.from(written, "latin1"));
    if (text.trim() === "" || text.startsWith("#")) continue;
    const at = { file, line: i + 1, key: "the line", value: "" };
    const fields = written.split(":");
    if (fields.length !== 2) {
      move.note(at, "is not user:hash, so the plugin ignored it, and it is left out");
      continue;
    }
    const [user] = text.split(":");
    const hash = converted(fields[1], hasher);
    const fault = userNameFault(user) ??
      (/^[ #]| $|\ufffd/.test(user)
        ? "has a name that a password file cannot hold; add the user under another name"
        : typeof hash === "string"
        ? undefined
        : `${hash.fault}; set the password again with saguin --passwd add`);
    if (fault !== undefined) move.note(at, `of ${quoted(user)} is left out: it ${fault}`);
    users.set(user, fault === undefined ? hash as string : undefined);
  }
  return users;
}

function converted(written: string, { name, plainSalt }: Hasher): string | { fault: string } {
  if (/^\$2[abxy]?\$/.test(written)) return { fault: "has a bcrypt hash, which is not read here" };
  const text = name === "pbkdf2"
    ? pbkdf2(written, plainSalt)
    : name === "argon2id" && written.startsWith("$argon2id$")
    ? written
    : undefined;
  if (text === undefined) return { fault: `has no ${name} hash, so the plugin refused it too` };
  const hash = readHash(text);
  return "fault" in hash
    ? { fault: `has a ${name} hash that is damaged or costs more to check than is allowed here` }
    : text;
}

/** Converts both of the plugin's spellings of a PBKDF2 hash to the one with a salt in base64. */
function pbkdf2(written: string, plainSalt: boolean): string | undefined {
  const own = /^PBKDF2\$(\w+)\$(\d+)\$([^$]+)\$([^$]+)$/.exec(written);
  const standard = /^\$pbkdf2-(sha512)\$i=(\d+),l=\d+\$([^$]+)\$([^$]+)$/.exec(written);
  const [, algorithm, iterations, salt, digest] = own ?? standard ?? [];
  if (algorithm === undefined) return undefined;
  const encoded = plainSalt ? Buffer.from(salt, "latin1").toString("base64") : salt;
  return ["PBKDF2", algorithm === "sha256" ? algorithm : "sha512", iterations, encoded, digest]
    .join("$");
}
