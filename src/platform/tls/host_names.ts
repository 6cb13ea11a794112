import type { Buffer } from "node:buffer";
import { isIP } from "node:net";
import type { PeerCertificate } from "node:tls";
import { nodeTls } from "../late_modules.ts";
import { isInSubnet } from "../subnet.ts";
import { type Certificate, NAME_KIND } from "./certificate.ts";

/**
 * Returns undefined if the certificate is valid for `host`, or a reason such as "does not match
 * example.com".
 *
 * The Common Name is only a fallback, as in PostgreSQL's client library. For a host name, it counts
 * if the subjectAltName has no DNS names. For an IP address, it counts if the subjectAltName has no
 * IP addresses.
 */
export function hostMismatch(certificate: Certificate, host: string): string | undefined {
  const dns = certificate.namesOf(NAME_KIND.dns).map((name) => name.toString("latin1"));
  const addresses = certificate.namesOf(NAME_KIND.address).map(addressText);
  const fallback = (isIP(host) ? addresses : dns).length === 0 ? certificate.commonNames : [];
  const names = [...new Set([...dns, ...addresses, ...fallback])];
  const matches = isIP(host)
    ? names.some((name) => isInSubnet(host, name))
    : [...dns, ...fallback].some((name) => matchesHostName(name, host));
  return matches ? undefined : `does not match ${host}; it is for ${names.join(", ") || "no host"}`;
}

/**
 * `checkServerIdentity` gets just this one name, so that Deno never has to parse a list of names.
 */
function matchesHostName(name: string, host: string): boolean {
  const certificate = { subject: { CN: name } } as PeerCertificate;
  return nodeTls().checkServerIdentity(host, certificate) === undefined;
}

export function addressText(bytes: Buffer): string {
  return bytes.length === 4 ? bytes.join(".") : bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
}
