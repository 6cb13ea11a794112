/** Holds the OpenAPI files to the routers and to the answers of a running broker. */
import assert from "node:assert/strict";
import type { Amqp } from "../../src/amqp/amqp.ts";
import { managementRoutes } from "../../src/amqp/management/routes.ts";
import { ACTIONS, DELETING_ACTIONS, EXPLICIT_SCOPES } from "../../src/auth/scopes.ts";
import { LOGIN_PARAMETERS } from "../../src/http/paths.ts";
import { APPLICATION_ROUTES } from "../../src/http/routes.ts";
import { cheapHash } from "../auth/cheap_hash.ts";
import { BrokerProcess } from "../support/broker_process.ts";
import { configuration, EVERYTHING, SECRET, write } from "../support/guarded.ts";
import { basic } from "../support/http.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { Described } from "./described.ts";

const ACL = `roles: {all: [${EVERYTHING}]}
users: {ann: [all], slow: {roles: [all], limits: {publish_bytes: 1}}}`;

Deno.test("the OpenAPI files", async (test) => {
  const [http, operations, amqp] = [freePort(), freePort(), freePort()];
  const files = { users: ["ann", "slow", "nobody"], acl: ACL };
  await using broker = await BrokerProcess.start((place) => {
    write(place, files);
    const operators = `${place.directory}/operators`;
    const scopes = ["/metrics", "/v1", "/api", ACTIONS, ...EXPLICIT_SCOPES, ...DELETING_ACTIONS];
    const hash = cheapHash(SECRET);
    Deno.writeTextFileSync(
      operators,
      `scoped:${hash}:${scopes}\nplain:${hash}\nowner:${hash}:all\n`,
    );
    const listen = (port: number) => `listen: {tcp: {address: "127.0.0.1:${port}"}}`;
    return configuration(place, files, {
      provider: "sqlite",
      ingest: 'routes: ["log/#:readings"]',
      broker: `http: {${listen(http)}}\namqp: {${listen(amqp)}}\nauth: {users: {}}\n` +
        `operations: {${listen(operations)}, password_file: ${operators}, actions: true, ` +
        "edits_file: edits.yaml}",
    });
  });
  await broker.line(/the broker is running/);
  const send = (port: number, user: string, method: string, target: string, body?: unknown) =>
    fetch(`http://127.0.0.1:${port}${target}`, {
      method,
      headers: { ...basic(user, SECRET), "Content-Type": "application/json" },
      body: body === undefined ? undefined : JSON.stringify(body),
    });
  const forApplications = await Described.read("src/http/openapi.json");
  const forOperators = await Described.read("rfcs/manual/operations.openapi.yaml");

  await test.step("the file for applications has the router's routes and parameters", async () => {
    const routes = APPLICATION_ROUTES.map(({ method, path }) => `${method} ${path}`);
    assert.deepEqual(forApplications.operations, [...routes, "GET /openapi.json"].sort());
    for (const [i, { query }] of APPLICATION_ROUTES.entries()) {
      const described = forApplications.parameters(routes[i], "query");
      assert.deepEqual(described.sort(), [...query, ...LOGIN_PARAMETERS].sort(), routes[i]);
    }
    const served = await (await fetch(`http://127.0.0.1:${http}/openapi.json`)).json();
    assert.deepEqual(Object.keys(served.paths), Object.keys(forApplications.file.paths));
  });

  await test.step("the answers to applications fit their file", async () => {
    const message = {
      topic: "log/a",
      payload: '{"t":1}',
      properties: { user_properties: { a: "b" } },
    };
    const [nobody, denied] = [{ ...message, topic: "none" }, { ...message, topic: "$SYS/a" }];
    const all = "content_type=a&response_topic=b&correlation_data=c&message_expiry_interval=99" +
      "&payload_format_indicator=1&user_property=d:e";
    for (
      const [status, user, method, target, body] of [
        [200, "ann", "POST", `/v1/topics/log/a?${all}`, { t: 1 }],
        [202, "ann", "POST", "/v1/topics/none", 1],
        [400, "ann", "POST", "/v1/topics/+", 1],
        [401, "stranger", "POST", "/v1/topics/a", 1],
        [403, "nobody", "POST", "/v1/topics/a", 1],
        [413, "ann", "POST", `/v1/topics/a?${"user_property=a:b&".repeat(33)}`, 1],
        [202, "slow", "POST", "/v1/topics/a", "x".repeat(9_999)],
        [429, "slow", "POST", "/v1/topics/a", 1],
        [200, "ann", "GET", "/v1/topics/log/a"],
        [404, "ann", "GET", "/v1/topics/none"],
        [200, "ann", "GET", "/v1/channels/log/records"],
        [400, "ann", "GET", "/v1/channels/log/records?from=when"],
        [403, "nobody", "GET", "/v1/channels/log/records"],
        [404, "ann", "GET", "/v1/channels/none/records"],
        [409, "ann", "GET", "/v1/channels/log/records?from=999"],
        [200, "ann", "POST", "/api/v5/publish", message],
        [202, "ann", "POST", "/api/v5/publish", nobody],
        [400, "ann", "POST", "/api/v5/publish", {}],
        [400, "ann", "POST", "/api/v5/publish", { ...message, topic: "#" }],
        [403, "ann", "POST", "/api/v5/publish", denied],
        [429, "slow", "POST", "/api/v5/publish", message],
        [200, "ann", "POST", "/api/v5/publish/bulk", [message]],
        [202, "ann", "POST", "/api/v5/publish/bulk", [message, nobody]],
        [400, "ann", "POST", "/api/v5/publish/bulk", []],
        [403, "ann", "POST", "/api/v5/publish/bulk", [message, denied]],
        [200, "ann", "GET", "/openapi.json"],
      ] as [number, string, string, string, unknown?][]
    ) {
      const answer = await send(http, user, method, target, body);
      const text = await forApplications.check(forApplications.reachedBy(method, target), answer);
      assert.equal(answer.status, status, `${method} ${target}: ${text}`);
    }
    const value = await (await send(http, "ann", "GET", "/v1/topics/log/a?format=json")).json();
    forApplications.fits(forApplications.file.components.schemas.Record, value, "a value");
    assert.deepEqual([...forApplications.succeeded].sort(), forApplications.operations);
  });

  await test.step("the file for operators has the router's routes", async () => {
    // The answer to an unknown path lists the paths, and that to an unknown method the methods.
    const listed = await (await send(operations, "plain", "GET", "/none")).text();
    const routed = managementRoutes({ hosts: {} } as Amqp, "", () => false)
      .map(({ method, path }) => `${method} /api/${path}`);
    for (const path of listed.trim().split("\n").slice(1).filter((p) => p !== "/api/<name>")) {
      const answer = await send(operations, "plain", "PATCH", path.replace("<name>", "x"));
      await answer.body?.cancel();
      const methods = answer.headers.get("allow")!.split(", ").filter((each) => each !== "HEAD");
      routed.push(...methods.map((method) => `${method} ${path}`));
    }
    // One entry of the router serves a table and the paths below it.
    const entry = (name: string) => name.replace(/\{table\}.*|\{\w+\}|<name>/g, "{}");
    const described = new Set(forOperators.operations.map(entry));
    assert.deepEqual([...described].sort(), routed.map(entry).sort());
    for (const name of forOperators.operations) {
      const inPath = [...name.matchAll(/\{(\w+)\}/g)].map(([, parameter]) => parameter);
      assert.deepEqual(forOperators.parameters(name, "path"), inPath, name);
    }
  });

  await test.step("the answers to operators fit their file", async () => {
    using client = await WireClient.connected(broker.port, {
      clientId: "x",
      userName: "ann",
      password: SECRET,
    });
    await client.subscribe({ subscriptions: [{ filter: "$share/g/log/none", qos: 1 }] });
    await client.expectSuback(1, [1]);
    const values: Record<string, string> = {
      vhost: "%2F",
      table: "readings",
      topic: "log/a",
      channel: "log",
      group: "g/log/none",
      reader: "group:g/log/none",
      to: "0",
      id: "1",
    };
    const statusFor = async (user: string, method: string, target: string, body?: unknown) => {
      const answer = await send(operations, user, method, target, body);
      await answer.body?.cancel();
      return answer.status;
    };
    const order = ["PUT", "POST", "GET", "DELETE"];
    const rank = (name: string) =>
      name.endsWith("/users/add")
        ? -1
        : /remove|disconnect|forget|purge|contents/.test(name)
        ? 2.5
        : order.indexOf(name.split(" ")[0]);
    for (const name of forOperators.operations.sort((a, b) => rank(a) - rank(b))) {
      const [method, template] = name.split(" ");
      const valueOf = (key: string) =>
        values[key] ?? (template.startsWith("/v1/operations/queues") ? "jobs" : "x");
      const { parameters = [], requestBody } = forOperators.operation(name);
      const query = (parameters as { name: string; in: string; required?: true }[])
        .filter((each) => each.in === "query" && each.required)
        .map(({ name }) => `${name}=${valueOf(name)}`).join("&");
      const keys: string[] | undefined = requestBody &&
        (requestBody.content["application/json"].schema.required ?? []);
      const body = keys && Object.fromEntries(keys.map((key) => [key, valueOf(key)]));
      const target = `${template.replace(/\{(\w+)\}/g, (_, key) => valueOf(key))}?${query}`;
      const user = /^\/api\/|\/devices\/history$/.test(template) ? "owner" : "scoped";
      // An operator without scopes reads what one with `all` reads, and changes nothing.
      const changing = template.endsWith("/get") ? { ackmode: "ack_requeue_false" } : body;
      const plain = await statusFor("plain", method, target, changing);
      assert.equal(plain, method === "GET" ? await statusFor("owner", method, target) : 403, name);
      await forOperators.check(name, await send(operations, user, method, target, body));
    }
    const unread = forOperators.operations.filter((name) =>
      /^GET \/(?!api)/.test(name) && !forOperators.succeeded.has(name)
    );
    assert.deepEqual(unread, []);
    assert.ok(forOperators.succeeded.size > 90, `${forOperators.succeeded.size} succeeded`);
  });
});
