/**
 * Decides what an error may repeat of a wrong setting. A secret shows by its key, or by its form
 * under any key. The line and the column still lead to what is hidden.
 */
import { HIDDEN } from "./values/pairs.ts";

/** The sections that have a secret among their keys. People write it in their place too. */
const SECTION = /^(broker\.auth(\.\w+)?|(bridges|broker\.storage\.providers)(\.[^.]+)?)$/;

const SECRET_NAME = /(pass(word|wd|phrase)?|secret|token|key)(_file)?$/i;
const REQUEST_PART = /\.(headers|body)\b|(url|peer|proxy)$/;

/** Returns true if an error must not quote what it cannot read at this key. */
export function holdsSecret(key = ""): boolean {
  const name = key.replace(/\[\d+\]/g, "");
  return SECTION.test(name) || SECRET_NAME.test(name) || REQUEST_PART.test(name);
}

/** What a secret follows: its label, a scheme of HTTP logins, or the start of a key or token. */
const SECRET_TAIL =
  /((?:pass(?:word|wd)?|pwd|secret|token|api[-_]?key|authorization)["']?\s*[=:]\s*|\b(?:bearer|basic) |-----BEGIN |whsec_|\beyJ).+/is;

/** Finds a URL, also with a mistyped scheme, or an address with a login. */
const ADDRESS = /\w:\/|\bhttps?\/\/|^[^:]*:.*@/s;

/** Hides what looks like a secret in a text that is not meant to hold one. */
export function hideSecrets(text: string): string {
  return ADDRESS.test(text) ? onlyHost(text) : text.replace(SECRET_TAIL, `$1${HIDDEN}`);
}

/** Keeps the scheme, the host and the port of an address, however wrong it is. */
export function onlyHost(address: string): string {
  const [, scheme = "", login, rest] = /^(\s*[\w+]+(?::?\/\/+|:\/))?(.*@)?(.*)$/s.exec(address)!;
  // This @ may belong to a path or a parameter, and then no host follows it.
  if (/[/?=]/.test(login ?? "")) return scheme + HIDDEN;
  const host = /^(\$\{[\w:]+\}|\[[\da-f:.]*\]|[\w.*,-]|:\d{1,5}(?=$|[/?,]))*/i.exec(rest)![0];
  const tail = rest.slice(host.length).replace(/(?<=^.).+/s, HIDDEN);
  return (scheme + (login ? `${HIDDEN}@` : "") + host + tail).replace(SECRET_TAIL, `$1${HIDDEN}`);
}

/** Tells the name of a secret's file from the secret itself, which people write in its place. */
export function looksLikePath(text: string): boolean {
  return /^(\.{0,2}|~)\/[\p{L}\d_./@ -]*$|\.(passwd|password|secret|txt|key|pem)$/u.test(text);
}

/** Hides the passwords of connection strings in a message, which may name one as a file. */
export function hidePasswords(message: string): string {
  return message.replace(/(\w:\/{1,2}[^\s:/@]*:)\S+@/g, `$1${HIDDEN}@`)
    .replace(/\b(password=)[^\s"\\]+/g, `$1${HIDDEN}`);
}
