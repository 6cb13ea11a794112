/** The keys of every section that connects to a server over TLS. `readClientTls` loads the files. */
import { file } from "./kinds.ts";

/** @param section the section's path, such as `bridges.*` */
export function clientTlsKeys<const Section extends string>(section: Section) {
  return [
    {
      path: `${section}.ca_file`,
      kind: file,
      default: { says: "the system's CA certificates" },
      doc: "The CA certificates that verify the server's certificate. Set it if the server's " +
        "certificate comes from your own CA.",
    },
    {
      path: `${section}.cert_file`,
      kind: file,
      doc: "The client certificate that the broker presents to the server. Set it, with " +
        "`key_file`, if the server requires mutual TLS.",
    },
    { path: `${section}.key_file`, kind: file, doc: "The private key of `cert_file`." },
    unprovedServerKey(section),
  ] as const;
}

export function unprovedServerKey<const Section extends string>(section: Section) {
  return {
    path: `${section}.allow_unproved_server`,
    kind: { of: "flag" },
    default: "false",
    doc: "Whether to connect to a server that has an X.509 version 1 certificate and does not " +
      "offer TLS 1.2. The broker cannot check that such a server holds the certificate's private " +
      "key, so anybody with a copy of the certificate can pose as the server. Set it only if you " +
      "cannot [give the server a version 3 " +
      "certificate](reference/tls.md#how-certificates-are-verified).",
  } as const;
}
