import assert from "node:assert/strict";
import { command } from "../../cli/checked.ts";
import { BrokerProcess, configurationText } from "../../support/broker_process.ts";
import { published } from "../../support/clients.ts";
import { freePort } from "../../support/ports.ts";
import { WireClient } from "../../support/wire.ts";
import { serverOfFile, urlOf, versions } from "./support/server.ts";

const server = await serverOfFile(versions(false).at(-1));

Deno.test("an empty PostgreSQL schema beside an unused database is warned of", async () => {
  const schema = server.schema();
  await using broker = await BrokerProcess.start((place) => {
    Deno.mkdirSync(`${place.directory}/saguin-data`);
    Deno.writeTextFileSync(`${place.directory}/saguin-data/saguin.db`, "data");
    return configurationText(place, { url: server.url, providerKeys: `schema: ${schema}` });
  });
  const warnings = async () => (await command(["--check-config", broker.configurationPath])).stderr;
  await broker.line(/WARN.*a provider starts empty while stored data lies unused.*saguin\.db/);
  assert.match(await warnings(), /provider store starts empty/);
  using client = await WireClient.connected(broker.port);
  await published(client, "a", "1", { retain: true });
  assert.equal(await warnings(), "");
  broker.configure((place) => configurationText(place, { url: `${server.url}_missing` }));
  assert.match(await warnings(), /^warning: the broker will not start: .*does not exist\n$/);
  // After a migration the old file is still there, which is no finding while the server is down.
  broker.configure((place) => configurationText(place, { url: urlOf({ port: freePort() }) }));
  assert.equal(await warnings(), "");
});
