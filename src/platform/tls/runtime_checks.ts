/** Says which of Deno's own checks of a certificate can be relied on. */
import { type Certificate, NAME_KIND } from "./certificate.ts";
import { type DerValue, encodedLength, expect, NotDer, SEQUENCE, valuesIn } from "./der.ts";

const BIT_STRING = 0x03;
const OCTET_STRING = 0x04;
const EXTENSIONS = 0xa3;
const VERSION_3 = "a003020102";
const LARGEST_BYTES = 0xffff;

/** The `critical` flag of an extension, which may be left out, in hexadecimal. */
const CRITICAL = /^(0101(00|ff))?$/;

/** The object identifiers of the extensions that Deno parses, each of which is one SEQUENCE. */
const PARSED_EXTENSION = /^551d(11|13|1e|1f|25)$/;

/**
 * Returns true if a completed handshake proves that the peer holds the key of this certificate.
 * Deno skips the handshake's signature if its parser refuses the certificate, so this function
 * follows that parser: X.509 version 3, strict DER, and no unique identifiers.
 */
export function isProvedByHandshake({ der }: Certificate): boolean {
  const hex = (from: number, to: number) => der.toString("hex", from, to);
  /** Returns the values in `parent`, which must have the shortest lengths and be `most` at most. */
  const strictly = (parent: DerValue | undefined, tag: number, most = Infinity) => {
    const values = valuesIn(der, expect(parent, tag));
    const length = values.reduce((sum, value) => sum + encodedLength(value), 0);
    if (length !== parent!.to - parent!.from || values.length > most) throw new NotDer();
    return values;
  };
  const isStrictExtension = (extension: DerValue) => {
    const parts = strictly(extension, SEQUENCE, 3);
    const id = parts[0];
    const value = expect(parts.at(-1), OCTET_STRING);
    if (PARSED_EXTENSION.test(hex(id.from, id.to))) {
      expect(strictly(value, OCTET_STRING, 1)[0], SEQUENCE);
    }
    return CRITICAL.test(hex(id.to, value.to - encodedLength(value)));
  };
  try {
    const [whole] = valuesIn(der, { tag: SEQUENCE, from: 0, to: der.length });
    const [signed] = valuesIn(der, whole);
    const [version, , , , , , key, optional] = strictly(signed, SEQUENCE, 8);
    if (der.length > LARGEST_BYTES || hex(signed.from, version.to) !== VERSION_3) return false;
    const [algorithm, bits] = strictly(key, SEQUENCE, 2);
    expect(algorithm, SEQUENCE);
    if (der[expect(bits, BIT_STRING).from] !== 0 || bits.from === bits.to) return false;
    return optional === undefined ||
      strictly(strictly(optional, EXTENSIONS, 1)[0], SEQUENCE).every(isStrictExtension);
  } catch (error) {
    if (error instanceof NotDer) return false;
    throw error;
  }
}

/**
 * Returns true if Deno's refusal of a valid path counts. It compares names byte by byte, and knows
 * name constraints only for hosts and addresses.
 */
export function runtimeCanJudge(path: readonly Certificate[]): boolean {
  return path.slice(1).every(({ subject, permitted, excluded }, below) =>
    subject.bytes.equals(path[below].issuer.bytes) &&
    [...permitted, ...excluded].every(({ kind }) =>
      kind === NAME_KIND.dns || kind === NAME_KIND.address
    )
  );
}
