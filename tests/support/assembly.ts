/** Assembles a broker in the test's process, as `src/server/start.ts` does. */
import type { AccessControl } from "../../src/auth/acl/access.ts";
import { Broker } from "../../src/broker/broker.ts";
import type { Configuration } from "../../src/config/configuration.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { DEFAULT_LOAD_OPTIONS } from "../../src/config/walk.ts";
import { Amqp } from "../../src/amqp/amqp.ts";
import { coreContext, type Outside } from "../../src/server/context.ts";
import { IngestService } from "../../src/server/services/ingest.ts";
import type { Provider } from "../../src/storage/contract.ts";
import { type BrokerOptions, configurationText, type Place } from "./broker_process.ts";

export function loadOptions(options: BrokerOptions, place: Place): Configuration {
  const bytes = new TextEncoder().encode(configurationText(place, options));
  const loading = loadConfiguration("test.yaml", {
    ...DEFAULT_LOAD_OPTIONS,
    readFile: () => bytes,
  });
  if ("findings" in loading) throw new Error(loading.findings);
  return loading.configuration;
}

/** Opens the core with the configured ingest and AMQP. Listeners are left to the caller. */
export async function assemble(
  configuration: Configuration,
  providers: ReadonlyMap<string, Provider>,
  outside: Outside,
  access?: AccessControl,
) {
  const context = coreContext(configuration, outside);
  const ingest = configuration.ingest && new IngestService(configuration.ingest);
  let amqp: Amqp | undefined;
  const broker = await Broker.open(context, configuration, providers, access, async (broker) => {
    await ingest?.join(broker, providers);
    if (configuration.amqp === undefined) return;
    const provider = providers.get(configuration.amqp.storage)!;
    amqp = await Amqp.open(configuration.amqp, context, provider, broker);
  });
  ingest?.start();
  const rules = {
    minProtocolVersion: configuration.mqtt.minProtocolVersion,
    maxClientIdLength: configuration.limits.maxClientIdLength,
    token: (bytes: number) => context.ids.token(bytes),
  };
  return { broker, ingest, amqp, rules };
}
