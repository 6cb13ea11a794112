/**
 * The kinds of history that no broker can tell from another. Each looks only at what has happened to
 * the device, and says whether it excuses a missed alert or a false one. The manual lists the same kinds.
 */
import type { Connection, Device, Moment } from "./device.ts";
import { isFull } from "./history.ts";
import { type MessageType, SparkplugNode } from "./node.ts";
import { HOT, type Place } from "./site.ts";
import { StatusDevice } from "./status_device.ts";
import type { Truth } from "./truth.ts";

type Applies = (truth: Truth, place: Place) => boolean;

interface Exemption {
  readonly excuses: "missed" | "false" | "both";
  readonly applies: Applies;
}

/** A minute, and the time that a device may take to note a moment. */
const BACKLOG_MS = 65_000;

const EXEMPTIONS: Readonly<Record<string, Exemption>> = {
  "a clean DISCONNECT": {
    excuses: "missed",
    applies: ofStatus((device) => lastOf(device).ended?.by === "DISCONNECT"),
  },
  "a Keep Alive of 0": {
    excuses: "missed",
    applies: ofStatus((device) => !device.hasKeepAlive && lastOf(device).ended === undefined),
  },
  "a lost death": {
    excuses: "missed",
    applies: ofNode((node, of) => of === "PLC" && isLost(node, "DDEATH")),
  },
  "an NDEATH with the bdSeq of the birth before, after an NDEATH that never came": {
    excuses: "missed",
    applies: ofNode((node, of) =>
      of === "device" && node.life.bdSeq === "Will is one behind" &&
      node.connections.slice(0, -1).some((_, i) => isWillOutstanding(node, i))
    ),
  },
  "a lost birth": {
    excuses: "false",
    applies: ofNode((node, of) => isLost(node, "NBIRTH") || of === "PLC" && isLost(node, "DBIRTH")),
  },
  "a lost `online` after a stored Will": {
    excuses: "false",
    applies: ofStatus(({ announced, connections, willsThatFitted }) => {
      const said = announced.findLast(({ trouble }) => !isFull(trouble));
      if (said === announced.at(-1)) return false;
      // A Will that waits is stored at the end of its round.
      const stored = connections.flatMap(({ ended }) => ended ?? [])
        .filter(({ round }) => round < announced.at(-1)!.round);
      return stored.some((ended) => said === undefined || isBefore(said, ended)) ||
        willsThatFitted.some(({ order }) => order > (said?.order ?? 0));
    }),
  },
  "a lost reading": {
    excuses: "both",
    applies: ({ device, claim }) =>
      claim === "hot" && device.reading !== undefined &&
      mayBeLost(device.reading.sent),
  },
  "a clock that restarts after 1975 and was never set": {
    excuses: "both",
    applies: ({ device: { life, readings }, claim }) =>
      claim === "hot" && life.clock === 2000 && readings.length > 1 &&
      readings.at(-1)!.sent.isClockUnset &&
      readings.every(({ sent }) => sent.isClockUnset || isFull(sent.trouble)),
  },
  "a clock that restarts within a minute after a bad reading": {
    excuses: "false",
    applies: ({ device: { life, readings, reading }, claim }) => {
      const set = readings.findLast(({ sent }) => !sent.isClockUnset);
      return claim === "hot" && life.clock === 2000 && set?.value === HOT &&
        reading!.sent.at - set.sent.at < BACKLOG_MS;
    },
  },
  "a late Will after a new client id, without a time that shows it to be older": {
    excuses: "false",
    applies: ofStatus((device) => {
      const said = device.announced.at(-1)!;
      const isUndated = device.life.dates !== "everything";
      return lateWills(device, said).some((late) =>
        isUndated ? wasHalfOpen(device, late) : said.isClockUnset || late.opened.isClockUnset
      );
    }),
  },
  "a late Will after a new client id, of what looks like a second device": {
    excuses: "false",
    applies: ofStatus((device) => {
      const { announced, connections, life } = device;
      const said = announced.at(-1)!;
      const late = lateWills(device, said);
      if (life.sibling !== "of the same user") {
        return late.filter(({ ended }) => ended!.by === "restart").length > 1;
      }
      const hasWaited = isFull(said.trouble) && life.clientIds === "random" &&
        connections.some(({ ended }) => ended?.round === said.round);
      return late.length > 0 || hasWaited;
    }),
  },
  "an NDEATH that is not known to be late, and whose bdSeq names no earlier birth": {
    excuses: "false",
    applies: ofNode((node, _, place) => {
      const born = node.sent.findLast(({ type }) => type === "NBIRTH")!;
      const late = lateWills(node, born);
      const isKnown = place === "gateway" &&
        late.filter(({ ended }) => ended!.by === "restart").length < 2;
      return !isKnown && late.some((each) => !namesEarlierBirth(node, each));
    }),
  },
  "a sibling that first appears as another dies": {
    excuses: "missed",
    applies: ofStatus((device) => {
      if (device.life.sibling !== "of the same user") return false;
      const last = lastOf(device);
      const others = device.sibling!.connections;
      return !others.some((other) => wereUsedTogether(last, other)) &&
        others.some(({ opened }) =>
          last.heard.order < opened.order && isBefore(opened, last.ended)
        );
    }),
  },
};

