/** Translates a mosquitto installation into saguin.yaml, acl.yaml and the files that they name. */
import { join } from "node:path/posix";
import { Document, isScalar, visit } from "yaml";
import { plain } from "../config/finding.ts";
import { writeSize } from "../config/units.ts";
import { seconds, SESSION_EXPIRY, translateBridges } from "./bridges.ts";
import type { ImportedState } from "./carry_over.ts";
import type { SavedMessage } from "./database.ts";
import type { Installation, Section } from "./installation.ts";
import { Listeners, type MosquittoListener } from "./listeners.ts";
import type { MosquittoImport } from "./move.ts";
import { TranslatedAcl } from "./permissions.ts";

export const DATABASE_NAME = "saguin.db";

const KIB = 1024;
const MIB = 1024 * KIB;

/** The message size limit to use if mosquitto had none. saguin always needs a limit. */
const MESSAGE_BYTES = 16 * MIB;

const UNIT_SECONDS = { s: 1, h: 3_600, d: 86_400, w: 604_800, m: 2_592_000, y: 31_536_000 };

/**
 * Translates a mosquitto installation and returns the path of the new saguin.yaml. The generated
 * files are collected in `move`, and are not yet written to disk.
 */
export function translate(
  installation: Installation,
  carried: ImportedState | undefined,
  move: MosquittoImport,
): string {
  const { broker } = installation;
  const listeners = new Listeners(installation, move).all;
  const sysInterval = broker.number("sys_interval") === 0
    ? undefined
    : broker.bound("sys_interval") ?? 10;
  const permissions = new TranslatedAcl(listeners, broker, move, sysInterval !== undefined);
  const aclFile = move.write(
    "acl.yaml",
    yamlText(permissions.document, [
      ...permissions.restricted ? [] : [
        "mosquitto restricted nobody, so this file is not in force until broker.mqtt.acl_file names it.",
      ],
      "As at mosquitto, a filter delivers what its client may read, and any user may take over any",
      "client id. Remove shared_client_ids to keep users out of each other's sessions.",
      "A channel that you add needs channel: rules; topic: rules grant only topics without one.",
    ]),
  );
  const bridges = translateBridges(installation.bridges, move);
  const byKind = Map.groupBy(listeners, ({ kind }) => kind);
  const document = {
    broker: {
      id: "saguin",
      log_level: logLevel(broker),
      mqtt: {
        listen: new Map([...byKind].map(([kind, all]) => [kind, all.map(({ keys }) => keys)])),
        acl_file: permissions.restricted ? aclFile : undefined,
        min_protocol_version: oldestProtocol(listeners),
        sys_interval: seconds(sysInterval),
      },
      limits: limits(broker, listeners, carried),
      storage: {
        default: "disk",
        default_retention_period: "7d",
        default_retention_bytes: "1GiB",
        providers: { disk: { type: "sqlite", file_path: join(move.directory, DATABASE_NAME) } },
      },
    },
    bridges: bridges.size > 0 ? bridges : undefined,
  };
  return move.write(
    "saguin.yaml",
    yamlText(document, [
      `Made from ${plain(move.source)}.`,
      "Messages and sessions have limits here, also where mosquitto had none.",
      "The retention is that of channels, when you add some; retained messages stay.",
      ...move.notes,
    ]),
  );
}

function limits(
  broker: Section,
  listeners: readonly MosquittoListener[],
  carried: ImportedState | undefined,
) {
  const payload = broker.bound("message_size_limit");
  if (payload !== undefined) {
    broker.note(
      "message_size_limit",
      "bounds the whole packet here, so 1KiB is added for the topic; adjust limits.max_message_size",
    );
  }
  const written = Math.min(
    broker.bound("max_packet_size") ?? Infinity,
    (payload ?? Infinity) + KIB,
  );
  const message = written === Infinity ? MESSAGE_BYTES : Math.min(written, 256 * MIB);
  // The session queue must hold twice the largest imported backlog. Otherwise the next message
  // would evict imported messages.
  const waiting = (carried?.sessions ?? []).reduce(
    (most, { waiting }) => Math.max(most, bytesOf(waiting)),
    0,
  );
  const asked = broker.bound("max_queued_bytes") ??
    (broker.bound("max_queued_messages", MIB) ?? KIB) * KIB;
  return {
    max_message_size: writeSize(message),
    session_queue_bytes: writeSize(Math.ceil(Math.max(asked, message, 2 * waiting) / MIB) * MIB),
    max_session_expiry: sessionExpiry(broker) ?? SESSION_EXPIRY,
    max_keepalive: seconds(broker.bound("max_keepalive", 65_535)),
    max_connections: connections(broker, listeners),
  };
}

function bytesOf(messages: readonly SavedMessage[]): number {
  return messages.reduce((sum, { topic, payload }) => sum + topic.length + payload.length + KIB, 0);
}

function connections(broker: Section, listeners: readonly MosquittoListener[]): number | undefined {
  let sum = 0;
  for (const { section } of listeners) {
    const own = section.bound("max_connections");
    sum += own ?? Infinity;
    if (own === undefined || listeners.length === 1) continue;
    section.note(
      "max_connections",
      "is one figure for all listeners here; see limits.max_connections",
    );
  }
  const most = Math.min(sum, broker.bound("global_max_connections") ?? Infinity);
  return most === Infinity ? undefined : most;
}

function sessionExpiry(broker: Section): string | undefined {
  const key = "persistent_client_expiration";
  const [, count, unit] = /^([1-9]\d*)([shdwmy])(?:\s|$)/.exec(broker.get(key)?.value ?? "") ?? [];
  if (count === undefined) {
    return broker.note(key, "is passed over; write a number and h, d, w, m or y");
  }
  const total = Math.min(
    Number(count) * UNIT_SECONDS[unit as keyof typeof UNIT_SECONDS],
    100 * UNIT_SECONDS.y,
  );
  return total % UNIT_SECONDS.d === 0 ? `${total / UNIT_SECONDS.d}d` : `${total}s`;
}

function logLevel(broker: Section): string {
  const types = broker.all("log_type").map(({ value }) => value.split(/\s/)[0]);
  if (types.includes("all") || types.includes("debug")) return "debug";
  if (types.length === 0 || types.some((type) => !/^(warning|error|none)$/.test(type))) {
    return "info";
  }
  return types.includes("warning") ? "warn" : "error";
}

function oldestProtocol(listeners: readonly MosquittoListener[]): string | undefined {
  const key = "accept_protocol_versions";
  const accepted = listeners.map(({ section }) =>
    section.get(key)?.value.match(/[345]/g)?.sort().join("") ?? "345"
  );
  const oldest = Math.min(...accepted.map((levels) => Number(levels[0])));
  for (const [i, { section }] of listeners.entries()) {
    if (accepted[i] === "345".slice(oldest - 3)) continue;
    section.note(
      key,
      "is one oldest version for all listeners here; see broker.mqtt.min_protocol_version",
    );
  }
  return [undefined, "3.1.1", "5"][oldest - 3];
}

/**
 * Formats a value as YAML below a comment header. Lists of words and single rules are written on
 * one line, as a person would write them.
 */
function yamlText(value: object, comments: readonly string[]): string {
  const document = new Document(value, { aliasDuplicateObjects: false });
  visit(document, {
    Seq: (_, list) => void (list.flow = list.items.every(isScalar)),
    Map: (place, map) =>
      void (map.flow = typeof place === "number" && !map.has("address") && !map.has("path")),
  });
  return comments.map((line) => `# ${line}\n`).join("") +
    document.toString({ lineWidth: 0, flowCollectionPadding: false });
}
