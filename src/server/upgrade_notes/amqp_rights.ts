/** The notes about the AMQP rights that 0.9.0 gave without a rule. */
import type { AclDocument } from "../../auth/acl/file/document.ts";
import { connects } from "../../auth/acl/amqp_rules.ts";
import type { ChannelConfiguration } from "../../config/configuration.ts";
import { type ImplicitRights, type RolesHolder, rolesHolders } from "./amqp_holders.ts";
import type { UpgradeNote, UpgradeSite } from "./note.ts";

const EVERY_NAME = '{amqp: "*", allow: [configure, write, read]}';

/** A sentence names at most this many users or queues. */
const MOST_NAMES = 10;

const LOST: Record<ImplicitRights, string> = {
  "every topic": "every AMQP queue and exchange, and every topic through amq.topic, because the " +
    "ACL file has no rule for either. The rules below are wide: with them a user can read, purge " +
    "and delete everybody's queues, and read every topic, also over MQTT and HTTP",
  "every name": "every AMQP queue and exchange, because the ACL file has no amqp rule. The rule " +
    "below is wide: with it a user can read, purge and delete everybody's queues",
  "own names": "the AMQP queues and exchanges that they declare themselves, because they have no " +
    "amqp rule. No rule says just that, so the one below is wider than what they had: with it a " +
    "user can read, purge and delete everybody's queues",
};

export async function amqpRightsNotes(site: UpgradeSite): Promise<UpgradeNote[]> {
  const { configuration: { amqp, channels }, credentials: { acl } } = site;
  if (amqp === undefined || acl === undefined) return [];
  const { document } = acl;
  if (document.retired.some(({ path }) => path === "implicit_amqp_rights")) return [];
  const holders = await rolesHolders(site, acl);
  const readable = channels.filter(({ type }) => type !== "queue")
    .map(({ name }) => `channel: ${JSON.stringify(name)}`);
  const reading = ['topic: "#"', ...readable].map((subject) => `{${subject}, allow: [read]}`);

  const notes: UpgradeNote[] = [];
  for (const had of Object.keys(LOST) as ImplicitRights[]) {
    const rules = [EVERY_NAME, ...had === "every topic" ? reading : []];
    const { served, roles, others } = placed(holders, had);
    const ofKind: UpgradeNote[] = [];
    if (served.length > 0) {
      const which = roles.length === 1 ? "the role" : "each of the roles";
      ofKind.push({
        loss: lossOf(served, had),
        how: `add to ${which} ${roles.join(", ")} in ${document.file}`,
        line: rules.map((rule) => `- ${rule}`).join("\n"),
      });
    }
    if (others.length > 0) ofKind.push(newRoleNote(others, had, rules, document));
    const rest = had === "every topic" ? copiesOfJobs(channels) : "";
    notes.push(...ofKind.map((note) => ({ ...note, loss: note.loss + rest })));
  }
  if (notes.length < 2 || holders.some(({ had }) => had === "own names")) return notes;
  const together = ". Follow all notes about AMQP at once, because the first amqp rule in the " +
    "file already takes most of these rights from the others";
  return notes.map((note) => ({ ...note, loss: note.loss + together }));
}

/** The only rule that gives these copies back also lets a user take jobs, so it is not among the lines. */
function copiesOfJobs(channels: readonly ChannelConfiguration[]): string {
  const names = channels.filter(({ type }) => type === "queue").map(({ name }) => name);
  if (names.length === 0) return "";
  return ". The rules below do not give back the copies of what AMQP clients publish to the queue " +
    `${names.length === 1 ? "channel" : "channels"} ${some(names)}. That takes a rule such as ` +
    `{channel: ${JSON.stringify(names[0])}, allow: [consume]}, which also lets them take the jobs`;
}

/**
 * Finds for each holder that `had` these rights a role that can take the rules, which is one that
 * would give them to nobody else. `others` have no such role.
 */
function placed(holders: readonly RolesHolder[], had: ImplicitRights) {
  const gains = (holder: RolesHolder) =>
    had === "every topic" ? holder.had !== had : holder.usesAmqp && holder.had === undefined;
  const shared = new Set(holders.filter(gains).flatMap((it) => it.roles.map(({ name }) => name)));
  const roles = new Set<string>();
  const served: RolesHolder[] = [];
  const others: RolesHolder[] = [];
  for (const holder of holders.filter((each) => each.had === had)) {
    const free = holder.roles.filter(({ name }) => !shared.has(name));
    const role = free.find(({ name }) => roles.has(name)) ?? free.find(connects) ?? free[0];
    if (role !== undefined) roles.add(role.name);
    (role === undefined ? others : served).push(holder);
  }
  return { served, roles: [...roles], others };
}

function newRoleNote(
  holders: readonly RolesHolder[],
  had: ImplicitRights,
  rules: readonly string[],
  document: AclDocument,
): UpgradeNote {
  let role = had === "every topic" ? "amqp-and-all-topics" : "amqp-all-names";
  while (document.roles.has(role)) role += "-2";
  const rolesOf = ({ roles }: RolesHolder) =>
    `[${[...roles.map(({ name }) => JSON.stringify(name)), role].join(", ")}]`;
  const inFile = holders.filter(({ kind }) => kind === "entry" || kind === "owner");
  const users = inFile.filter(({ name }) => name !== "");
  const outside = holders.filter(({ kind }) => kind === "run-time user" || kind === "token");
  const lines = [
    "roles:",
    `  ${role}: [${rules.join(", ")}]`,
    ...users.length > 0 ? ["users:"] : [],
    ...users.map((it) => `  ${JSON.stringify(it.name)}: {roles: ${rolesOf(it)}}`),
    ...inFile.filter(({ name }) => name === "").map((it) => `anonymous: {roles: ${rolesOf(it)}}`),
  ];
  const andGive = outside.length === 0
    ? ""
    : `, reload, and give the new role to ${outside.map(labelOf).join(", ")}`;
  return {
    loss: `${
      lossOf(holders, had)
    }. They have no role that others do not share, so they need a new one`,
    how: `merge this into ${document.file}${andGive}`,
    line: lines.join("\n"),
  };
}

function lossOf(holders: readonly RolesHolder[], had: ImplicitRights): string {
  const declared = holders.flatMap(({ declared }) => declared);
  const stored = declared.length === 0 ? "" : ` (their durable ones are ${some(declared)})`;
  return `In 0.9.0, ${some(holders.map(labelOf))} could use ${LOST[had]}. ` +
    `In place of *, it is safer to name the queues and exchanges${stored}. If they need none, write ` +
    "implicit_amqp_rights: refuse in the ACL file, which ends all notes about AMQP";
}

function labelOf({ kind, name, roles }: RolesHolder): string {
  if (kind === "token") return `tokens with the role ${roles[0].name}`;
  if (name === "") return "anonymous clients";
  const user = `${kind === "run-time user" ? kind : "user"} ${JSON.stringify(name)}`;
  return roles.some(connects) ? user : `the stored bindings and dead letters of ${user}`;
}

function some(names: readonly string[]): string {
  const more = names.length > MOST_NAMES ? ` and ${names.length - MOST_NAMES} more` : "";
  return names.slice(0, MOST_NAMES).join(", ") + more;
}