export const EXEMPT_KINDS = Object.keys(EXEMPTIONS);

/** Returns the kind of history for which a broker need not know this truth, if there is one. */
export function exemptKind(truth: Truth, place: Place): string | undefined {
  const error = truth.holds ? "missed" : "false";
  return EXEMPT_KINDS.find((kind) => {
    const { excuses, applies } = EXEMPTIONS[kind];
    return (excuses === error || excuses === "both") && applies(truth, place);
  });
}

function ofStatus(applies: (device: StatusDevice, place: Place) => boolean): Applies {
  return ({ device, claim }, place) =>
    claim === "dead" && device instanceof StatusDevice && applies(device, place);
}

function ofNode(applies: (node: SparkplugNode, of: Truth["of"], place: Place) => boolean): Applies {
  return ({ device, claim, of }, place) =>
    claim === "dead" && device instanceof SparkplugNode && applies(device, of, place);
}

function lastOf({ connections }: Device): Connection {
  return connections.at(-1)!;
}

function wereUsedTogether(a: Connection, b: Connection): boolean {
  return a.heard.order > b.opened.order && b.heard.order > a.opened.order;
}

/** The Will of a connection that a restart has cut off is due at the end of that round. */
function isBefore(moment: Moment, ended: Connection["ended"]): boolean {
  if (ended === undefined) return true;
  return ended.by === "restart" ? moment.round <= ended.round : moment.order < ended.order;
}

/** Returns the connections under earlier client ids whose Wills were due after `said`. */
function lateWills({ connections, life }: Device, said: Moment): Connection[] {
  if (life.clientIds === "fixed") return [];
  return connections.slice(0, -1).filter(({ ended }) => ended && isBefore(said, ended));
}

/** True if the device had connected again before this connection ended for the broker. */
function wasHalfOpen({ connections }: Device, connection: Connection): boolean {
  return connections[connections.indexOf(connection) + 1].opened.order < connection.ended!.order;
}

function namesEarlierBirth(node: SparkplugNode, connection: Connection): boolean {
  return node.life.bdSeq === "counts" && !isBirthForgotten(node, connection);
}

/**
 * True if the birth of a connection was lost or never sent, or if another NDEATH may have been taken
 * for the node's death since that birth.
 */
function isBirthForgotten(node: SparkplugNode, connection: Connection): boolean {
  const { opened, heard, ended } = connection;
  return heard === opened || mayBeLost(opened) ||
    node.connections.some((other) =>
      other !== connection && other.ended !== undefined &&
      other.ended.round >= opened.round && other.ended.round <= ended!.round &&
      (other.opened.order > opened.order || isBirthForgotten(node, other))
    );
}

/** True if a connection is still half open, or its device came back while its Will was held. */
function isWillOutstanding({ connections, life }: Device, i: number): boolean {
  const { ended } = connections[i];
  if (ended === undefined) return true;
  const isHeld = isFull(ended.trouble) || ended.by === "restart" && life.clientIds === "fixed";
  return isHeld && connections[i + 1].opened.round <= ended.round;
}

/** Full storage may refuse any message. */
function mayBeLost({ trouble }: Moment): boolean {
  return isFull(trouble);
}

function isLost(node: SparkplugNode, type: MessageType): boolean {
  return mayBeLost(node.sent.findLast((each) => each.type === type)!);
}
