/** The configuration keys of logins with a JSON Web Token as the password. */
import { clientTlsKeys } from "./client_tls.ts";
import type { Key } from "./key.ts";
import { file, flag, optionalBlock, seconds, text, word } from "./kinds.ts";

/** The signature algorithms that each kind of key can verify (RFC 7518, section 3.1; RFC 8037). */
export const ALGORITHMS_BY_KEY = {
  secret: ["HS256", "HS384", "HS512"],
  RSA: ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
  "P-256": ["ES256"],
  "P-384": ["ES384"],
  "P-521": ["ES512"],
  Ed25519: ["EdDSA", "Ed25519"],
} as const satisfies Record<string, readonly string[]>;

export const ALGORITHMS: readonly string[] = Object.values(ALGORITHMS_BY_KEY).flat();

/** The value of `issuer` and `audience` that accepts every token. */
export const ANY_VALUE = "*";

function algorithmFault(name: string): string | undefined {
  return ALGORITHMS.includes(name)
    ? undefined
    : `is no signature algorithm; write one of ${ALGORITHMS.join(", ")}`;
}

const HIDDEN = "***";

/** A copy of what `--output` prints must not start a broker whose secret everybody knows. */
function secretFault(secret: string): string | undefined {
  return secret === HIDDEN ? "is what --output prints for a secret; write the secret" : undefined;
}

function urlFault(written: string): string | undefined {
  const url = URL.parse(written);
  if (url === null || !/^https?:$/.test(url.protocol)) {
    return "is no address of a key set; write https://host/path";
  }
  return url.username === "" && url.password === ""
    ? undefined
    : "holds a login, which would not be sent; write the address without it";
}

export const JWT_KEYS = [
  {
    path: "broker.auth.jwt",
    kind: optionalBlock,
    doc: "Enables logins with [JSON Web Tokens](tokens.md). Write exactly one of `secret`, " +
      "`secret_file`, `public_key_file`, `jwks_file` and `jwks_url`. With `jwks_url`, you can " +
      "add the [TLS keys](#tls-to-other-servers).",
  },
  {
    path: "broker.auth.jwt.secret",
    kind: { of: "text", fault: secretFault },
    shown: () => HIDDEN,
    doc: "The shared secret that verifies tokens signed with HS256, HS384 or HS512. Use at least " +
      "32 random bytes.",
  },
  {
    path: "broker.auth.jwt.secret_file",
    kind: file,
    doc: "A file with the shared secret, instead of `secret`. If the secret is text, white space " +
      "at its end is ignored.",
  },
  {
    path: "broker.auth.jwt.secret_encoding",
    kind: word("an encoding of a secret", "plain", "base64"),
    default: "plain",
    doc: "Whether the secret in `secret` or `secret_file` is used as it is written (`plain`), or " +
      "decoded from `base64` first.",
  },
  {
    path: "broker.auth.jwt.public_key_file",
    kind: file,
    doc: "A PEM file with the public keys or certificates that verify tokens with RS, PS, ES or " +
      "EdDSA signatures. A certificate's dates are not checked.",
  },
  {
    path: "broker.auth.jwt.jwks_file",
    kind: file,
    doc: "A file with the issuer's JSON Web Key Set.",
  },
  {
    path: "broker.auth.jwt.jwks_url",
    kind: { of: "text", fault: urlFault },
    shown: (url: string) => url.replace(/^(\w+:\/\/)?[^/]*@/, "$1***@").replace(/\?.*/s, "?***"),
    doc: "The URL from which the broker fetches the issuer's JSON Web Key Set. While the URL " +
      "cannot be reached, the last fetched keys stay in use. The broker stores them in the " +
      "provider of the sessions, or in a database provider if the sessions are in memory.",
  },
  {
    path: "broker.auth.jwt.jwks_refresh",
    kind: seconds("1s", "7d"),
    default: "5m",
    doc: "How often `jwks_url` is fetched.",
  },
  ...clientTlsKeys("broker.auth.jwt"),
  {
    path: "broker.auth.jwt.algorithms",
    kind: { of: "texts", fault: algorithmFault },
    default: { says: "all that fit the type of the key" },
    doc: "The accepted algorithms, such as `[RS256]`. Unsigned tokens are always refused.",
  },
  {
    path: "broker.auth.jwt.issuer",
    kind: text,
    doc: 'The value that a token\'s `iss` claim must have, or `"*"` to accept any. Required with ' +
      "`jwks_url`.",
  },
  {
    path: "broker.auth.jwt.audience",
    kind: text,
    doc: 'A value that a token\'s `aud` claim must contain, or `"*"` to accept any. Without it, ' +
      "only tokens without `aud` are accepted. Required with `jwks_url`.",
  },
  {
    path: "broker.auth.jwt.user_claim",
    kind: text,
    default: "sub",
    doc: "The claim that holds the user name. In this and the other `_claim` keys, `a.b` can " +
      "name a nested claim or a claim with a dot in its name.",
  },
  {
    path: "broker.auth.jwt.match_user",
    kind: flag,
    default: "false",
    doc: "Whether the user name that a client sends must equal the user name in its token. If " +
      "false, the broker ignores the name that the client sends.",
  },
  {
    path: "broker.auth.jwt.client_id_claim",
    kind: text,
    doc: "A claim whose value must equal the MQTT client id. Set it to tie each token to one " +
      "client id. AMQP logins are not checked against it.",
  },
  {
    path: "broker.auth.jwt.roles_claim",
    kind: text,
    doc: "The claim that names the user's roles in the ACL file, such as `realm_access.roles`. " +
      "Its value is a list, or a text with spaces or commas between the roles.",
  },
  {
    path: "broker.auth.jwt.acl_claim",
    kind: text,
    default: "acl",
    doc: "The claim that holds a token's own [topic rules](tokens.md#rights), in EMQX's format.",
  },
  {
    path: "broker.auth.jwt.leeway",
    kind: seconds("0s", "1d"),
    default: "0s",
    doc: "How long a token is still accepted after its `exp` time, and already accepted before " +
      "its `nbf` time. Raise it if the clocks of the issuer and the broker differ. Five seconds " +
      "before `nbf` are always allowed.",
  },
  {
    path: "broker.auth.jwt.require_expiry",
    kind: flag,
    default: "true",
    doc: "Whether a token without an `exp` claim is refused.",
  },
  {
    path: "broker.auth.jwt.unset_clock",
    kind: word("a way to treat tokens without a clock", "refuse", "admit"),
    default: "refuse",
    doc: "What happens to token logins while the system clock is not set, which means that it " +
      "shows a date before 2026. `refuse` tells clients to try again later. `admit` lets them " +
      "in, at the risk of accepting expired tokens.",
  },
] as const satisfies readonly Key[];
