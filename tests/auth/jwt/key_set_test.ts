/** Keys from a `jwks_url`: how they are fetched, replaced and kept. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { KeyServer } from "../../../src/auth/jwt/key_server.ts";
import { readKeySet, type TokenKey } from "../../../src/auth/jwt/keys.ts";
import { openJwt } from "../../../src/auth/jwt/source.ts";
import { systemClock } from "../../../src/platform/time/clock.ts";
import { accepted, broker, load } from "../../config/support.ts";
import { runToEnd } from "../../support/broker_process.ts";
import { checkHttpsCases } from "../../support/https_cases.ts";
import { until } from "../../support/wait.ts";
import { utf8 } from "../support.ts";
import { ADDRESSED, keySet, KeySetServer, Signer, withSecret } from "./issuer.ts";
import { KEPT, TokenSite, updateSecret } from "./site.ts";

Deno.test("a key set from a server", async (t) => {
  const [first, second, stranger] = ["1", "2", "3"].map((kid) => new Signer("ES256", kid));
  await using server = new KeySetServer(() => new Response(keySet(first)));
  const keys = (url = server.url) => `jwks_url: "${url}", jwks_refresh: 1h, ${ADDRESSED}`;
  await using site = await TokenSite.start(keys());
  const { guarded } = site;
  await site.broker.line(/msg="keys for tokens"/);

  await t.step("an unknown kid fetches the keys, but not for every token", async () => {
    assert.equal(await site.connack(first.token()), 0);
    assert.equal(server.requests, 1);
    server.answer = () => new Response(keySet(first, second));
    const began = performance.now();
    assert.equal(await site.connack(second.token()), 0);
    for (let i = 0; i < 20; i++) {
      const before = server.requests;
      const code = await site.connack(stranger.token());
      assert.equal(code, server.requests > before ? 0x86 : 0x88);
    }
    assert.ok(server.requests <= 2 + (performance.now() - began) / 10_000, `${server.requests}`);
  });

  await t.step("a token whose key may not be fetched yet is told to try later", async () => {
    /** Only a token that has caused a request may be refused for good, so that one is sent again. */
    const soonAfterRequest = async (check: () => Promise<void>) => {
      const before = server.requests;
      await check().catch((error) => server.requests > before ? check() : Promise.reject(error));
    };
    const nameless = stranger.token({}, { kid: undefined });
    for (const token of [stranger.token(), nameless]) {
      await soonAfterRequest(async () => assert.equal(await site.connack(token, { level: 4 }), 3));
      await soonAfterRequest(() => site.amqpRefuses(token, 320));
      await soonAfterRequest(async () => assert.equal(await site.post(token, "a"), 503));
    }
    assert.equal(await site.connack(stranger.token({}, { kid: first.kid })), 0x86);
  });

  await t.step("a bad answer never replaces the keys", async () => {
    const shared = JSON.stringify({ keys: [{ kty: "oct", k: "c2VjcmV0" }] });
    const answers: [RegExp, () => Response][] = [
      [/is not JSON/, () => new Response("<html>Log in to the hotel's network")],
      [/no JSON Web Key Set/, () => new Response("null")],
      [/no public key/, () => new Response('{"keys":[]}')],
      [/no redirect/, () => Response.redirect(`${server.url}/other`)],
      [/no public key/, () => new Response(shared)],
      [/status 503/, () => new Response(keySet(stranger), { status: 503 })],
    ];
    for (const [logged, answer] of answers) {
      server.answer = answer;
      const before = server.requests;
      await guarded.reload({});
      await until("a request", () => server.requests > before);
      assert.equal(await site.connack(stranger.token()), 0x88, `${logged}`);
      assert.equal(await site.connack(first.token()), 0, `${logged}`);
      assert.equal(await site.connack(withSecret("secret")), 0x86);
    }
    await site.broker.line(/cannot fetch the keys for tokens.*is not JSON/);
    await site.amqpRefuses(stranger.token(), 320);
    using renewing = await site.amqp(first.token());
    await renewing.send(updateSecret(stranger.token()));
    await renewing.expectClose(320);
  });

  await t.step("stored keys admit devices after a kill while the server is down", async () => {
    using device = await site.mqtt(second.token(), "device", KEPT);
    await guarded.subscribe(device, "news");
    await device.disconnect();
    site.configure(undefined);
    await site.killAndStart();
    site.configure(keys());
    await site.killAndStart();
    using writer = await site.mqtt(first.token());
    await guarded.publish(writer, "news", "kept");
    using back = await site.mqtt(second.token(), "device", KEPT);
    await back.expectPublish("news", "kept");
    await site.broker.line(/cannot fetch the keys for tokens.*keys=2/);
  });

  await t.step("the stored keys of another address are not used", async () => {
    site.configure(keys(`${server.url}?realm=other`));
    await site.killAndStart();
    assert.equal(await site.connack(first.token()), 0x88);
    assert.equal(await site.connack(first.token(), { level: 4 }), 3);
  });

  await t.step(
    "a key that leaves the set ends its logins, and stays out after a kill",
    async () => {
      site.configure(keys().replace("1h", "1s"));
      await guarded.reload({});
      using removed = await site.mqtt(first.token());
      using kept = await site.mqtt(second.token());
      server.answer = () => new Response(keySet(second));
      await removed.expectClose(0x87);
      await guarded.publish(kept, "log/a", "x");
      await site.broker.line(/msg="keys for tokens".*keys=1/);
      server.answer = () => new Response("", { status: 500 });
      await site.killAndStart();
      assert.deepEqual(
        [await site.connack(first.token()), await site.connack(second.token())],
        [0x88, 0],
      );
    },
  );
});

