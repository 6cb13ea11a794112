/** The files of a bridge. They are read at every attempt, so a renewal needs no signal. */
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { BridgeConfiguration } from "../../config/bridges.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { unreadable } from "../../config/walk.ts";

export interface Secrets {
  readonly password: Uint8Array | undefined;
  /** These three are PEM. */
  readonly ca: string | undefined;
  readonly cert: string | undefined;
  readonly key: string | undefined;
}

/** `refuse` hears of every file that is of no use, with the end of a sentence about it. */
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
      // What the runtime says of a key may quote from it.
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
  const line = read(
    bridge.passwordFile,
    (text) => /^[^\r\n]{1,65535}[\r\n]*$/.test(text),
    "is not one line; write the password and nothing else",
  )?.replace(/[\r\n]+$/, "");
  const password = line === undefined ? undefined : new TextEncoder().encode(line);
  return { password, ca: certificate(bridge.caFile), cert, key };
}

/** Why a peer would refuse the bridge's own certificate, which peers seldom say. */
export function ownCertificateFault({ cert }: Secrets, nowMs: number): string | undefined {
  const end = cert === undefined ? undefined : new X509Certificate(cert).validToDate;
  return end && end.getTime() < nowMs ? `cert_file expired at ${end.toISOString()}` : undefined;
}
