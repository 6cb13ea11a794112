/** Pages of other origins use the HTTP listener for applications in a real browser. */
import assert from "node:assert/strict";
import { Gateway } from "../http/gateway.ts";
import { SECRET } from "../support/guarded.ts";
import { basic } from "../support/http.ts";
import { until } from "../support/wait.ts";
import { Browser } from "./browser.ts";

function site() {
  const page = () => new Response("<!doctype html>", { headers: { "Content-Type": "text/html" } });
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, page);
  return Object.assign(server, { url: `http://127.0.0.1:${server.addr.port}` });
}

Deno.test("a browser and the HTTP listener", async (test) => {
  await using listed = site();
  await using unlisted = site();
  await using gateway = await Gateway.start(
    { users: ["ann"] },
    { provider: "sqlite", http: `allowed_origins: ["${listed.url}"],` },
  );
  await using browser = Browser.start();
  const base = `http://127.0.0.1:${gateway.port}/v1`;
  const headers = JSON.stringify({ ...basic("ann", SECRET), "Content-Type": "application/json" });
  const post = (body: string) =>
    browser.evaluate(`fetch("${base}/topics/log/a", {method: "POST", headers: ${headers},
      body: "${body}"}).then(({status}) => status, () => "refused")`);

  await test.step("a page that is not listed publishes nothing, even without a preflight", async () => {
    await browser.open({ url: unlisted.url, user: "ann", password: SECRET });
    assert.equal(await post("0"), "refused");
    await browser.evaluate(`fetch("${base}/topics/log/a",
      {method: "POST", mode: "no-cors", credentials: "include", body: "0"}).then(() => 0, () => 0)`);
    assert.equal((await gateway.get("/v1/topics/log/a", "ann")).status, 404);
  });

  await test.step("a listed page publishes, and reads a value with its offset", async () => {
    await browser.open({ url: listed.url });
    assert.equal(await post("1"), 200);
    const read = `fetch("${base}/topics/log/a", {headers: ${headers}})
      .then(async (answer) => [await answer.json(), answer.headers.get("Saguin-Offset")])`;
    assert.deepEqual(await browser.evaluate(read), [1, "1"]);
  });

  const url = `${base}/channels/log/records`;

  await test.step("a listed page reads events with fetch", async () => {
    const read = `fetch("${url}?to=-1", {
      headers: {...${headers}, "Accept": "text/event-stream", "Last-Event-ID": "0"},
    }).then((answer) => answer.text())`;
    assert.match(await browser.evaluate(read), /"payload":"1"\}\n\nevent: end/);
  });

  await test.step("H2.9 an EventSource uses a remembered login, and resumes after a kill", async () => {
    assert.equal(await browser.open({ url: url.replace("//", `//ann:${SECRET}@`) }), 200);
    await browser.go(listed.url);
    await browser.evaluate(`globalThis.got = [];
      globalThis.source = new EventSource("${url}", {withCredentials: true});
      source.onmessage = ({data}) => got.push(JSON.parse(data).payload); 0`);
    const got = (count: number) =>
      until(`${count} events`, async () => {
        const [got, state] = await browser.evaluate<[string[], number]>("[got, source.readyState]");
        assert.notEqual(state, EventSource.CLOSED, JSON.stringify(await browser.heard()));
        return got.length >= count && got;
      });
    await got(1);
    const { broker } = gateway.guarded;
    await broker.kill();
    await broker.startAgain();
    assert.equal(await post("2"), 200);
    assert.deepEqual(await got(2), ["1", "2"]);
  });
});
