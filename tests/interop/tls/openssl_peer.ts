/** OpenSSL plays the peers that the runtime will not: with a loose certificate, or without its key. */
import { Buffer } from "node:buffer";
import { createPrivateKey } from "node:crypto";
import { der } from "../../support/certificates.ts";
import { freePort } from "../../support/ports.ts";
import { write } from "../../support/tls_listeners.ts";

export const withExtension = (hex) => (fields) =>
  fields.with(-1, der(0xa3, der(0x30, der(0x30, Buffer.from(hex, "hex")))));

/** Changes to a version 3 certificate that OpenSSL accepts and the runtime refuses. */
export const LOOSE_ENCODINGS = {
  "a critical flag of 1": withExtension("0603551d1301010104023000"),
  "a length that is too long": withExtension("0603551d130406308103010100"),
  "bytes after an extension's value": withExtension("0603551d13040430000500"),
  "a unique identifier": (fields) => fields.toSpliced(-1, 0, der(0x82, Uint8Array.of(0, 1))),
};

/** OpenSSL compares only the public part of a key with the certificate. */
export function withOtherSecret(pem) {
  const key = createPrivateKey(pem);
  // RSA falls back on the private exponent if its faster form is wrong, so both are changed.
  const [label, type, places] = key.asymmetricKeyType === "rsa"
    ? ["RSA", "pkcs1", [400, 860]]
    : ["EC", "sec1", [20]];
  const bytes = Buffer.from(key.export({ type, format: "der" }));
  for (const at of places) bytes[at] ^= 1;
  const lines = bytes.toString("base64").match(/.{1,64}/g).join("\n");
  return `-----BEGIN ${label} PRIVATE KEY-----\n${lines}\n-----END ${label} PRIVATE KEY-----\n`;
}

export function openssl(directory, cert, key, args) {
  const place = { directory };
  const files = ["-cert", write(place, "peer.crt", cert), "-key", write(place, "peer.key", key)];
  const pipes = { stdin: "piped", stdout: "piped", stderr: "null" };
  return new Deno.Command("openssl", { args: [...args, ...files], ...pipes }).spawn();
}

export async function opensslServer(cert, key, ...flags) {
  const directory = Deno.makeTempDirSync();
  const port = freePort();
  const args = ["s_server", "-accept", `127.0.0.1:${port}`, "-www", ...flags];
  const server = openssl(directory, cert, key, args);
  await server.stdin.close();
  for await (const chunk of server.stdout.values({ preventCancel: true })) {
    if (Buffer.from(chunk).includes("ACCEPT")) break;
  }
  return {
    port,
    async [Symbol.asyncDispose]() {
      await server[Symbol.asyncDispose]();
      await server.stdout.cancel();
      Deno.removeSync(directory, { recursive: true });
    },
  };
}
