/** What the page says about missing or failing logins, in Chromium. */
import assert from "node:assert/strict";
import { status, TestBackEnd } from "../auth/http/back_end.ts";
import { FirstHour } from "../support/first_hour.ts";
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

Deno.test("a closed page says how to add an operator, and opens with the link", async () => {
  await using hour = new FirstHour();
  await hour.type("./saguin --passwd add users.passwd device secret");
  hour.write("saguin.yaml", "broker: {start_link: true, mqtt: {password_file: users.passwd}}");
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  await browser.open({ url: `http://127.0.0.1:${hour.page}/` });
  await browser.until("#closed-page", "saguin --passwd add operators.passwd admin");
  await browser.until("#updated", "closed");
  await browser.open({ url: /http\S+#token=\S+/.exec(hour.output)![0] });
  await browser.until("#updated", "live");
});

Deno.test("an operator without scopes is told which scope a button needs, and the steps open it", async () => {
  await using hour = new FirstHour();
  const { device } = await hour.init();
  await hour.type("./saguin --passwd add operators.passwd ada secret");
  await hour.start("-c saguin.yaml");
  await hour.publish(device, "hall/lux", "215", true);
  await using browser = Browser.start();
  const open = () =>
    browser.open({ url: `http://127.0.0.1:${hour.page}/#saved`, user: "ada", password: "secret" });
  await open();
  await browser.until("#about", "read-only");
  await browser.until("#closed", "needs the scope all or everything");
  const [command] = await browser.texts("#closed pre");
  assert.match(command, / ada all$/);
  await hour.type(`./${command}`);
  await hour.reload();
  await open();
  await browser.until("#about", "ada$");
});

Deno.test("an operator of the clients' password file is not told to write a scope into it", async () => {
  await using hour = new FirstHour();
  await hour.type("./saguin --passwd add users.passwd ada secret");
  const login = "password_file: users.passwd";
  const page = `${login}, actions: true, edits_file: edits.yaml`;
  hour.write("saguin.yaml", `broker: {mqtt: {${login}}, operations: {${page}}}`);
  await hour.start("-c saguin.yaml");
  await using browser = Browser.start();
  const url = `http://127.0.0.1:${hour.page}/#saved`;
  await browser.open({ url, user: "ada", password: "secret" });
  await browser.until("#closed", "cannot have scopes");
  assert.doesNotMatch(await browser.text("#closed"), /users\.passwd/);
});