Deno.test("keys in any base64 verify tokens, and a skipped key is named", async () => {
  const signers = ["RS256", "ES256", "EdDSA"].map((alg) => new Signer(alg, alg));
  const keys: object[] = signers.map(({ jwk }) => {
    for (const name of ["n", "x", "y"].filter((name) => name in jwk)) {
      jwk[name] = Buffer.from(`${jwk[name]}`, "base64url").toString("base64");
    }
    return jwk;
  });
  const set = JSON.stringify({ keys: [...keys, { kty: "RSA", kid: "old", n: "!", e: "AQAB" }] });
  await using server = new KeySetServer(() => new Response(set));
  await using site = await TokenSite.start(`jwks_url: "${server.url}", ${ADDRESSED}`);
  for (const signer of signers) assert.equal(await site.connack(signer.token()), 0, signer.alg);
  await site.broker.line(
    /skipped a key for tokens.*\/keys.* \(kid old\).*no base64 in its member n/,
  );
  const file = `${site.broker.directory}/keys.json`;
  Deno.writeTextFileSync(file, set);
  site.configure(`jwks_file: ${file}, ${ADDRESSED}`);
  await site.killAndStart();
  await site.broker.line(/skipped a key for tokens.*keys.json.* \(kid old\)/);
  const { code, stderr } = await runToEnd(["--check-config", site.broker.configurationPath]);
  assert.equal(code, 0);
  assert.match(
    stderr,
    /warning: key number 4 \(kid old\) of .*keys.json is skipped: it has no base64/,
  );
});

Deno.test("a full provider still stores a key set without a removed key", async () => {
  const [old, ...fresh] = Array.from({ length: 40 }, (_, i) => new Signer("ES256", `${i}`));
  await using server = new KeySetServer(() => new Response(keySet(old)));
  await using site = await TokenSite.start(
    `jwks_url: "${server.url}", ${ADDRESSED}`,
    {},
    { providerKeys: "max_bytes: 400KiB", limits: "max_message_size: 8KiB" },
  );
  await site.broker.line(/msg="keys for tokens"/);
  using writer = await site.mqtt(old.token());
  do await writer.publish({ topic: "log/a", payload: "x".repeat(3_000), qos: 1 }); while (
    (await writer.expect("puback")).reasonCode === 0
  );
  server.answer = () => new Response(keySet(...fresh));
  await site.guarded.reload({});
  await site.broker.line(/msg="keys for tokens".*keys=39/);
  server.answer = () => new Response("", { status: 500 });
  await site.killAndStart();
  assert.equal(await site.connack(old.token()), 0x88);
  assert.equal(await site.connack(fresh[0].token()), 0);
});

Deno.test("a key set is requested only from a verified server", async () => {
  await using site = await TokenSite.start(
    `secret: 0123456789abcdef0123456789abcdef, ${ADDRESSED}`,
  );
  const caFile = `${site.broker.directory}/ca.pem`;
  await checkHttpsCases(async ({ origin, trusted }) => {
    Deno.writeTextFileSync(caFile, trusted);
    site.configure(`jwks_url: "${origin}/keys", ca_file: ${caFile}, ${ADDRESSED}`);
    await site.guarded.reload({});
    return await site.broker.line(new RegExp(`cannot fetch the keys.* url="?${origin}/keys`));
  });
});

Deno.test("tokens that wait for a hanging server leave room for those of known keys", async () => {
  const [known, stranger] = ["1", "2"].map((kid) => new Signer("ES256", kid));
  // A real request would time out on a slow machine before all tokens have arrived.
  const request = Promise.withResolvers<void>();
  const { load: loadKeys, refresh, lookAgain } = KeyServer.prototype;
  using stack = new DisposableStack();
  stack.defer(() => Object.assign(KeyServer.prototype, { load: loadKeys, refresh, lookAgain }));
  KeyServer.prototype.refresh = KeyServer.prototype.lookAgain = () => request.promise;
  KeyServer.prototype.load = function () {
    this.keys = readKeySet(utf8(keySet(known))) as TokenKey[];
    return Promise.resolve();
  };
  const jwt = `auth: {jwt: {jwks_url: "http://127.0.0.1:1/keys", ${ADDRESSED}}}`;
  const source = await openJwt({
    configuration: accepted(load(broker(jwt))),
    context: { clock: systemClock },
    providers: new Map(),
  } as never);
  stack.defer(() => source.close!());
  const check = (token: string) =>
    source.check({ user: "", password: utf8(token), gone: () => false } as never);
  const [good, unknown] = [known, stranger].map((it) => it.token({ more: "x".repeat(45_000) }));
  const waiting = [];
  for (let n = 0; n < 300; n++) {
    waiting.push(check(unknown));
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.equal((await check(good)).answer, "admit");
  request.resolve();
  const answers = await Promise.all(waiting);
  assert.equal(answers[0].answer, "refuse");
  assert.match(Object(answers.at(-1)).cause, /too many tokens wait for jwks_url/);
  assert.equal((await check(unknown)).answer, "refuse");
});
