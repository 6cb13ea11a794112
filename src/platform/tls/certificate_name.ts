/**
 * Extracts the user name from a client certificate: its Common Name, or else its first DNS name. It
 * parses the DER itself, because a crafted name can make the text form of these fields misleading.
 * It does not verify the certificate.
 */
import { type DerValue, expect, ifDer, NotDer, SEQUENCE, valuesIn } from "./der.ts";
import { latin1, textOf } from "./der_text.ts";

const SET = 0x31;
const OBJECT_IDENTIFIER = 0x06;
const OCTET_STRING = 0x04;
const BOOLEAN = 0x01;
/** The DER tags of fields of a TBSCertificate. */
const VERSION = 0xa0;
const EXTENSIONS = 0xa3;
const DNS_NAME = 0x82;

/** The object identifier 2.5.4.3, as DER bytes. */
const COMMON_NAME = "55 04 03";
/** The object identifier 2.5.29.17, as DER bytes. */
const SUBJECT_ALT_NAME = "55 1d 11";

/** OpenSSL's short names for the usual attributes of a subject, by object identifier. */
const ATTRIBUTE_NAMES: ReadonlyMap<string, string> = new Map([
  [COMMON_NAME, "CN"],
  ["55 04 04", "SN"],
  ["55 04 05", "serialNumber"],
  ["55 04 06", "C"],
  ["55 04 07", "L"],
  ["55 04 08", "ST"],
  ["55 04 09", "street"],
  ["55 04 0a", "O"],
  ["55 04 0b", "OU"],
  ["55 04 0c", "title"],
  ["55 04 0d", "description"],
  ["55 04 11", "postalCode"],
  ["55 04 29", "name"],
  ["55 04 2a", "GN"],
  ["55 04 2e", "dnQualifier"],
  ["2a 86 48 86 f7 0d 01 09 01", "emailAddress"],
  ["09 92 26 89 93 f2 2c 64 01 01", "UID"],
  ["09 92 26 89 93 f2 2c 64 01 19", "DC"],
]);

/**
 * Returns the name exactly as written, or undefined if there is none or the certificate cannot be
 * parsed. `auto` is the first Common Name, or else the first DNS name.
 */
export function certificateName(
  der: Uint8Array,
  from: "auto" | "common_name" | "subject" = "auto",
): string | undefined {
  return ifDer(() => {
    const reader = new SubjectReader(der);
    if (from === "subject") return reader.subject() || undefined;
    return from === "auto" ? reader.name() : reader.commonNames().next().value;
  });
}

/** Returns an empty list if the names cannot be read. */
export function commonNames(der: Uint8Array): string[] {
  return ifDer(() => [...new SubjectReader(der).commonNames()]) ?? [];
}

class SubjectReader {
  constructor(private readonly bytes: Uint8Array) {}

  name(): string | undefined {
    const [first] = this.commonNames();
    return first ?? this.#dnsName(this.#fields().find(({ tag }) => tag === EXTENSIONS));
  }

  #fields(): DerValue[] {
    const [certificate] = valuesIn(this.bytes, { tag: SEQUENCE, from: 0, to: this.bytes.length });
    const [tbs] = valuesIn(this.bytes, expect(certificate, SEQUENCE));
    return valuesIn(this.bytes, expect(tbs, SEQUENCE));
  }

  #subjectParts(): DerValue[] {
    const fields = this.#fields();
    // [version], serialNumber, signature, issuer, validity, subject, ...
    return valuesIn(this.bytes, expect(fields[fields[0]?.tag === VERSION ? 5 : 4], SEQUENCE));
  }

  /**
   * Returns the subject in the form of RFC 2253, as OpenSSL prints it.
   * @throws NotDer if the subject has an attribute that is not in `ATTRIBUTE_NAMES`
   */
  subject(): string {
    return this.#subjectParts().map((set) =>
      valuesIn(this.bytes, expect(set, SET)).map((attribute) => {
        const [type, value] = valuesIn(this.bytes, expect(attribute, SEQUENCE));
        const name = ATTRIBUTE_NAMES.get(this.#identifier(type));
        if (name === undefined) throw new NotDer();
        return `${name}=${escaped(textOf(this.bytes, value))}`;
      }).reverse().join("+")
    ).reverse().join(",");
  }

  *commonNames(): Generator<string> {
    for (const set of this.#subjectParts()) {
      for (const attribute of valuesIn(this.bytes, expect(set, SET))) {
        const [type, value] = valuesIn(this.bytes, expect(attribute, SEQUENCE));
        if (this.#identifier(type) !== COMMON_NAME) continue;
        const name = textOf(this.bytes, value);
        if (name !== "") yield name;
      }
    }
  }

  #dnsName(extensions: DerValue | undefined): string | undefined {
    if (extensions === undefined) return undefined;
    const [list] = valuesIn(this.bytes, extensions);
    for (const extension of valuesIn(this.bytes, expect(list, SEQUENCE))) {
      const [type, ...rest] = valuesIn(this.bytes, expect(extension, SEQUENCE));
      if (this.#identifier(type) !== SUBJECT_ALT_NAME) continue;
      const content = rest[0]?.tag === BOOLEAN ? rest[1] : rest[0];
      const [names] = valuesIn(this.bytes, expect(content, OCTET_STRING));
      for (const name of valuesIn(this.bytes, expect(names, SEQUENCE))) {
        if (name.tag !== DNS_NAME) continue;
        const text = latin1(this.bytes.subarray(name.from, name.to));
        if (text !== "") return text;
      }
    }
    return undefined;
  }

  #identifier(value: DerValue | undefined): string {
    const { from, to } = expect(value, OBJECT_IDENTIFIER);
    return [...this.bytes.subarray(from, to)].map((byte) => byte.toString(16).padStart(2, "0"))
      .join(" ");
  }
}

/** Escapes the value of an attribute, so that the value cannot look like a further attribute. */
function escaped(value: string): string {
  const hex = (byte: number) => `\\${byte.toString(16).padStart(2, "0").toUpperCase()}`;
  return value.replace(/[,+"\\<>;]|^[ #]| $/g, "\\$&")
    .replace(/[^ -~]+/g, (text) => Array.from(new TextEncoder().encode(text), hex).join(""));
}
