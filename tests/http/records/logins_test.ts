/** Event streams of callers whom a token or a back end has admitted. */
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { published } from "../../support/clients.ts";
import { acl } from "../../support/guarded.ts";
import { until } from "../../support/wait.ts";
import { Gateway } from "../gateway.ts";
import { offsets, Records } from "./reading.ts";

const KEY = "0123456789abcdef0123456789abcdef";

function token(claims: object): string {
  const part = (value: object) =>
    new TextEncoder().encode(JSON.stringify(value))
      .toBase64({ alphabet: "base64url", omitPadding: true });
  const text = `${part({ alg: "HS256" })}.${part({ iss: "plant", aud: "saguin", ...claims })}`;
  return `${text}.${createHmac("sha256", KEY).update(text).digest("base64url")}`;
}

Deno.test("streams follow the rights of tokens and of a back end", async (test) => {
  let down = false;
  await using backEnd = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    async (request) => {
      const { topic } = await request.json();
      return new Response(null, { status: down ? 503 : topic === "log/secret" ? 403 : 200 });
    },
  );
  const url = `http://127.0.0.1:${backEnd.addr.port}`;
  await using gateway = await Gateway.start({
    users: ["plant"],
    acl: acl({
      plant: ["{channel: log, allow: [write]}"],
      viewer: ["{channel: log, filter: log/open, allow: [read]}"],
    }),
  }, {
    broker: `auth:
  jwt: {secret: ${KEY}, algorithms: [HS256], issuer: plant, audience: saguin, roles_claim: roles, leeway: 1s}
  http: {dialect: go-auth, url: "${url}/user", acl_url: "${url}/acl"}`,
  });
  using writer = await gateway.guarded.client("plant");
  for (const topic of ["log/secret", "log/open"]) await published(writer, topic, "x");

  await test.step("a token's roles decide, and its expiry ends an idle stream", async () => {
    const bearer = (seconds: number) => {
      const claims = { sub: "ada", roles: ["viewer"], exp: Math.ceil(Date.now() / 1000) + seconds };
      return new Records(gateway, "log", { authorization: `Bearer ${token(claims)}` });
    };
    assert.equal((await bearer(3_600).page()).status, 403);
    assert.deepEqual(offsets(await bearer(3_600).all("filter=log/open")), [2]);
    // On a slow machine the token may expire before its request arrives, so each try has longer.
    let seconds = 0;
    await using events = await until(
      "a stream",
      () => bearer(seconds++).stream("filter=log/open").catch(() => false as const),
    );
    const { event, status } = await events.last();
    assert.deepEqual([event, status], ["error", 401]);
  });

  await test.step("a back end decides each topic, and no record is skipped while it is down", async () => {
    const log = new Records(gateway, "log", "grace");
    assert.deepEqual(offsets(await log.all()), [2]);
    await using events = await log.stream();
    assert.deepEqual(offsets(await events.through(2)), [2]);
    down = true;
    await published(writer, "log/new", "x");
    const { event, status } = await events.last();
    assert.deepEqual([event, status], ["error", 503]);
    assert.equal((await log.page(`from=${events.lastId}`)).status, 503);
    // An EventSource would never come back after a 503, which is what a page gets.
    const newcomer = new Records(gateway, "log", "heidi");
    assert.equal((await newcomer.page()).status, 503);
    await using postponed = await newcomer.stream();
    assert.equal((await postponed.last()).error, "unavailable");
    down = false;
    const page = await until("the back end to be asked again", async () => {
      const page = await log.page(`from=${events.lastId}`);
      return page.status === 200 && page;
    });
    assert.deepEqual(offsets(page.records), [3]);
  });
});
