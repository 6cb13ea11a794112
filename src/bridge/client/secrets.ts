/**
 * The contents of a bridge's password and certificate files. The files are read for each connection
 * attempt, so a renewal needs no reload.
 */
import { X509Certificate } from "node:crypto";
import type { BridgeConfiguration } from "../../config/resolve/bridges.ts";
import { readClientTls } from "../../config/resolve/client_tls.ts";
import { withFiles } from "../../platform/file_timeouts.ts";
import type { ReadFile } from "../../config/named_files.ts";
import { unreadable } from "../../config/walk.ts";
import { signingKeys, signingSecretFault } from "../../config/resolve/webhooks.ts";
import { textOf } from "../../platform/text/file_text.ts";
import { withoutBlankLines } from "../../platform/text/secret_text.ts";
import type { ClientTls } from "../../platform/tls/client_files.ts";

export interface Secrets extends ClientTls {
  readonly password: Uint8Array | undefined;
  readonly proxyPassword: string | undefined;
  readonly signingKeys: readonly Uint8Array[];
}

export function readSecrets(
  bridge: BridgeConfiguration,
  readFile: ReadFile,
  refuse: (file: string, says: string) => void,
): Secrets {
  const tls = readClientTls(bridge, readFile, refuse);
  const read = (file: string | undefined, faultOf: (text: string) => string | undefined) => {
    if (file === undefined) return undefined;
    try {
      const text = withoutBlankLines(textOf(readFile(file)));
      const fault = faultOf(text);
      if (fault === undefined) return text;
      refuse(file, fault);
    } catch (error) {
      refuse(file, unreadable(error));
    }
  };
  const passwordIn = (file: string | undefined) =>
    read(file, passwordFault)?.replace(/[\r\n]+$/, "");
  const signing = read(bridge.signingSecretFile, signingSecretFault) ??
    bridge.webhook?.signingSecret;
  const line = passwordIn(bridge.passwordFile);
  const proxyPassword = passwordIn(bridge.proxyPasswordFile);
  const password = line === undefined ? undefined : new TextEncoder().encode(line);
  return { password, proxyPassword, signingKeys: signingKeys(signing ?? "") ?? [], ...tls };
}

function passwordFault(text: string): string | undefined {
  return /^[^\r\n]{1,65535}[\r\n]*$/.test(text)
    ? undefined
    : "is not one line; write the password and nothing else";
}

/**
 * Returns an error text if the bridge's own certificate has expired. Peers rarely report this
 * reason when they refuse a connection.
 */
export function ownCertificateFault({ cert }: Secrets, nowMs: number): string | undefined {
  const end = cert === undefined ? undefined : new X509Certificate(cert).validToDate;
  return end && end.getTime() < nowMs ? `cert_file expired at ${end.toISOString()}` : undefined;
}

/** @throws Error that names a file that is unusable or does not answer */
export function currentSecrets(bridge: BridgeConfiguration): Promise<Secrets> {
  return withFiles((readFile) =>
    readSecrets(bridge, readFile, (file, says) => {
      throw new Error(`${file} ${says}`);
    })
  );
}
