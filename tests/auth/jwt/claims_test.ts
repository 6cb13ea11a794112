/** The configuration of tokens, their keys and claims, and the clock. */
import assert from "node:assert/strict";
import { ExpiryWatch } from "../../../src/auth/expiry.ts";
import { emqxVerdict } from "../../../src/auth/http/emqx.ts";
import { claimAt, judgeClaims } from "../../../src/auth/jwt/claims.ts";
import { readJwtFiles, readKeySet, readPem, readSecret } from "../../../src/auth/jwt/keys.ts";
import { fromMilliseconds } from "../../../src/platform/time/clock.ts";
import { accepted, broker, findings, load } from "../../config/support.ts";
import { Certified } from "../../support/certificates.ts";
import { utf8 } from "../support.ts";
import { type Claims, Signer } from "./issuer.ts";
import { SAVED } from "../../support/encodings.ts";

const NOW = Date.UTC(2027, 0, 1);

function judged(keys: string, claims: Claims, now = NOW) {
  const { jwt } = accepted(load(broker(`auth: {jwt: {secret: s, ${keys}}}`))).auth!;
  const client = { user: "", clientId: "c", address: "", listener: "tcp" };
  return judgeClaims({ sub: "pump", ...claims }, client, jwt!, now);
}

Deno.test("leeway widens exp and nbf, and a token needs exp unless the key says otherwise", () => {
  const at = (seconds: number) => NOW / 1_000 + seconds;
  const cases: [string, Claims, string][] = [
    ["", { exp: at(0) }, "refuse"],
    ["", { exp: at(1), nbf: at(5) }, "admit"],
    ["", { exp: at(60), nbf: at(6) }, "refuse"],
    ["leeway: 30s", { exp: at(-29), nbf: at(30) }, "admit"],
    ["leeway: 30s", { exp: at(-30) }, "refuse"],
    ["require_expiry: false", {}, "admit"],
    ["require_expiry: false", { exp: null }, "refuse"],
    ["require_expiry: false", { exp: at(-1) }, "refuse"],
  ];
  for (const [keys, claims, answer] of cases) {
    assert.equal(judged(keys, claims).answer, answer, `${keys} ${JSON.stringify(claims)}`);
  }
  assert.equal(Object(judged("leeway: 30s", { exp: at(10) })).expiresAt, NOW + 40_000);
});

Deno.test("a token with an audience needs that audience in the configuration", () => {
  const cause = (keys: string, aud: unknown) =>
    Object(judged(keys, { exp: NOW / 1_000 + 60, aud })).cause;
  for (const none of [undefined, null, "", []]) {
    assert.equal(cause("", none), undefined);
    assert.match(cause("audience: plant", none), /another audience: it has no aud/);
  }
  assert.match(cause("", "canteen"), /its aud is canteen; .* broker.auth.jwt.audience/);
  assert.match(cause("", ["a", "b"]), /its aud is a, b;/);
  for (const odd of ["*", 0, false, {}, [[]], ["", "a"]]) {
    assert.match(cause("", odd), /its aud is/);
  }
  for (const keys of ["audience: plant", 'audience: "*"']) {
    for (const aud of ["plant", ["shop", "plant"]]) assert.equal(cause(keys, aud), undefined);
  }
});

Deno.test("an expiry in milliseconds is refused, and a far one in seconds is not", () => {
  const verdict = (expire_at: number) => {
    const body = utf8(JSON.stringify({ result: "allow", expire_at }));
    return emqxVerdict({ status: 200, headers: new Map(), body });
  };
  assert.match(String(Object(judged("", { exp: NOW })).cause), /exp is in milliseconds/);
  assert.throws(() => verdict(NOW), /expire_at is in milliseconds/);
  for (const exp of [9_999_999_999, 253_402_300_799]) {
    assert.equal(Object(judged("", { exp })).expiresAt, exp * 1_000);
    assert.equal(verdict(exp).expiresAt, exp * 1_000);
  }
});

Deno.test("with an unset clock, expiring tokens wait for it unless unset_clock admits them", () => {
  const fresh = { nbf: NOW / 1_000, exp: NOW / 1_000 + 60 };
  assert.equal(judged("", fresh, 0).answer, "unavailable");
  assert.equal(judged("unset_clock: admit", fresh, 0).answer, "admit");
  assert.equal(judged("unset_clock: admit", { exp: 1_700_000_000 }, 0).answer, "refuse");
});

Deno.test("expiry follows the system clock when it is set, in either direction", () => {
  let now = NOW;
  const due: (() => void)[] = [];
  const expired: number[] = [];
  const watch = new ExpiryWatch<number>(
    {
      clock: { monotonic: () => 0, wall: () => fromMilliseconds(now) },
      timers: { after: (_ms, fire) => (due.push(fire), { cancel() {} }), stop() {} },
    },
    (at) => at,
    (all) => expired.push(...all),
  );
  const lookAt = (time: number) => (now = time, due.shift()!(), [...expired]);
  const [soon, far] = [NOW + 1_000, NOW + 2 ** 40];
  [soon, far].forEach((at) => watch.add(at));
  assert.deepEqual(lookAt(0), []);
  assert.deepEqual(lookAt(far - 1), [soon]);
  assert.deepEqual(lookAt(far), [soon, far]);
  assert.deepEqual(due, []);
});

