import assert from "node:assert/strict";
import { systemClock } from "../../../../src/platform/time/clock.ts";
import { LogfmtLog } from "../../../../src/platform/log/log.ts";
import { HeapTimers } from "../../../../src/platform/time/timers.ts";
import { checkPostgresql } from "../../../../src/storage/postgresql/check.ts";
import {
  PostgresqlProvider,
  type PostgresqlProviderOptions,
} from "../../../../src/storage/postgresql/postgresql_provider.ts";
import type { Statement } from "../../../../src/storage/postgresql/client/statement.ts";
import { STORES, type Subject } from "../../../storage/conformance/subject.ts";
import { type PostgresServer, targetOf } from "./server.ts";

export function unopenedProvider(
  server: PostgresServer,
  options: Partial<PostgresqlProviderOptions>,
) {
  return new PostgresqlProvider({
    ...targetOf(server.url),
    name: "main",
    maxBytes: undefined,
    reserveBytes: 0,
    acknowledge: "synced",
    poolSize: 2,
    leaseMs: 30_000,
    waitMs: 30_000,
    statementTimeoutMs: 30_000,
    clock: systemClock,
    timers: new HeapTimers(systemClock, assert.ifError),
    log: new LogfmtLog("broker", "warn", systemClock, () => {}),
    revision: "0123456789abcdef",
    onFatal: assert.ifError,
    ...options,
  });
}

/** A provider on a new schema, with what it logs. */
export async function openProvider(
  server: PostgresServer,
  options: Partial<PostgresqlProviderOptions> = {},
) {
  const { schema = server.schema() } = options;
  const timers = new HeapTimers(systemClock, assert.ifError);
  const lines: string[] = [];
  const fatal: string[] = [];
  const open = async () => {
    const provider = unopenedProvider(server, {
      schema,
      timers,
      log: new LogfmtLog("broker", "warn", systemClock, (line) => lines.push(line)),
      onFatal: ({ message }) => fatal.push(message),
      ...options,
    });
    await provider.open(STORES);
    return provider;
  };
  const opened = {
    provider: await open(),
    schema,
    lines,
    fatal,
    sql: (...statement: Statement) => server.sql(schema, ...statement),
    async restart(changed: typeof options = {}) {
      await opened.provider.close();
      options = { ...options, ...changed };
      opened.provider = await open();
    },
    async [Symbol.asyncDispose]() {
      await opened.provider.close();
      timers.stop();
    },
  };
  return opened;
}

export function subjectOn(server: PostgresServer, version: string): Subject {
  return {
    name: `postgresql ${version}`,
    open: (bound) => openProvider(server, bound),
    bound: { maxBytes: 256 * 1024, reserveBytes: 32 * 1024 },
  };
}

export async function findingsIn(server: PostgresServer, schema: string): Promise<string[]> {
  const findings: string[] = [];
  await checkPostgresql(targetOf(server.url, schema), {
    finding: (text) => findings.push(text),
    note() {},
    progress() {},
  });
  return findings;
}
