import { createPrivateKey, X509Certificate } from "node:crypto";

export interface ClientTlsFiles {
  readonly caFile?: string | undefined;
  readonly certFile?: string | undefined;
  readonly keyFile?: string | undefined;
}

/** The contents of these files, in PEM. Without `ca`, the system's authorities are trusted. */
export interface ClientTls {
  readonly ca?: string | undefined;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
}

/**
 * `read` returns the text of a file, or undefined once it has reported that it cannot. `refuse` is
 * called for each file with the wrong content.
 */
export function parseClientTls(
  { caFile, certFile, keyFile }: ClientTlsFiles,
  read: (file: string) => string | undefined,
  refuse: (file: string, says: string) => void,
): ClientTls {
  const checked = (file: string | undefined, fits: (text: string) => unknown, says: string) => {
    const text = file === undefined ? undefined : read(file);
    if (text === undefined) return undefined;
    try {
      if (fits(text)) return text;
    } catch {
      // The runtime's message may quote the private key, so `says` is reported in its place.
    }
    refuse(file!, says);
  };
  const certificate = (file: string | undefined) =>
    checked(file, (text) => new X509Certificate(text), "holds no certificate in PEM; write one");
  const cert = certificate(certFile);
  const key = checked(
    keyFile,
    (text) => !cert || new X509Certificate(cert).checkPrivateKey(createPrivateKey(text)),
    "is not the key of cert_file; write that key in PEM, without a passphrase",
  );
  return { ca: certificate(caFile), cert, key };
}