Deno.test("a claim's path may be nested, and a name may hold dots", () => {
  const claims = { "https://a.example/r": 1, access: { "my.app": { roles: 2 } } };
  const paths = ["https://a.example/r", "access.my.app.roles", "access.my", "constructor"];
  assert.deepEqual(paths.map((path) => claimAt(claims, path)), [1, 2, undefined, undefined]);
});

Deno.test("only public keys for signatures are read, and a key's alg is its only algorithm", () => {
  const { cert, key } = Certified.selfSigned({ commonName: "issuer" });
  assert.deepEqual(Object(readPem(utf8(`Subject: issuer\r\n${cert}`))[0]).algorithms, ["ES256"]);
  assert.match(readPem(utf8(key)) as string, /holds a private key/);
  assert.match(readSecret(utf8(cert), "plain") as string, /write public_key_file/);
  assert.deepEqual(readSecret(utf8("c2VjcmV0\n"), "base64"), readSecret(utf8("secret"), "plain"));
  const { jwk } = new Signer("RS256", "a");
  const unusable = [{ ...jwk, use: "enc" }, { ...jwk, alg: "HS256" }, { ...jwk, n: "AQAB" }, null];
  const keys = readKeySet(utf8(JSON.stringify({ keys: [...unusable, { ...jwk, alg: "PS256" }] })));
  assert.deepEqual([...keys].map((each) => Object(each).algorithms), [["PS256"]]);
});

Deno.test("a secret_file of text loses the white space at its end, and one of bytes loses nothing", () => {
  const { jwt } = accepted(load(broker("auth: {jwt: {secret_file: /s}}"))).auth!;
  const read = (bytes: Uint8Array) => readJwtFiles(jwt!, () => bytes, assert.fail).keys;
  assert.deepEqual(read(utf8("\ufeffsecret \r\n\n")), readSecret(utf8("secret"), "plain"));
  assert.deepEqual(read(SAVED["UTF-16BE with a mark"]("sécret\r\n")), read(utf8("sécret")));
  const random = Uint8Array.of(0x80, 0x01, 0x0a);
  const unmarked = [SAVED["Windows-1252"], SAVED["UTF-16LE"]].map((save) =>
    save("a long sécret\n")
  );
  for (const bytes of [random, ...unmarked]) {
    assert.deepEqual(read(bytes), readSecret(bytes, "plain"));
  }
});

Deno.test("mistakes in broker.auth.jwt and login_sources are reported without the secret", () => {
  const url = "jwks_url: https://a.example/k";
  const cases: [string, RegExp][] = [
    ["auth: {jwt: {}}", /has no key to verify tokens with/],
    ["auth: {jwt: {secret: hidden, jwks_file: /k}}", /jwks_file.*cannot stand beside secret/],
    ["auth: {jwt: {secret: hidden, algorithms: [none]}}", /is no signature algorithm/],
    ["auth: {jwt: {public_key_file: /k, algorithms: [RS256, HS256]}}", /has HS256/],
    ["auth: {jwt: {secret: hidden, key_file: /k}}", /goes in public_key_file/],
    ["auth: {jwt: {secret: hidden, roles_claim: r}}", /write broker.mqtt.acl_file/],
    [`auth: {jwt: {${url}, issuer: i}}`, /needs audience/],
    ['auth: {jwt: {jwks_url: "https://u:hidden@a.example/k"}}', /holds a login/],
    ["mqtt: {listen: {tcp: {address: ':1', login_sources: [jwt]}}}", /write broker.auth.jwt/],
    [
      "auth: {jwt: {secret: hidden}}\n  mqtt: {listen: {tcp: {address: ':1', login_sources: []}}}",
      /admits nobody/,
    ],
  ];
  for (const [text, says] of cases) {
    const found = findings(load(broker(text)));
    assert.equal(found.length, 1, `${text}: ${found}`);
    assert.match(found[0], says);
    assert.doesNotMatch(found[0], /hidden/);
  }
});

Deno.test("a source applies to every listener that does not narrow it", () => {
  const { mqtt, amqp } = accepted(load(broker(
    "auth: {jwt: {secret: s}}",
    "amqp: {listen: {tcp: {address: ':3'}}}",
    "mqtt: {acl_file: /acl, listen: {tcp: [{name: a, address: ':1'},",
    "  {name: b, address: ':2', login_sources: [], allow_anonymous: true}]}}",
  )));
  assert.deepEqual(
    [...mqtt.listeners, ...amqp!.listeners].map((each) => [each.loginSources, each.allowAnonymous]),
    [[["jwt"], false], [undefined, true], [["jwt"], false]],
  );
});
