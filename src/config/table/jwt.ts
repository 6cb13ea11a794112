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
    doc: "Admits clients whose password is a signed JSON Web Token. Write exactly one of " +
      "`secret`, `secret_file`, `public_key_file`, `jwks_file` and `jwks_url`.",
  },
  {
    path: "broker.auth.jwt.secret",
    kind: { of: "text", fault: secretFault },
    shown: () => HIDDEN,
    doc: "The shared secret of tokens that are signed with HS256, HS384 or HS512.",
  },
  {
    path: "broker.auth.jwt.secret_file",
    kind: file,
    doc: "A file that holds the shared secret. White space after a text is not part of the secret.",
  },
  {
    path: "broker.auth.jwt.secret_encoding",
    kind: word("an encoding of a secret", "plain", "base64"),
    default: "plain",
    doc: "Whether the secret is used as it is written, or is decoded from base64 first.",
  },
  {
    path: "broker.auth.jwt.public_key_file",
    kind: file,
    doc: "A PEM file with one or more public keys or certificates of the issuer.",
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
    doc: "The address of the issuer's JSON Web Key Set. The broker stores the keys, and uses " +
      "them while the address cannot be reached.",
  },
  {
    path: "broker.auth.jwt.jwks_refresh",
    kind: seconds("1s", "7d"),
    default: "5m",
    doc: "The time between two requests for `jwks_url`.",
  },
  ...clientTlsKeys("broker.auth.jwt", "the key server"),
  {
    path: "broker.auth.jwt.algorithms",
    kind: { of: "texts", fault: algorithmFault },
    default: { says: "all that fit the type of the key" },
    doc: "The signature algorithms that are accepted, such as `[RS256]`.",
  },
  {
    path: "broker.auth.jwt.issuer",
    kind: text,
    doc: "The value that a token's `iss` claim must have. It is required with `jwks_url`. " +
      '`"*"` accepts any.',
  },
  {
    path: "broker.auth.jwt.audience",
    kind: text,
    doc: "A value that a token's `aud` claim must have or contain. It is required with " +
      '`jwks_url`. `"*"` accepts any.',
  },
  {
    path: "broker.auth.jwt.user_claim",
    kind: text,
    default: "sub",
    doc: "The claim that holds the user name.",
  },
  {
    path: "broker.auth.jwt.match_user",
    kind: flag,
    default: "false",
    doc: "Whether the user name that a client sends must be that of its token. Otherwise the " +
      "sent name is ignored.",
  },
  {
    path: "broker.auth.jwt.client_id_claim",
    kind: text,
    doc: "A claim that must be equal to the client id of an MQTT client.",
  },
  {
    path: "broker.auth.jwt.roles_claim",
    kind: text,
    doc: "The claim that names the login's roles of `acl_file`, such as `realm_access.roles`. " +
      "Without this key, the login has the roles that `acl_file` gives its user name.",
  },
  {
    path: "broker.auth.jwt.acl_claim",
    kind: text,
    default: "acl",
    doc: "The claim that may hold topic rules in the format of EMQX.",
  },
  {
    path: "broker.auth.jwt.leeway",
    kind: seconds("0s", "1d"),
    default: "0s",
    doc: "How long a token counts after its `exp`, and before its `nbf`.",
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
    doc: "What happens to tokens while the system clock shows a time before 2026. With `admit`, " +
      "a token may be accepted after it has expired, until the clock is set.",
  },
] as const satisfies readonly Key[];
