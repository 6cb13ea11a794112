/** Plays a history against a gateway and a centre, and compares what they say with the truth. */
import { WireClient } from "../../support/wire.ts";
import type { BrokerKind } from "./brokers.ts";
import type { Device, Scene } from "./device.ts";
import { exemptKind } from "./exemptions.ts";
import { hasOutage, hasRestart, type History, isFull, type Life, MOST_STEPS } from "./history.ts";
import { SparkplugNode } from "./node.ts";
import { GatewayAndCentre, type Place, PLACES } from "./site.ts";
import { situationsOf, situationsOfRemoved } from "./situations.ts";
import { StatusDevice } from "./status_device.ts";
import { type Truth, truthsOf } from "./truth.ts";
import { shownAt, TABLE_VIEWS, type View } from "./views.ts";

type Source = View | "a subscription";

/** What one broker has said of one truth, when a round had settled. */
export interface Verdict extends Pick<Truth, "of" | "holds"> {
  /** The place of its life in the history. */
  readonly life: number;
  readonly name: string;
  readonly round: number;
  readonly place: Place;
  /** `published` is said of the Will of a user who has been removed. */
  readonly claim: Truth["claim"] | "published";
  readonly wrongIn: readonly Source[];
  readonly exempt?: string;
  readonly situations: readonly string[];
}

export const isFault = ({ wrongIn, exempt }: Verdict) => wrongIn.length > 0 && !exempt;

export async function play(history: History, kind: BrokerKind): Promise<Verdict[]> {
  const scene = { round: 0, trouble: "none", moments: 0 } as Scene;
  const lives = history.lives.map((life, i) => devicesOf(life, `d${i}`, scene));
  const users = new Set(lives.flat().filter(isStatus).flatMap(({ user }) => user ?? []));
  await using _ = scene.site = await GatewayAndCentre.start(kind, [...users.add("fleet")]);
  using player = new Player(history, lives, scene);
  for (const round of history.troubles.keys()) await player.play(round);
  return player.verdicts;
}

const isStatus = (device: Device) => device instanceof StatusDevice;

function devicesOf(life: Life, name: string, scene: Scene): Device[] {
  if (life.kind === "node") return [new SparkplugNode(life, name, scene)];
  const first = new StatusDevice(life, name, false, scene);
  if (life.sibling === "none") return [first];
  first.sibling = new StatusDevice(life, name, true, scene);
  first.sibling.sibling = first;
  return [first, first.sibling];
}

class Player implements Disposable {
  readonly verdicts: Verdict[] = [];
  readonly #devices: readonly Device[];
  /** Subscribes to the status topics while storage is full. */
  #witness: WireClient | undefined;

  constructor(
    private readonly history: History,
    private readonly lives: readonly (readonly Device[])[],
    private readonly scene: Scene,
  ) {
    this.#devices = lives.flat();
  }

  async play(round: number): Promise<void> {
    const { history: { troubles }, scene, scene: { site } } = this;
    const trouble = troubles[round];
    Object.assign(scene, { round, trouble });
    if (hasOutage(trouble)) site.cutUplink();
    if (trouble === "restart of the centre") await site.restartCentre();
    if (isFull(trouble)) await this.#fill();
    if (hasRestart(trouble)) {
      await site.restartGateway();
      for (const device of this.#devices) device.cutOff("restart");
    }
    await site.catchUp();
    for (let i = 0; i < MOST_STEPS; i++) await this.#step(i);
    const removed = trouble === "removals at full storage" ? await this.#remove() : [];
    await Promise.all(this.#devices.map((device) => device.ping()));
    await site.settle();
    const waited = await this.#willsHeard();
    this.#witness?.close();
    this.#witness = undefined;
    for (const device of removed) this.#judgeRemoved(device, waited);
    await site.pass(6_000, 300);
    await Promise.all(PLACES.map((place) => this.#judge(place, waited)));
  }

  async #step(i: number): Promise<void> {
    const { site, round } = this.scene;
    await Promise.all(this.lives.map(async (devices) => {
      const step = devices[0].life.rounds[round][i];
      for (const [n, device] of devices.entries()) {
        await device.make(n === Number(step?.bySibling) ? step.move : undefined);
      }
    }));
    await site.catchUp();
    for (const device of await this.#willsHeard()) device.willsThatFitted.push(device.moment());
    await site.pass(1_000);
  }

  async #fill(): Promise<void> {
    await this.scene.site.fill();
    this.#witness = await WireClient.connected(this.scene.site.port);
    await this.#witness.subscribe({ subscriptions: [{ filter: "status/#", retainHandling: 2 }] });
    await this.#witness.expect("suback");
  }

  /** Returns the devices whose Wills the witness has got since it was last asked. */
  async #willsHeard(): Promise<StatusDevice[]> {
    const heard: StatusDevice[] = [];
    await this.#witness?.pingreq();
    while (this.#witness !== undefined) {
      const packet = await this.#witness.next();
      if (packet.type !== "publish") break;
      const { id, state } = JSON.parse(new TextDecoder().decode(packet.payload));
      if (state !== "offline") continue;
      const all = this.#devices.filter(isStatus);
      heard.push(...all.filter((device) => device.topic === packet.topic && device.id === id));
    }
    return heard;
  }

  async #remove(): Promise<StatusDevice[]> {
    const removed = this.#devices.filter(isStatus).filter(({ life }) => life.isRemoved);
    await this.scene.site.removeUsers(removed.map(({ user }) => user!));
    for (const device of removed) device.cutOff("removal");
    await this.#willsHeard();
    return removed;
  }

  #judgeRemoved(device: StatusDevice, waited: readonly Device[]): void {
    this.#note(device, {
      of: "device",
      claim: "published",
      holds: false,
      place: "gateway",
      wrongIn: waited.includes(device) ? ["a subscription"] : [],
      situations: situationsOfRemoved(device),
    });
  }

  /** @param waited the devices whose Wills came when storage had room again */
  async #judge(place: Place, waited: readonly Device[]): Promise<void> {
    const { site, trouble } = this.scene;
    // Queries take most of the time, so they are asked only where the round's trouble has struck.
    const isAtCentre = hasOutage(trouble) || trouble === "restart of the centre";
    const withTables = isAtCentre === (place === "centre");
    const { dead, hot } = await shownAt(site, place, withTables);
    for (const truth of this.#devices.flatMap(truthsOf)) {
      const { device, of, claim, holds, key } = truth;
      const views = ["alert", ...claim === "dead" && withTables ? TABLE_VIEWS : []] as const;
      const wrongIn: Source[] = views.filter((view) =>
        (claim === "hot" ? hot : dead[view]).has(key) !== holds
      );
      if (place === "gateway" && claim === "dead" && !holds && waited.includes(device)) {
        wrongIn.push("a subscription");
      }
      const exempt = exemptKind(truth, place);
      const situations = exempt === undefined ? situationsOf(truth) : [];
      this.#note(device, { of, claim, holds, place, wrongIn, exempt, situations });
    }
  }

  #note(device: Device, verdict: Omit<Verdict, "life" | "name" | "round">): void {
    const life = this.lives.findIndex((devices) => devices.includes(device));
    this.verdicts.push({ ...verdict, life, name: device.name, round: this.scene.round });
  }

  [Symbol.dispose](): void {
    this.#witness?.close();
    for (const device of this.#devices) device[Symbol.dispose]();
  }
}
