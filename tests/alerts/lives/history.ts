/**
 * Draws what happens to a site and to its devices, as plain data. A history has rounds. In each, the
 * site has one trouble, every life makes a few moves meanwhile, and then things settle.
 */
import * as fc from "fast-check";
import { seeded } from "../../support/random.ts";

/** An outage is one of the gateway's uplink. */
const TROUBLES = [
  "none",
  "outage",
  "restart",
  "restart in an outage",
  "restart of the centre",
  "full storage",
  "removals at full storage",
] as const;

export type Trouble = typeof TROUBLES[number];

export const hasOutage = (trouble: Trouble) => trouble.endsWith("outage");
export const isFull = (trouble: Trouble) => trouble.endsWith("full storage");
export const hasRestart = (trouble: Trouble) => /^restart($| in)/.test(trouble);

/** A move that is not possible, such as a report of a dead device, does nothing. */
export type Move =
  /** The device starts and connects. If it was connected, that link stays half open. */
  | "boots"
  /** The device dies, and the broker notices at once. */
  | "dies"
  /** The device dies, and its link stays half open. */
  | "hangs"
  /** The broker notices the end of the device's oldest half-open link. */
  | "is noticed"
  /** The device sends DISCONNECT, and stays away. */
  | "leaves"
  | "reports heat"
  | "reports cold"
  | "sets its clock"
  /** The device sends the cold readings that it took in the year 2000, before it set its clock. */
  | "uploads its backlog"
  /** The device connects, and its link stays half open before it has published anything. */
  | "hangs while connecting"
  /** Another program publishes on the Will's topic. */
  | "is written about"
  /** The node sends its births again, on the same connection. */
  | "is reborn"
  /** Where a backlog keeps no order, the node sends so many readings that they are overtaken. */
  | "reports much"
  /** The node sends a wrong value of its PLC with a bad `Quality`. */
  | "reports badly"
  | "loses its PLC"
  | "finds its PLC";

interface Step {
  readonly move: Move;
  /** True if the second of two siblings makes the move. */
  readonly bySibling: boolean;
}

interface Traits {
  readonly clientIds: "fixed" | "random";
  /** The year in which the clock begins at each boot but the first, unless it keeps its time. */
  readonly clock: "keeps" | 1970 | 2000;
  /** The steps of each round. */
  readonly rounds: readonly (readonly Step[])[];
}

/** One or two devices that say `online` on a topic, on which their Wills say `offline`. */
export interface StatusLife extends Traits {
  readonly kind: "status";
  readonly user: "own" | "fleet" | "anonymous";
  /** A sibling has the same Will topic, and is told apart by a column. */
  readonly sibling: "none" | "of the same user" | "of another user";
  readonly retains: boolean;
  readonly dates: "everything" | "all but the Will" | "nothing";
  readonly qos: 0 | 1;
  /** True if it says `online` again with each reading. */
  readonly repeatsState: boolean;
  /** The broker never notices a half-open link that has no Keep Alive. */
  readonly hasKeepAlive: boolean;
  /** True if its user is among those that are removed. */
  readonly isRemoved: boolean;
}

/** A Sparkplug node with one device, its PLC. */
export interface NodeLife extends Traits {
  readonly kind: "node";
  readonly bdSeq: "counts" | "always 0" | "Will is one ahead" | "Will is one behind";
  readonly datesWill: boolean;
  /** The default buffer, one with a size, or that of another bridge. */
  readonly buffer: "default" | "kept" | "apart";
  readonly badQuality: number;
}

export type Life = StatusLife | NodeLife;

export interface History {
  readonly troubles: readonly Trouble[];
  readonly lives: readonly Life[];
}

const LIVES_OF_A_KIND = 50;
export const MOST_STEPS = 3;

