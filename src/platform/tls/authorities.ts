import { existsSync } from "node:fs";
import { getCACertificates, rootCertificates } from "node:tls";
import { type Certificate, certificatesIn, pemOf } from "./certificate.ts";

const SYSTEM_AUTHORITIES = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** The most characters of PEM whose certificates stay parsed. A system's bundle has about 220,000. */
const MOST_CACHED_CHARACTERS = 1_000_000;

/** The least recently used text comes first. */
const cache = new Map<string, Authorities>();
let cachedCharacters = 0;

/**
 * Returns the system's CA certificates in PEM, or those built into Deno if the system has no
 * bundle.
 */
export function systemAuthorities(bundles = SYSTEM_AUTHORITIES): string {
  const file = bundles.find((each) => existsSync(each));
  return file === undefined ? rootCertificates.join("\n") : Deno.readTextFileSync(file);
}

/** Returns the built-in CA certificates in PEM, and those that variables such as `NODE_EXTRA_CA_CERTS` add. */
export function runtimeAuthorities(): string {
  return getCACertificates("default").join("\n");
}

/**
 * The certificates of one PEM text. Deno parses all that it is given for each connection, so it is
 * given only those that have verified the server before, once there are any.
 */
export class Authorities {
  readonly all: readonly Certificate[];
  /** The keys are `host:port`, and all come from the configuration. */
  readonly #used = new Map<string, Set<Certificate>>();

  constructor(pem: string) {
    this.all = certificatesIn(pem);
  }

  /** Returns PEM, or undefined if no authority has verified `server`. */
  usedFor(server: string): string | undefined {
    const used = this.#used.get(server);
    return used && [...used].map(pemOf).join("");
  }

  noteUse(server: string, { der }: Certificate): void {
    const authority = this.all.find((each) => each.der.equals(der))!;
    this.#used.set(server, (this.#used.get(server) ?? new Set<Certificate>()).add(authority));
  }
}

export function authoritiesIn(pem: string): Authorities {
  const authorities = cache.get(pem) ?? new Authorities(pem);
  if (!cache.delete(pem)) cachedCharacters += pem.length;
  for (const oldest of cache.keys()) {
    if (cachedCharacters <= MOST_CACHED_CHARACTERS) break;
    cache.delete(oldest);
    cachedCharacters -= oldest.length;
  }
  cache.set(pem, authorities);
  return authorities;
}
