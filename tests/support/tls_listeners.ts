/** Authorities, and listeners that are configured with their certificates. */
import { once } from "node:events";
import { connect } from "node:tls";
import type { Place } from "./broker_process.ts";
import { Certified } from "./certificates.ts";

export const servers = Certified.authority("servers", "rsa");
export const devices = Certified.authority("devices");
export const others = Certified.authority("others");

export function write(place: Place, name: string, text: string): string {
  const path = `${place.directory}/${name}`;
  Deno.writeTextFileSync(path, text);
  return path;
}

/** The `tls` block of a listener, in one line. */
export function tls(place: Place, algorithm: "rsa" | "ecdsa", clients?: Certified): string {
  const own = servers.issue({ commonName: "broker", dns: ["localhost"], algorithm });
  const keys = [
    `cert_file: ${write(place, `${algorithm}.crt`, own.cert)}`,
    `key_file: ${write(place, `${algorithm}.key`, own.key)}`,
  ];
  if (clients !== undefined) {
    const name = clients === devices ? "devices" : "others";
    keys.push(`client_ca_file: ${write(place, `${name}.crt`, clients.cert)}`);
  }
  return `tls: {${keys.join(", ")}}`;
}

/** Connects as a client that trusts `servers`, and returns the name in the listener's certificate. */
export async function servedName(port: number): Promise<string> {
  const socket = connect({ host: "127.0.0.1", servername: "localhost", port, ca: servers.cert });
  await once(socket, "secureConnect");
  const name = socket.getPeerCertificate().subject.CN;
  await once(socket.destroy(), "close");
  return name;
}