/** Moves that often come together. Others come in any order. */
const EPISODES: readonly (readonly Move[])[] = [
  [],
  ["boots"],
  ["dies"],
  ["boots", "is noticed"],
  ["dies", "boots"],
  ["boots", "dies"],
  ["hangs", "is noticed"],
  ["reports cold", "boots", "reports heat"],
];
const NODE_EPISODES: readonly (readonly Move[])[] = [
  ["loses its PLC"],
  ["finds its PLC"],
  ["finds its PLC"],
  ["reports heat", "reports badly"],
];
const MOVES: readonly Move[] = [
  "boots",
  "boots",
  "dies",
  "hangs",
  "is noticed",
  "is noticed",
  "reports heat",
  "reports cold",
  "sets its clock",
];
const OWN_MOVES = {
  status: ["is written about", "leaves"],
  node: ["is reborn", "reports badly", "loses its PLC", "finds its PLC"],
} as const;

/** Repeat a value to make it more likely. */
const oneOf = <const T>(...values: readonly T[]) => fc.constantFrom(...values);
const oneIn = (n: number) => fc.nat(n - 1).map((drawn) => drawn === 0);

/** Few kinds of history exempt such a device, so a third of the devices are like it. */
const PLAIN = {
  clientIds: "random",
  clock: "keeps",
  sibling: "none",
  dates: "everything",
  repeatsState: false,
  hasKeepAlive: true,
  isRemoved: false,
} as const;

/** The first round is calm. A sibling appears in it, or later, or just as the other device dies. */
const FIRST_ROUNDS: readonly (readonly Step[])[] = [1, 2, 2, 3].map((steps) =>
  (["boots", "boots", "dies"] as const).slice(0, steps)
    .map((move, i) => ({ move, bySibling: i === 1 }))
);

/** Returns the episodes that are hardest beside a trouble. */
function hardEpisodes(trouble: Trouble, kind: Life["kind"]): typeof EPISODES {
  if (trouble === "removals at full storage") return [["boots", "dies"], ["dies", "boots"]];
  if (trouble === "full storage") return [["dies", "boots"]];
  if (kind === "status") {
    return [["boots", "is noticed"], ["dies", "is written about"], ["boots", "reports heat"]];
  }
  if (hasOutage(trouble)) return [["reports much", "loses its PLC"], ["boots", "dies"]];
  return [["boots", "is noticed"], ["reports heat", "reports badly"]];
}

function traits(troubles: readonly Trouble[], kind: Life["kind"]) {
  const moves = [...MOVES, ...OWN_MOVES[kind]];
  const episodes = [...EPISODES, ...kind === "node" ? NODE_EPISODES : []];
  const oneOfEpisodes = (all: typeof EPISODES) =>
    fc.tuple(oneOf(...all), fc.boolean())
      .map(([episode, bySibling]) => episode.map((move) => ({ move, bySibling })));
  const step = fc.record({ move: oneOf(...moves), bySibling: fc.boolean() });
  const rounds = troubles.slice(1).map((trouble) =>
    fc.oneof(
      oneOfEpisodes(episodes),
      oneOfEpisodes(hardEpisodes(trouble, kind)),
      fc.array(step, { maxLength: MOST_STEPS }),
    )
  );
  return {
    clientIds: oneOf("fixed", "random"),
    clock: oneOf("keeps", "keeps", "keeps", "keeps", 1970, 2000),
    rounds: fc.tuple(oneOf(...FIRST_ROUNDS), ...rounds),
  };
}

function statusLives(troubles: readonly Trouble[]): fc.Arbitrary<StatusLife> {
  const any = fc.record({
    kind: oneOf("status"),
    user: oneOf("own", "fleet", "anonymous"),
    sibling: oneOf("none", "of the same user", "of the same user", "of another user"),
    retains: fc.boolean(),
    dates: oneOf("everything", "everything", "all but the Will", "nothing"),
    qos: oneOf(0, 1),
    repeatsState: oneIn(3),
    hasKeepAlive: oneIn(8).map((lacks) => !lacks),
    isRemoved: oneIn(3),
    ...traits(troubles, "status"),
  });
  return fc.oneof(any, any, any.map((life): StatusLife => ({ ...life, ...PLAIN }))).map((life) => {
    if (life.isRemoved) {
      life = dyingBeforeRemoval({ ...life, user: "own", sibling: "none" }, troubles);
    }
    return life.sibling === "none" ? withoutSibling(life) : life;
  });
}

