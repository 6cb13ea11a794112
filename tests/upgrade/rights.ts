/**
 * Run-time users whose rights only their notes hold. As a program, this file lets a release store them:
 *
 *     SAGUIN_BIN=EXECUTABLE deno run -A tests/upgrade/rights.ts fixtures/stored/schema-22-72071b89
 */
import assert from "node:assert/strict";
import { gzipSync } from "node:zlib";
import { cheapHash } from "../auth/cheap_hash.ts";
import { PostgresServer } from "../interop/postgresql/support/server.ts";
import { dump } from "../interop/postgresql/support/stored.ts";
import {
  BrokerProcess,
  configurationText,
  type Place,
  temporaryPlace,
} from "../support/broker_process.ts";
import { freePort } from "../support/ports.ts";
import { WireClient } from "../support/wire.ts";
import { fixture } from "./columns.ts";
import { RELEASES } from "./contents.ts";

export const RELEASES_WITH_RIGHTS = RELEASES.slice(10);

const ACL = `roles:
  zone1: [{topic: "zone1/#", allow: [read]}]
  zone2: [{topic: "zone2/#", allow: [read]}]
users: {"*": [zone2]}
`;

const USERS = [
  { name: "press", password: "secret", roles: ["zone1"], client_id: "press-1" },
  { name: "barred", password: "secret", roles: ["zone1"], disabled: true },
];

export function rightsSite(url?: string, operationsPort = freePort()) {
  return (place: Place): string => {
    const [acl, operators] = ["acl.yaml", "operators.passwd"].map((name) =>
      `${place.directory}/${name}`
    );
    Deno.writeTextFileSync(acl, ACL, { mode: 0o600 });
    Deno.writeTextFileSync(operators, `ada:${cheapHash("secret")}:/v1/users\n`, { mode: 0o600 });
    const listen = { tcp: { address: `127.0.0.1:${operationsPort}` } };
    const operations = JSON.stringify({ listen, actions: true, password_file: operators });
    const broker = `auth: {users: {}}\noperations: ${operations}`;
    return configurationText(place, { url, mqtt: `acl_file: ${acl}`, broker });
  };
}

export function placeWithRights(folder: string): Place {
  const place = temporaryPlace();
  Deno.writeFileSync(place.database, fixture(folder, "rights.db"), { mode: 0o600 });
  return place;
}

export async function findRights({ port }: BrokerProcess): Promise<void> {
  for (const [userName, clientId] of [["barred", "any"], ["press", "press-2"]]) {
    using refused = await WireClient.open(port);
    await refused.connect({ userName, clientId, password: "secret" });
    await refused.expectConnack(0x86);
  }
  const login = { userName: "press", clientId: "press-1", password: "secret" };
  using press = await WireClient.connected(port, login);
  await press.subscribe({
    subscriptions: ["zone1/#", "zone2/#"].map((filter) => ({ filter, qos: 1 })),
  });
  await press.expectSuback(1, [1, 0x87]);
}

async function store(url?: string): Promise<BrokerProcess> {
  const port = freePort();
  const broker = await BrokerProcess.start(rightsSite(url, port));
  for (const user of USERS) {
    const answer = await fetch(`http://127.0.0.1:${port}/v1/users/add`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Basic ${btoa("ada:secret")}` },
      body: JSON.stringify(user),
    });
    assert.ok(answer.ok, await answer.text());
  }
  await findRights(broker);
  assert.equal((await broker.stop()).code, 0);
  return broker;
}

if (import.meta.main) {
  const [target] = Deno.args;
  await using onFile = await store();
  Deno.writeFileSync(`${target}/rights.db.gz`, gzipSync(Deno.readFileSync(onFile.database)));
  await using server = await PostgresServer.start();
  await using _onServer = await store(server.url);
  Deno.writeFileSync(`${target}/rights.sql.gz`, gzipSync(await dump(server)));
}
