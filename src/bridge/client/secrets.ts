/**
 * The contents of a bridge's password and certificate files. The files are read for each connection
 * attempt, so a renewal needs no reload.
 */
import { X509Certificate } from "node:crypto";
import type { BridgeConfiguration } from "../../config/bridges.ts";
import { readClientTls } from "../../config/client_tls.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { unreadable } from "../../config/walk.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";

export interface Secrets extends ClientTls {
  readonly password: Uint8Array | undefined;
  readonly proxyPassword: string | undefined;
}

/**
 * Reads and validates a bridge's password and certificate files.
 * @param refuse called for each unusable file, with the file name and an error text
 */
export function readSecrets(
  bridge: BridgeConfiguration,
  readFile: ReadFile,
  refuse: (file: string, says: string) => void,
): Secrets {
  const tls = readClientTls(bridge, readFile, refuse);
  const passwordIn = (file: string | undefined) => {
    if (file === undefined) return undefined;
    try {
      const text = new TextDecoder().decode(readFile(file));
      if (/^[^\r\n]{1,65535}[\r\n]*$/.test(text)) return text.replace(/[\r\n]+$/, "");
      refuse(file, "is not one line; write the password and nothing else");
    } catch (error) {
      refuse(file, unreadable(error));
    }
  };
  const line = passwordIn(bridge.passwordFile);
  const proxyPassword = passwordIn(bridge.proxyPasswordFile);
  const password = line === undefined ? undefined : new TextEncoder().encode(line);
  return { password, proxyPassword, ...tls };
}

/**
 * Returns an error text if the bridge's own certificate has expired. Peers rarely report this
 * reason when they refuse a connection.
 */
export function ownCertificateFault({ cert }: Secrets, nowMs: number): string | undefined {
  const end = cert === undefined ? undefined : new X509Certificate(cert).validToDate;
  return end && end.getTime() < nowMs ? `cert_file expired at ${end.toISOString()}` : undefined;
}