/** Adds a death whose Will waits at the removal, unless that round is busy already. */
function dyingBeforeRemoval(life: StatusLife, troubles: readonly Trouble[]): StatusLife {
  const round = troubles.indexOf("removals at full storage");
  const death = (["boots", "dies"] as const).map((move) => ({ move, bySibling: false }));
  const steps = [...life.rounds[round], ...death];
  return steps.length > MOST_STEPS ? life : { ...life, rounds: life.rounds.with(round, steps) };
}

function nodeLives(troubles: readonly Trouble[]): fc.Arbitrary<NodeLife> {
  return fc.record({
    kind: oneOf("node"),
    bdSeq: oneOf(
      "counts",
      "counts",
      "counts",
      "always 0",
      "Will is one ahead",
      "Will is one behind",
    ),
    datesWill: fc.boolean(),
    buffer: oneOf("default", "kept", "apart"),
    // These are the specification's code, and Ignition's for "not connected" and for an error.
    badQuality: oneOf(0, -2147483126, -1073741056),
    ...traits(troubles, "node"),
  }).map(withoutSibling);
}

function withoutSibling<L extends Life>(life: L): L {
  const [first, ...later] = life.rounds;
  const rounds = [first.slice(0, 1), ...later];
  return {
    ...life,
    rounds: rounds.map((all) => all.map(({ move }) => ({ move, bySibling: false }))),
  };
}

/** Returns the lives that chance would seldom draw. Each has its episode beside one trouble. */
function rareLives(troubles: readonly Trouble[]): Life[] {
  const rounds = (first: Move[], round: number, episode: Move[]) =>
    troubles.map((_, i) => i === 0 ? first : i === round ? episode : [])
      .map((moves) => moves.map((move) => ({ move, bySibling: false })));
  const sensor = { ...PLAIN, kind: "status", user: "fleet", retains: false, qos: 1 } as const;
  return [...troubles.keys()].slice(1).flatMap((round): Life[] => [{
    ...sensor,
    clock: 2000,
    rounds: rounds(["boots"], round, ["reports heat", "boots", "reports cold"]),
  }, {
    ...sensor,
    rounds: rounds(["boots", "reports cold"], round, ["reports heat", "uploads its backlog"]),
  }, {
    kind: "node",
    clientIds: "random",
    clock: "keeps",
    bdSeq: "counts",
    datesWill: true,
    buffer: "apart",
    badQuality: 0,
    rounds: rounds(["boots", "dies"], round, ["hangs while connecting", "boots", "is noticed"]),
  }]);
}

/** Every history has each trouble. Both kinds of site play the same ones. */
export async function histories(count: number): Promise<History[]> {
  const all = [...TROUBLES, "outage"] as const;
  const many = { minLength: LIVES_OF_A_KIND, maxLength: LIVES_OF_A_KIND };
  const history = fc.shuffledSubarray([...all], { minLength: all.length }).chain((later) => {
    const troubles = ["none", ...later] as const;
    return fc.tuple(fc.array(statusLives(troubles), many), fc.array(nodeLives(troubles), many))
      .map((lives): History => ({ troubles, lives: [...lives.flat(), ...rareLives(troubles)] }));
  });
  const seed = seeded("the lives of devices").below(2 ** 31);
  return await fc.sample(history, { seed, numRuns: count, unbiased: true });
}

/** Returns a life's traits, and a line for each of its rounds. */
export function described({ rounds, ...traits }: Life, troubles: readonly Trouble[]): string {
  const lines = troubles.map((trouble, round) => {
    const moves = rounds[round].map(({ move, bySibling }) => bySibling ? `sibling ${move}` : move);
    return `  ${round} (${trouble}): ${moves.join(", ") || "nothing"}`;
  });
  return [`  ${JSON.stringify(traits)}`, ...lines].join("\n");
}
