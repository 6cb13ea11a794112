/**
 * Without a written `sslmode`, a server beyond the loopback gets the password only by SCRAM, or over
 * TLS with a verified certificate and host name. The server chooses the method, so whatever answers at
 * its address could otherwise ask for the password itself.
 */
import { isLoopback } from "../../../config/values/address.ts";
import type { PostgresqlUrl, ServerAddress } from "../../../config/values/postgresql_url.ts";

/** The methods of `require_auth` that send the password, or a hash that is easy to crack. */
const REVEALING = ["password", "md5"];
const OTHERS = ["scram-sha-256", "gss", "sspi", "none"];

export class PasswordWithheld extends Error {
  /** @param why the reason why the server is not verified */
  constructor(why: Error) {
    super(
      `it gets no password, because it does not use SCRAM and is not verified (${why.message}); ` +
        "switch the server to scram-sha-256, or write sslmode=verify-full and its CA as sslrootcert " +
        "in the URL, or sslmode=prefer if you trust the network",
      { cause: why },
    );
  }
}

export function guardsPassword(server: ServerAddress, { parameters }: PostgresqlUrl): boolean {
  if (server.host.startsWith("/") || isLoopback(server)) return false;
  if (parameters.has("sslmode") || parameters.get("sslrootcert") === "system") return false;
  return REVEALING.some((method) => allowsMethod(parameters.get("require_auth"), method));
}

/** @param methods in the syntax of libpq's `require_auth`, or undefined for all */
export function allowsMethod(methods: string | undefined, method: string): boolean {
  return methods === undefined || methods.includes(method) !== methods.startsWith("!");
}

/** Returns those of `methods` that any server may ask for. The text is empty if there are none. */
export function withoutRevealing(methods: string | undefined): string {
  return OTHERS.filter((method) => allowsMethod(methods, method)).join(",");
}

export function withVerification(url: PostgresqlUrl): PostgresqlUrl {
  return { ...url, parameters: new Map(url.parameters).set("sslmode", "verify-full") };
}
