/** Reads the CA that the setup keeps beside the backups. */
import { createPrivateKey, createPublicKey, X509Certificate } from "node:crypto";
import { reason } from "../../../config/walk.ts";
import { certificatesIn } from "../../../platform/tls/certificate.ts";
import { hasPlainFile, readPlainFile } from "./plain_files.ts";
import type { TellUser } from "./source.ts";

export interface SavedAuthority {
  readonly certificate?: Uint8Array;
  readonly key?: Uint8Array;
}

/**
 * Leaves out what is missing or damaged, and a key that is not the certificate's.
 * @param loaded the site's own `ca.pem`, if a key of its configuration names that
 * @param signed a certificate of the site, which tells its CA from one that has replaced it
 */
export function readAuthority(
  backupFolder: string,
  loaded: Uint8Array | undefined,
  signed: Uint8Array | undefined,
  tell: TellUser,
): SavedAuthority {
  const first = (pem?: Uint8Array) => certificatesIn(new TextDecoder().decode(pem)).at(0);
  const issuer = first(signed)?.issuer;
  const saved = [...Deno.readDirSync(backupFolder)].map(({ name }) => name)
    .filter((name) => name.startsWith("ca-earlier"));
  const all = ["ca", ...saved].map((name) => readFolder(`${backupFolder}/${name}`, loaded, tell));
  return all.find(({ certificate }) => issuer && first(certificate)?.subject.equals(issuer)) ??
    all[0];
}

function readFolder(
  folder: string,
  loaded: Uint8Array | undefined,
  tell: TellUser,
): SavedAuthority {
  const read = (name: string, check: (pem: string) => void) => {
    const path = `${folder}/${name}`;
    try {
      if (!hasPlainFile(path)) return undefined;
      const bytes = readPlainFile(path);
      check(new TextDecoder().decode(bytes));
      return bytes;
    } catch (error) {
      tell(`Passed over ${path}: ${reason(error)}.`);
    }
  };
  const certificate = loaded ?? read("ca.pem", (pem) => new X509Certificate(pem).publicKey);
  const key = certificate && read("ca.key", (pem) => {
    const [own, wanted] = [
      createPublicKey(createPrivateKey(pem)),
      new X509Certificate(new TextDecoder().decode(certificate)).publicKey,
    ].map((key) => key.export({ type: "spki", format: "pem" }));
    if (own !== wanted) throw new Error("it is not the key of ca.pem");
  });
  return { certificate, key };
}
