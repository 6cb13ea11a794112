import { unescape } from "node:querystring";
import { HIDDEN } from "../../config/values/pairs.ts";
import { visible } from "../../platform/text/visible.ts";

const READ_BYTES = 4_096;
const LONGEST = 200;
const WORD = /[\p{L}\p{N}]+/gu;
/** A shorter word would be found inside another by chance. */
const TELLING = { secret: 4, part: 8 };

/**
 * Returns the start of an answer as one line. Error pages repeat the request in many encodings, so
 * each word of the URL and of `secrets` is hidden, whatever stands between the words.
 */
export function excerptOf(body: Uint8Array, url: URL, secrets: readonly string[]): string {
  const query = url.search.replace(/[?&][^&=]*=(?=[^&=])/g, " ");
  const written = [url.username, url.password, url.pathname, query, ...secrets].join(" ");
  const hidden: string[] = `${written} ${unescape(written)}`.toLowerCase().match(WORD) ?? [];
  const isSecret = (word: string) =>
    hidden.some((secret) =>
      word === secret || secret.length >= TELLING.secret && word.includes(secret) ||
      word.length >= TELLING.part && secret.includes(word)
    );
  const text = unescape(new TextDecoder().decode(body.subarray(0, READ_BYTES)))
    .replace(/\\u[\da-fA-F]{4}/g, (escape) => JSON.parse(`"${escape}"`))
    .replace(WORD, (word) => isSecret(word.toLowerCase()) ? HIDDEN : word)
    .replace(/\s+/g, " ").trim();
  return visible(text.length > LONGEST ? `${text.slice(0, LONGEST)}...` : text);
}
