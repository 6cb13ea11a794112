/** What the logins that the broker itself sets up can do on the operations listener. */
import assert from "node:assert/strict";
import { FirstHour } from "../support/first_hour.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";

const OPERATIONS = "/v1/operations";

Deno.test("the operator of --init sees topics, acts, deletes, and manages users as the manual says", async () => {
  await using hour = new FirstHour();
  const { device, operator } = await hour.init();
  hour.edit((text) => text.replace("# auth:", "auth:"));
  await hour.start("-c saguin.yaml");
  await hour.publish(device, "hall/temperature", "21.5", true);
  const last = `${OPERATIONS}/messages/last?topic=hall/temperature`;
  assert.match(await hour.ask(operator, `${OPERATIONS}/topics`), /^200 .*"hall"/);
  assert.match(await hour.ask(operator, last), /^200 .*21\.5/);
  const post = (path: string, body: object) => hour.ask(operator, path, "POST", body);
  assert.match(await post("/v1/actions/publish", { topic: "a", payload: "b" }), /^200/);
  assert.match(await hour.ask(operator, `${OPERATIONS}/data?topic=hall/%23`, "DELETE"), /^200/);
  assert.doesNotMatch(await hour.ask(operator, last), /21\.5/);
  assert.match(await post("/v1/users/add", { name: "new", password: "horse" }), /^201/);
  await hour.publish({ userName: "new", password: "horse" }, "a", "b");

  await hour.type("./saguin --passwd scope operators.passwd admin all");
  await hour.reload();
  for (const path of [last, "/v1/users"]) assert.match(await hour.ask(operator, path), /^403/);
});

const ANNA = { userName: "anna", password: "secret" };
const LOGIN = { SAGUIN_USER: "anna", SAGUIN_PASSWORD: "secret" };
const WRITTEN = ["open/a", "open/hidden", "closed/hidden", "log/a", "log/hidden", "jobs/hidden"];

/** Starts a broker whose `SAGUIN_USER` writes the topics above, and may not read the hidden ones. */
async function limited(hour: FirstHour, operations: string) {
  hour.write(
    "acl.yaml",
    `roles:
  own:
    - {topic: "#", allow: [write]}
    - {topic: open/#, allow: [read]}
    - {topic: open/hidden, deny: [read]}
    - {channel: log, allow: [write]}
    - {channel: log, filter: log/a, allow: [read]}
    - {channel: jobs, allow: [write]}
users: {anna: [own]}
`,
  );
  hour.write(
    "saguin.yaml",
    `broker: {mqtt: {acl_file: acl.yaml}, operations: {${operations}}}
channels: {log: {type: append}, jobs: {type: queue}}
ingest: {routes: ["#:everything"]}
`,
  );
  await hour.start("-c saguin.yaml", LOGIN);
  for (const topic of WRITTEN) await hour.publish(ANNA, topic, JSON.stringify({ of: topic, v: 1 }));
}

Deno.test("SAGUIN_USER sees the topics that it may read over MQTT, and gains no action", async () => {
  await using hour = new FirstHour();
  await limited(hour, "");
  const ask = (path: string) => hour.ask(ANNA, `${OPERATIONS}/${path}`);
  assert.match(await ask("me"), /"actions":\[\],"payloads":true,"messages":true/);
  assert.match(await ask("topics?filter=%23"), /^200 .*"log\/a".*"open\/a".*"total":2,/);
  for (const path of ["topics", "topics?below=open", "topics?filter=hidden"]) {
    assert.doesNotMatch(await ask(path), /hidden"|closed|jobs/);
  }
  for (const route of ["last", "records", "series", "csv", "suggestion"]) {
    assert.match(await ask(`messages/${route}?topic=log/a`), /^200 (?![^]*hidden)/);
    for (const topic of WRITTEN.filter((each) => each.endsWith("hidden"))) {
      assert.match(await ask(`messages/${route}?topic=${topic}`), /^403/);
    }
  }
  assert.match(await ask("messages/channel?channel=log"), /^200 (?![^]*hidden).*"log\/a"/);
  assert.match(await ask("messages/channel?channel=log&offset=2"), /^404/);
  assert.match(await ask("messages/channel?channel=jobs"), /^200 .*"rows":\[\]/);
  assert.doesNotMatch(await ask("queues/jobs?list=jobs"), /payload/);
  assert.match(await hour.ask(ANNA, `${OPERATIONS}/data?topic=%23`, "DELETE"), /^403/);
  assert.match(await hour.ask(ANNA, "/v1/actions/disconnect", "POST", { client_id: "a" }), /^403/);
  assert.match(await ask("ingest/everything"), /^200 .*closed/, "as in the releases");
});

Deno.test("SAGUIN_USER sees no topic with actions: false, or if MQTT has other users", async () => {
  await using hour = new FirstHour();
  const last = `${OPERATIONS}/messages/last?topic=a`;
  await hour.start("", { ...LOGIN, SAGUIN_BROKER__OPERATIONS__ACTIONS: "false" });
  await hour.publish(ANNA, "a", "payload", true);
  for (const path of [last, `${OPERATIONS}/topics`]) {
    assert.match(await hour.ask(ANNA, path), /^403/);
  }

  await hour.type("./saguin --passwd add users.passwd anna other");
  await hour.start("", { ...LOGIN, SAGUIN_BROKER__MQTT__PASSWORD_FILE: "users.passwd" });
  assert.match(await hour.ask(ANNA, last), /^403/);
  assert.match(await hour.ask(ANNA, `${OPERATIONS}/topics`), /^200 \{"rows":\[\]/);

  await hour.start("", LOGIN);
  assert.match(await hour.ask(ANNA, last), /^200 .*"payload":"payload"/);
});

Deno.test("SAGUIN_USER sees only the offline clients whose presence it may read", async () => {
  await using hour = new FirstHour();
  const rule = "{topic: $SYS/presence/clients/open, allow: [read]}";
  hour.write("acl.yaml", `roles: {own: [${rule}]}\nusers: {anna: [own]}`);
  hour.write("saguin.yaml", "broker: {mqtt: {acl_file: acl.yaml}, presence: {}}");
  await hour.start("-c saguin.yaml", LOGIN);
  const list = () => hour.ask(ANNA, `${OPERATIONS}/sessions/list?offline=true`);
  for (const clientId of ["hidden", "open"]) {
    using _client = await WireClient.connected(hour.port, { ...ANNA, clientId });
  }
  await until("both have left", async () => /^(?!.*"online":true).*"open"/.test(await list()));
  assert.doesNotMatch(await list(), /hidden/);
});
