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
  ] as const;
}
