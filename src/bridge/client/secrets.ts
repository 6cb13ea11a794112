/**
 * The contents of a bridge's password and certificate files. The files are read for each connection
 * attempt, so a renewal needs no reload.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { BridgeConfiguration } from "../../config/bridges.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { unreadable } from "../../config/walk.ts";

export interface Secrets {
  readonly password: Uint8Array | undefined;
  readonly proxyPassword: string | undefined;
  /** The trusted CA certificates for verifying the peer, in PEM format. */
  readonly ca: string | undefined;
  readonly cert: string | undefined;
  readonly key: string | undefined;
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
  const read = (file: string | undefined, fits: (text: string) => unknown, says: string) => {
    if (file === undefined) return undefined;
    let text: string | undefined;
    try {
      text = new TextDecoder().decode(readFile(file));
      if (fits(text)) return text;
    } catch (error) {
      // Do not report parse errors, because the runtime's message may quote the private key.
      if (text === undefined) says = unreadable(error);
    }
    refuse(file, says);
  };
  const certificate = (file: string | undefined) =>
    read(file, (text) => new X509Certificate(text), "holds no certificate in PEM; write one");
  const cert = certificate(bridge.certFile);
  const key = read(
    bridge.keyFile,
    (text) => !cert || new X509Certificate(cert).checkPrivateKey(createPrivateKey(text)),
    "is not the key of cert_file; write that key in PEM, without a passphrase",
  );
  const passwordIn = (file: string | undefined) =>
    read(
      file,
      (text) => /^[^\r\n]{1,65535}[\r\n]*$/.test(text),
      "is not one line; write the password and nothing else",
    )?.replace(/[\r\n]+$/, "");
  const line = passwordIn(bridge.passwordFile);
  const proxyPassword = passwordIn(bridge.proxyPasswordFile);
  const password = line === undefined ? undefined : new TextEncoder().encode(line);
  return { password, proxyPassword, ca: certificate(bridge.caFile), cert, key };
}

/**
 * Returns an error text if the bridge's own certificate has expired. Peers rarely report this
 * reason when they refuse a connection.
 */
export function ownCertificateFault({ cert }: Secrets, nowMs: number): string | undefined {
  const end = cert === undefined ? undefined : new X509Certificate(cert).validToDate;
  return end && end.getTime() < nowMs ? `cert_file expired at ${end.toISOString()}` : undefined;
}
