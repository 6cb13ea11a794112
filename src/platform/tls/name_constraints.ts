/** Applies an authority's name constraints (RFC 5280, section 4.2.1.10) to the certificates below it. */
import { isIP } from "node:net";
import { isInSubnet } from "../subnet.ts";
import { type Certificate, type GeneralName, NAME_KIND } from "./certificate.ts";
import { ATTRIBUTE, type DistinguishedName } from "./distinguished_name.ts";
import { addressText } from "./host_names.ts";

/** A Common Name counts as a host name if it has at least two labels, as in OpenSSL. */
const HOST_NAME = /^(?!.*(?:\.-|-\.|-$))\w[\w-]*(?:\.[\w-]+)+$/;
const HOST_OF_URI = /^[a-z][a-z\d+.-]*:\/\/(?:[^/?#@]*@)?([^/?#:@[]+)(?::\d*)?(?:[/?#]|$)/i;

interface ConstrainedName {
  readonly kind: number;
  /** Returns undefined if the name cannot be compared with the subtree. */
  readonly isWithin: (base: GeneralName) => boolean | undefined;
}

/**
 * Returns true if `authority` may certify `host` and every name in `path`, which begins with the
 * peer's certificate. A name that is constrained and cannot be compared is not allowed.
 */
export function allowsNames(
  { permitted, excluded }: Certificate,
  [own, ...between]: readonly Certificate[],
  host: string | undefined,
): boolean {
  if (permitted.length + excluded.length === 0) return true;
  const names = [own, ...between.filter(({ isSelfIssued }) => !isSelfIssued)].flatMap(namesIn);
  if (own.namesOf(NAME_KIND.dns).length === 0) names.push(...hostsInCommonNames(own));
  if (host !== undefined) names.push(isIP(host) ? address(host) : domain(host));
  return names.every(({ kind, isWithin }) => {
    const [allowed, denied] = [permitted, excluded].map((bases) =>
      bases.filter((base) => base.kind === kind).map(isWithin)
    );
    return (allowed.length === 0 || allowed.includes(true)) && denied.every((is) => is === false);
  });
}

function namesIn({ subject, names }: Certificate): ConstrainedName[] {
  return [
    ...subject.bytes.length === 0 ? [] : [directory(subject)],
    ...subject.values(ATTRIBUTE.emailAddress).map((text) => email(text ?? "")),
    ...names.map((name) => {
      if (name.directory !== undefined) return directory(name.directory);
      if (name.kind === NAME_KIND.address) return address(addressText(name.bytes));
      if (name.kind === NAME_KIND.dns) return domain(textIn(name));
      if (name.kind === NAME_KIND.email) return email(textIn(name));
      return name.kind === NAME_KIND.uri ? uri(textIn(name)) : unknown(name.kind);
    }),
  ];
}

function hostsInCommonNames({ subject }: Certificate): ConstrainedName[] {
  return subject.values(ATTRIBUTE.commonName).flatMap((text) => {
    if (text === undefined || text.includes("\0")) return unknown(NAME_KIND.dns);
    return HOST_NAME.test(text) ? domain(text) : [];
  });
}

function unknown(kind: number): ConstrainedName {
  return { kind, isWithin: () => undefined };
}

function directory(name: DistinguishedName): ConstrainedName {
  return { kind: NAME_KIND.directory, isWithin: (base) => name.isWithin(base.directory!) };
}

function domain(text: string): ConstrainedName {
  const name = text.toLowerCase().replace(/\.$/, "");
  return {
    kind: NAME_KIND.dns,
    isWithin(base) {
      const suffix = textIn(base).toLowerCase();
      return suffix === "" || isHostIn(name, suffix) || name.endsWith(`.${suffix}`);
    },
  };
}

function address(text: string): ConstrainedName {
  if (isIP(text) === 0) return unknown(NAME_KIND.address);
  return {
    kind: NAME_KIND.address,
    isWithin({ bytes }) {
      if (bytes.length !== 8 && bytes.length !== 32) return undefined;
      const half = bytes.length / 2;
      const mask = [...bytes.subarray(half)].map((byte) => byte.toString(2)).join("");
      return isInSubnet(
        text,
        addressText(bytes.subarray(0, half)),
        mask.replaceAll("0", "").length,
      );
    },
  };
}

function email(text: string): ConstrainedName {
  const at = text.lastIndexOf("@");
  if (at < 0) return unknown(NAME_KIND.email);
  return {
    kind: NAME_KIND.email,
    isWithin(base) {
      const written = textIn(base);
      const end = written.lastIndexOf("@");
      const fitsMailbox = end <= 0 || written.slice(0, end) === text.slice(0, at);
      return fitsMailbox && isHostIn(text.slice(at + 1), written.slice(end + 1));
    },
  };
}

function uri(text: string): ConstrainedName {
  const host = HOST_OF_URI.exec(text)?.[1];
  if (host === undefined) return unknown(NAME_KIND.uri);
  return { kind: NAME_KIND.uri, isWithin: (base) => isHostIn(host, textIn(base)) };
}

/** A base that begins with a dot stands for the hosts below it, and any other for one host. */
function isHostIn(host: string, base: string): boolean {
  const name = host.toLowerCase();
  const wanted = base.toLowerCase();
  return wanted.startsWith(".") ? name.endsWith(wanted) : name === wanted;
}

function textIn({ bytes }: GeneralName): string {
  return bytes.toString("latin1");
}
