/** Which tokens a running broker admits, and for how long. */
import assert from "node:assert/strict";
import { temporaryPlace } from "../../support/broker_process.ts";
import { SECRET } from "../../support/guarded.ts";
import { Metrics } from "../../support/metrics.ts";
import { until } from "../../support/wait.ts";
import { TOKEN_CATALOGUE } from "../../operations/catalogue.ts";
import { ADDRESSED, inSeconds, Signer, unsigned, withSecret } from "./issuer.ts";
import { KEPT, TokenSite, updateSecret } from "./site.ts";

Deno.test("tokens that a PEM file verifies", async (t) => {
  const [rsa, other] = [new Signer("RS256"), new Signer("RS256")];
  const curves = ["ES256", "ES384", "ES512", "EdDSA"].map((alg) => new Signer(alg));
  const { directory } = temporaryPlace();
  using _ = { [Symbol.dispose]: () => Deno.removeSync(directory, { recursive: true }) };
  const file = `${directory}/issuer.pem`;
  Deno.writeTextFileSync(file, [rsa, ...curves].map(({ pem }) => pem).join(""));
  const algorithms = "algorithms: [RS256, PS256, ES256, ES384, ES512, EdDSA]";
  const keys = `public_key_file: ${file}, ${algorithms}, ${ADDRESSED}`;
  await using site = await TokenSite.start(keys, { users: ["alice"] });
  const { guarded } = site;

  await t.step("a good token is admitted by every protocol and kind of key", async () => {
    for (const signer of curves) assert.equal(await site.connack(signer.token()), 0, signer.alg);
    assert.equal(await site.connack(rsa.token({}, { alg: "PS256" })), 0);
    const token = rsa.token({ aud: ["other", "gateway"], exp: 1e300 });
    for (const level of [4, 5] as const) assert.equal(await site.connack(token, { level }), 0);
    assert.equal(await site.connack(token, { userName: undefined }), 0);
    (await site.amqp(token)).cut();
    assert.equal(await site.post(token, "log/a"), 200);
  });

  await t.step(
    "expired, unsigned and foreign tokens are refused by every protocol",
    async () => {
      const [head, , signature] = rsa.token().split(".");
      const bad = {
        "expired": rsa.token({ exp: inSeconds(-1) }),
        "without exp": rsa.token({ exp: undefined }),
        "exp as text": rsa.token({ exp: "9999999999" }),
        "not valid yet": rsa.token({ nbf: inSeconds(3_000) }),
        "unsigned": `${unsigned({ alg: "none" })}.`,
        "without its signature": `${unsigned({ alg: "RS256" })}.`,
        "an algorithm that is not listed": rsa.token({}, { alg: "RS512" }),
        "the public key as a secret": withSecret(rsa.pem),
        "the whole file as a secret": withSecret(Deno.readFileSync(file)),
        "another key": other.token(),
        "a key of its own": other.token({}, { jwk: other.jwk }),
        "changed claims": `${head}.${rsa.token({ sub: "admin" }).split(".")[1]}.${signature}`,
        "an unknown critical header": rsa.token({}, { crit: ["x"], x: 1 }),
        "another audience": rsa.token({ aud: "shop" }),
        "no audience": rsa.token({ aud: undefined }),
        "another issuer": rsa.token({ iss: "https://other.example" }),
        "no user": rsa.token({ sub: undefined }),
        "a control character in the name": rsa.token({ sub: 'a\x1f{"source":"jwt"}' }),
        "rules that cannot be read": rsa.token({ acl: [{ permission: "never", topic: "a" }] }),
        "no token": "guest",
      };
      for (const [what, token] of Object.entries(bad)) {
        assert.equal(await site.connack(token), 0x86, what);
        assert.equal(await site.connack(token, { level: 4 }), 4, what);
        await site.amqpRefuses(token);
      }
      assert.equal(await site.post(bad.expired, "log/a"), 401);
      await site.broker.line(/refused an AMQP login.*the token has expired/);
      await site.broker.line(/another audience: its aud is shop/);
      await site.broker.line(/another audience: it has no aud/);
      await site.broker.line(/another issuer: its iss is https:..other.example/);
      assert.ok(!site.broker.lines.some((line) => line.includes(signature)));
    },
  );

  await t.step("a misplaced token is explained, and never shown", async () => {
    const token = rsa.token();
    await guarded.refused(0x86, token, { password: undefined, clientId: "try" });
    await site.amqpRefuses("", 403, token);
    assert.equal(await site.post("", "log/a", token), 401);
    assert.equal(await site.connack(`Bearer ${token}`), 0x86);
    for (const what of ["a connection", "an AMQP login", "an HTTP request"]) {
      await site.broker.line(new RegExp(`refused ${what}.*belongs in the password`));
    }
    await site.broker.line(/refused a connection.*without Bearer/);
    const listed = await site.operations("/v1/operations/refused");
    assert.match(listed, /\(a token\)/);
    for (const shown of [listed, ...site.broker.lines]) {
      assert.ok(!shown.includes(token.slice(0, 30)), shown);
    }
  });

  await t.step(
    "the password file decides about its names, and nobody is anonymous",
    async () => {
      (await guarded.client("alice")).close();
      assert.equal(await site.connack(rsa.token(), { userName: "alice" }), 0x86);
      assert.equal(await site.connack(rsa.token({ sub: "alice" })), 0x86);
      await guarded.refused(0x86, undefined);
      await guarded.refused(0x86, "bob", { password: SECRET });
    },
  );

  await t.step("expiry ends connections, and a fresh token resumes or renews", async () => {
    // Each attempt gets more time, so that a slow machine still logs in before the token expires.
    const logIn = async (seconds: number) => {
      const token = rsa.token({ exp: inSeconds(seconds) });
      const mqtt = await site.mqtt(token, "pump-1", {
        ...KEPT,
        will: { topic: "state/pump-1", payload: "gone", qos: 1 },
      });
      await guarded.subscribe(mqtt, "news");
      const renewed = await site.amqp(token);
      await renewed.call(updateSecret(rsa.token()), "update-secret-ok");
      return { mqtt, renewed, expiring: await site.amqp(token) };
    };
    const { mqtt, renewed, expiring } = await logIn(1.5).catch(() => logIn(6)).catch(() =>
      logIn(15)
    );
    await mqtt.expectClose(0x87);
    await expiring.expectClose(320);
    await renewed.declare("still-here");

    using alice = await guarded.client("alice");
    await guarded.subscribe(alice, "state/pump-1");
    await alice.expectPublish("state/pump-1", "gone");
    await guarded.publish(alice, "news", "while away");
    using back = await site.mqtt(rsa.token(), "pump-1", KEPT);
    await back.expectPublish("news", "while away");

    await renewed.send(updateSecret(rsa.token({ sub: "valve" })));
    await renewed.expectClose(530);
    using forged = await site.amqp(rsa.token());
    await forged.send(updateSecret(other.token()));
    await forged.expectClose(530);
    renewed.cut();
    expiring.cut();
  });

  await t.step("the metrics count tokens and keys", async () => {
    const text = await site.operations("/metrics");
    for (const [name, type] of TOKEN_CATALOGUE) assert.ok(text.includes(`# TYPE ${name} ${type}`));
    const metrics = Metrics.parse(text);
    assert.equal(metrics.get("saguin_token_keys"), 5);
    assert.ok(metrics.get("saguin_token_logins_total", { answer: "refuse" })! > 50);
  });

  await t.step(
    "a reload that removes a key ends its logins; a broken file changes nothing",
    async () => {
      using removed = await site.mqtt(rsa.token());
      using removedAmqp = await site.amqp(rsa.token());
      using kept = await site.mqtt(curves[0].token());
      Deno.writeTextFileSync(file, "");
      await guarded.reload({}, /nothing was reloaded.*issuer.pem holds no public key/);
      assert.equal(await site.connack(rsa.token()), 0);
      Deno.writeTextFileSync(file, curves[0].pem + other.pem);
      await guarded.reload({});
      await removed.expectClose(0x87);
      await removedAmqp.expectClose(320);
      await guarded.publish(kept, "log/a", "x");
      assert.deepEqual(
        [await site.connack(rsa.token()), await site.connack(other.token())],
        [0x86, 0],
      );
    },
  );

  await t.step("without a list of algorithms, the type of the key fixes them", async () => {
    Deno.writeTextFileSync(file, rsa.pem);
    site.configure(`public_key_file: ${file}, ${ADDRESSED}`);
    await guarded.reload({});
    assert.equal(await site.connack(rsa.token({}, { alg: "RS512" })), 0);
    assert.equal(await site.connack(withSecret(rsa.pem)), 0x86);
    await site.amqpRefuses(withSecret(rsa.pem));
  });

  await t.step("a secret can replace the keys, and is never shown", async () => {
    const secret = "0123456789abcdef-shared-0123456789abcdef";
    site.configure(`secret: ${secret}, match_user: true, client_id_claim: device, ${ADDRESSED}`);
    await guarded.reload({});
    const token = withSecret(secret, { device: "p1" }, { alg: "HS512" });
    assert.equal(await site.connack(token, { userName: "pump", clientId: "p1" }), 0);
    assert.equal(await site.connack(token, { userName: "valve", clientId: "p1" }), 0x86);
    assert.equal(await site.connack(token, { userName: "pump", clientId: "p2" }), 0x86);
    assert.ok(!(await site.operations("/v1/operations/config")).includes(secret));
    assert.ok(!site.broker.lines.join().includes(secret));
  });

  await t.step(
    "a token that expires while the broker is down keeps its session and Will",
    async () => {
      site.configure(`public_key_file: ${file}, ${ADDRESSED}`);
      await guarded.reload({});
      const logIn = async (seconds: number) => {
        const exp = inSeconds(seconds);
        const will = { topic: "state/pump-2", payload: "gone", qos: 1 };
        const mqtt = await site.mqtt(rsa.token({ exp }), "pump-2", { ...KEPT, will });
        await guarded.subscribe(mqtt, "alarm");
        return { exp, mqtt };
      };
      const { exp, mqtt } = await logIn(1).catch(() => logIn(6)).catch(() => logIn(15));
      await site.killAndStart(() => until("the token to expire", () => inSeconds(0) > exp));
      mqtt.close();
      using alice = await guarded.client("alice");
      await guarded.subscribe(alice, "state/pump-2");
      await alice.puback((await alice.expectPublish("state/pump-2", "gone")).packetId!);
      await guarded.publish(alice, "alarm", "while away");
      assert.equal(await site.connack(rsa.token({ sub: "valve" }), { clientId: "pump-2" }), 0x85);
      using back = await site.mqtt(rsa.token(), "pump-2", KEPT);
      await back.expectPublish("alarm", "while away");
    },
  );

  await t.step(
    "removing the block takes a restart, and a password login ignores update-secret",
    async () => {
      site.configure(undefined);
      await guarded.reload({});
      assert.equal(await site.connack(rsa.token()), 0);
      await site.killAndStart();
      assert.equal(await site.connack(rsa.token()), 0x86);
      using plain = await site.amqp(SECRET, "alice");
      await plain.call(updateSecret("anything"), "update-secret-ok");
      await plain.declare("still-open");
    },
  );
});
