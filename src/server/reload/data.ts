import { isDeepStrictEqual } from "node:util";
import type { Broker } from "../../broker/broker.ts";
import type { AddedChannels } from "../../broker/lifecycle/added_channels.ts";
import { growsInto, isSameTable } from "../../config/in_force.ts";
import { tablesByName, withoutRetention } from "../../config/ingest/table.ts";
import type { RetentionChanges } from "../deletions/retention_changes.ts";
import type { IngestService } from "../services/ingest.ts";
import { leavingChannels, logFormerChannels } from "../warnings/former_channels.ts";
import type { Prepare } from "./reload.ts";
import { warnOfRetention } from "./retention_warnings.ts";

export function reloadChannels(broker: () => Broker): Prepare {
  return (now, next) => {
    let added: AddedChannels | undefined;
    return {
      open: async () => {
        added = await broker().openChannels(next);
        const { channels, retained, configuration, context } = broker();
        const all = channels.concat(added?.placements.map(({ channel }) => channel) ?? []);
        await warnOfRetention(
          [retained, ...all.map(({ store }) => store)],
          configuration,
          now,
          context,
        );
      },
      apply: () => broker().reconfigure(next, added),
      enforce: () => added?.settle(),
      report: (log) => {
        logFormerChannels(leavingChannels(broker(), now), now, log);
        for (const { channel: { name, kind, provider } } of added?.placements ?? []) {
          log.info("a reload added a channel", {
            channel: name,
            type: kind,
            storage: provider.name,
          });
        }
      },
    };
  };
}

/** `started` is called when a reload adds the first route. */
export function reloadIngest(
  broker: () => Broker,
  service: () => IngestService | undefined,
  started: (service: IngestService) => void,
): Prepare {
  let hasTables = false;
  return (_now, { ingest: next, storage }) => {
    let apply = () => {};
    const open = async () => {
      const { providers } = broker();
      const running = service();
      if (next === undefined || isDeepStrictEqual(next, running?.configuration)) return;
      const provider = providers.get(next.storage)!;
      // A reload can open a table and then fail, so the provider may have more than is in force.
      const known = tablesByName(
        hasTables || running !== undefined ? provider.ingest().tables : [],
      );
      const changed = next.tables.filter((table) =>
        !known.has(table.name) || !isSameTable(known.get(table.name)!, table)
      );
      const clash = changed.find((table) => !growsInto(known.get(table.name) ?? table, table));
      if (clash !== undefined) {
        throw new Error(
          `an earlier reload created table ${clash.name} with other columns; restart`,
        );
      }
      await running?.tables.waiting.commit();
      await provider.addTables!(changed);
      hasTables = true;
      if (running !== undefined) return void (apply = await running.prepare(broker(), next));
      const tables = provider.ingest().tables.map((table) =>
        next.tables.find(({ name }) => name === table.name) ??
          withoutRetention(table)
      );
      const first = new (await import("../services/ingest.ts")).IngestService(
        { ...next, tables },
        storage,
      );
      await first.open(broker(), providers);
      apply = () => {
        first.enter(broker());
        first.start();
        started(first);
      };
    };
    return { open, apply: () => apply(), report() {} };
  };
}

/**
 * Joins the parts that start retention. Their limits are judged once they have opened their data, and
 * are set before they apply anything.
 */
export function reloadWithLimits(changes: () => RetentionChanges, ...parts: Prepare[]): Prepare {
  return async (now, next, isConfirmed) => {
    const steps = await Array.fromAsync(parts, (prepare) => prepare(now, next));
    let setLimits: () => void;
    let stored: Promise<void>;
    return {
      async open() {
        for (const step of steps) await step.open?.();
        setLimits = await changes().prepare(next, isConfirmed);
      },
      apply() {
        setLimits();
        for (const step of steps) step.apply();
        stored = changes().store();
      },
      async enforce(log) {
        await Promise.all([stored, ...steps.map((step) => step.enforce?.(log))]);
      },
      report(log) {
        for (const step of steps) step.report(log);
      },
    };
  };
}
