/** Says which headers an outgoing request may have. The configuration's checks use it too. */

const TOKEN = /^[!#$%&'*+.^_`|~0-9A-Za-z-]+$/;

/** These decide where a request goes and where it ends, so only the client writes them. */
const OWN_HEADERS = new Set([
  "connection",
  "content-length",
  "expect",
  "host",
  "keep-alive",
  "te",
  "trailer",
  "transfer-encoding",
  "upgrade",
]);

/** Returns why a header cannot be sent. The text never contains the value, which may be a secret. */
export function headerFault(name: string, value: string): string | undefined {
  if (!TOKEN.test(name)) return "has no valid name; write letters, digits and -";
  if (OWN_HEADERS.has(name.toLowerCase())) return `is ${name}, which saguin sets itself; remove it`;
  if (/^[\t -~]*$/.test(value)) return undefined;
  return `has a line break or a character outside ASCII in the value of ${name}; remove it`;
}
