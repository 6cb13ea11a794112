/** What the page says about sources of logins that fail, in Chromium. */
import assert from "node:assert/strict";
import { status, TestBackEnd } from "../auth/http/back_end.ts";
import { Guarded, SECRET } from "../support/guarded.ts";
import { freePort } from "../support/ports.ts";
import { Browser } from "./browser.ts";

Deno.test("a failing back end or key server leads to the refused logins, not to storage", async () => {
  await using server = new TestBackEnd(() => status(503));
  const port = freePort();
  await using guarded = await Guarded.start(
    {},
    {
      provider: "sqlite",
      broker: `auth:
  http: {dialect: go-auth, url: "${server.origin}/user"}
  jwt: {jwks_url: "${server.origin}/keys", issuer: "*", audience: "*"}
operations: {password_file: admins, listen: {tcp: {address: "127.0.0.1:${port}"}}}`,
    },
  );
  await guarded.broker.line(/the broker is running/);
  await guarded.refused(0x88, "ann");
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${port}/`, user: "operator", password: SECRET });
  await browser.until("li a", "The login back end at");
  await browser.until("li a", "The keys for tokens");
  const leading = (await browser.texts("li a[href^='#refused']")).join("\n");
  assert.match(leading, /The login back end at/);
  assert.match(leading, /The keys for tokens/);
});
