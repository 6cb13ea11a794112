/** Translates the TLS settings of one mosquitto listener. */
import { X509Certificate } from "node:crypto";
import { TlsFiles } from "../listeners/tls/files.ts";
import { readNamedFile } from "../platform/files.ts";
import type { Section } from "./installation.ts";
import { type MosquittoImport, readText, type Remark } from "./move.ts";

export const LEFT_OUT = "the listener is left out";

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Adds a note and returns undefined if saguin cannot enforce the same restrictions. */
export function translateTls(section: Section, name: string, move: MosquittoImport) {
  const [cert, key, file, folder, list] = ["certfile", "keyfile", "cafile", "capath", "crlfile"]
    .map((each) => section.get(each));
  const requireCertificate = section.flag("require_certificate") === true;
  if (cert === undefined || key === undefined || (requireCertificate && !file && !folder)) {
    return move.note(
      section.head,
      `lacks one of certfile, keyfile and cafile: ${LEFT_OUT}; write what is missing`,
    );
  }
  const nameFrom = certificatePart(section);
  if (nameFrom !== undefined && !requireCertificate) {
    return move.note(
      section.head,
      `takes user names from certificates without asking for one, so mosquitto admits nobody: ${LEFT_OUT}; write require_certificate true`,
    );
  }
  const otherwise = requireCertificate ? LEFT_OUT : "no intermediate certificate is sent";
  const authorities = move.authorities(name, file, folder, otherwise);
  const clientCaFile = requireCertificate && authorities !== undefined
    ? withRoots(authorities, name, (file ?? folder)!, move)
    : undefined;
  if (requireCertificate && clientCaFile === undefined) return undefined;
  const version = section.word("tls_version", "tlsv1.3", "tlsv1.2", "tlsv1.1", "tlsv1");
  if (version === "tlsv1.1" || version === "tlsv1") {
    section.note("tls_version", "is at least 1.2 here; end TLS for older devices in a proxy");
  }
  const minVersion = version === "tlsv1.3" ? "1.3" : "1.2";
  const certFile = move.path(cert);
  const keyFile = move.path(key);
  const crlFile = requireCertificate && list ? move.path(list) : undefined;
  if (crlFile !== undefined && section.get("protocol")?.value.startsWith("websockets")) {
    move.note(
      section.head,
      "has a crlfile, which mosquitto 2.0 ignores for WebSocket: the stricter reading refuses revoked certificates, and those whose CA has no list",
    );
  }
  const read = (path: string) =>
    move.files.has(path) ? new TextEncoder().encode(move.files.get(path)) : readNamedFile(path);
  const settings = {
    certFile,
    keyFile,
    clientCaFile,
    crlFile,
    minVersion,
    requireCertificate,
  } as const;
  const { faults } = new TlsFiles(settings, read);
  const lines = {
    cert_file: cert,
    chain_file: file,
    key_file: key,
    client_ca_file: file ?? folder,
    crl_file: list,
  };
  for (const fault of faults) {
    move.note(lines[fault.key]!, `cannot be used and ${LEFT_OUT}: ${fault.file} ${fault.says}`);
  }
  if (faults.length > 0) return undefined;
  // OpenSSL completes the server's chain from cafile and capath, if certfile has one certificate.
  const chained = authorities !== undefined && certificatesOf(certFile, move).length === 1 &&
    certificatesOf(authorities, move).some(({ subject, issuer }) => subject !== issuer);
  return {
    cert_file: certFile,
    chain_file: chained ? authorities : undefined,
    key_file: keyFile,
    min_version: minVersion,
    client_ca_file: clientCaFile,
    crl_file: crlFile,
    require_crl: crlFile && true,
    name_from: nameFrom,
  };
}

function certificatePart(section: Section): "common_name" | "subject" | undefined {
  if (section.flag("use_identity_as_username")) return "common_name";
  return section.flag("use_subject_as_username") ? "subject" : undefined;
}

/**
 * mosquitto trusts an intermediate CA only if the file also contains its root certificate, but
 * saguin trusts every CA in the file. Returns `path`, or that of a copy without such CAs, or
 * undefined if no CA would remain.
 */
function withRoots(
  path: string,
  name: string,
  at: Remark,
  move: MosquittoImport,
): string | undefined {
  const all = certificatesOf(path, move);
  const rooted = new Set(all.filter(({ subject, issuer }) => subject === issuer));
  for (const parent of rooted) {
    for (const each of all) if (each.issuer === parent.subject) rooted.add(each);
  }
  if (rooted.size === all.length) return path;
  const says = "has a CA without its root certificate, and mosquitto admits no client of that CA";
  if (rooted.size === 0) return move.note(at, `${says}: ${LEFT_OUT}; add the root certificate`);
  const copy = move.write(`${name}-client-authorities.pem`, [...rooted].join("\n"));
  move.note(at, `${says}; the other CAs are copied into ${copy}`);
  return copy;
}

/** Skips damaged certificates. The file may be one that the import has generated in memory. */
function certificatesOf(path: string, move: MosquittoImport): X509Certificate[] {
  return ((move.files.get(path) ?? readText(path)).match(CERTIFICATE) ?? []).flatMap((pem) => {
    try {
      return new X509Certificate(pem);
    } catch {
      // The validation of the listener's TLS files reports a damaged certificate.
      return [];
    }
  });
}
