/**
 * A password file and an ACL file. A guest reads with wide filters, but is denied the topics that end
 * in `secret`, and may write nothing. Each reload takes the topics that end in `shift` from the guest,
 * or gives them back.
 */
import { stringify } from "yaml";
import { cheapHash } from "../../../auth/cheap_hash.ts";
import { PASSWORD, TRUSTED_USER } from "../clients/client.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import { drawnOptions, filtersOf, MqttReader, SESSION_DROPS } from "../clients/mqtt_reader.ts";
import type { Area, Terms } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";
import { logbook } from "./logbook.ts";

export const GUEST = "guest";

/**
 * The first message ids on `shift` topics that are owed to the guest and denied to it. A message that
 * is under way during a reload is neither.
 */
const shifts = new WeakMap<Run, { owedFrom: number; deniedFrom: number }>();

const VERBS = { append: ["write", "read"], latest: ["write", "read"], queue: ["write", "consume"] };

function writeAcl(run: Run, deniedLabels: readonly string[]): void {
  const channels = Object.entries<{ type: keyof typeof VERBS }>({
    ...run.get("channels") as object,
  });
  const amqp = (queues: string) => [
    { broker: "amqp", allow: ["connect"] },
    { amqp: queues, allow: ["configure", "write", "read"] },
  ];
  const roles = {
    trusted: [
      { topic: "#", allow: ["write", "read"] },
      ...channels.map(([channel, { type }]) => ({ channel, allow: VERBS[type] })),
      ...run.areasOf("queue").map(({ name }) => ({ channel: `${name}__dlq`, allow: ["read"] })),
      ...amqp("*"),
    ],
    restricted: [
      { topic: "#", allow: ["read"] },
      ...[...run.areasOf("append", "latest"), ...run.has("HTTP publishes") ? [logbook] : []]
        .map(({ name }) => ({ channel: name, allow: ["read"] })),
      ...deniedLabels.map((label) => ({ topic: `+/+/+/${label}`, deny: ["read"] })),
      ...amqp("%u-*"),
    ],
  };
  const users = { [TRUSTED_USER]: ["trusted"], [GUEST]: ["restricted"] };
  Deno.writeTextFileSync(
    `${run.place.directory}/acl.yaml`,
    stringify({ roles, users, wide_filters: "narrow" }, { aliasDuplicateObjects: false }),
  );
}

/** What a destination of the guest may get of `areas`, and has to. */
export function guestTerms(run: Run, name: string, areas: readonly Area[]): Terms {
  const shift = shifts.get(run)!;
  return {
    name,
    takes: ({ id, stream: { area, label } }) =>
      areas.includes(area) && label !== "secret" && (label !== "shift" || id < shift.deniedFrom),
    owes: ({ id, stream: { area, label } }) =>
      area.kind !== "latest" && (label !== "shift" || id >= shift.owedFrom),
    // A record that was passed while it was denied may come after a crash, once it is allowed.
    ordered: !run.has("reload"),
    once: true,
  };
}

export const acl: Feature = {
  name: "acl",
  configure(run) {
    const { directory } = run.place;
    const lines = [TRUSTED_USER, GUEST].map((user) => `${user}:${cheapHash(PASSWORD)}\n`);
    Deno.writeTextFileSync(`${directory}/passwords`, lines.join(""), { mode: 0o600 });
    run.set("broker.mqtt.password_file", `${directory}/passwords`);
    run.set("broker.mqtt.acl_file", `${directory}/acl.yaml`);
    run.set("broker.operations.password_file", `${directory}/passwords`);
    run.labels.push("secret", "shift");
    const shift = { owedFrom: 0, deniedFrom: Infinity };
    shifts.set(run, shift);
    run.hooks.configured.push(() => writeAcl(run, ["secret"]));
    run.hooks.reload.push(() => {
      const withdraw = shift.deniedFrom === Infinity;
      run.ledger.step(`the guest ${withdraw ? "loses" : "regains"} the topics that end in shift`);
      writeAcl(run, withdraw ? ["secret", "shift"] : ["secret"]);
      shift.owedFrom = shift.deniedFrom = Infinity;
      return () => shift[withdraw ? "deniedFrom" : "owedFrom"] = run.ledger.nextId;
    });
  },
  async start(run) {
    const areas = run.areasOf("broadcast", "append", "latest");
    const name = `${GUEST}-reader`;
    const terms = { ...guestTerms(run, name, areas), dropMetric: SESSION_DROPS };
    await run.addConsumer(
      new MqttReader(run, {
        ...drawnOptions(run, name),
        user: GUEST,
        filters: filtersOf(areas),
        qos: 2,
        destination: run.ledger.destination(terms),
      }),
    );
    const writer = new MqttPublisher(run, { name: `${GUEST}-writer`, user: GUEST });
    run.addStreams(await run.connect(writer), run.areas, [run.random.pick([0, 1, 2])], {
      forbidden: true,
    });
  },
};
