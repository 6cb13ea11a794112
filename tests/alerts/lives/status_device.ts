/** A device that says `online` on a topic, on which its Will says `offline`. */
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { WireClient } from "../../support/wire.ts";
import { Device, type Moment, type Scene } from "./device.ts";
import type { Move, StatusLife } from "./history.ts";
import { COLD, PASSWORD } from "./site.ts";

export class StatusDevice extends Device<StatusLife> {
  sibling: StatusDevice | undefined;
  /** When it has said `online`. */
  readonly announced: Moment[] = [];
  /** When a subscriber got one of its Wills although storage was full. */
  readonly willsThatFitted: Moment[] = [];
  /** When another program last published on its topic. */
  writtenAbout: Moment | undefined;
  uploaded: Moment | undefined;
  readonly table: "dated" | "undated";
  readonly topic: string;
  readonly readingsTopic: string;
  /** Tells it from its sibling. */
  readonly id: string | undefined;
  readonly user: string | undefined;

  /** @param first the name of the first sibling */
  constructor(life: StatusLife, first: string, isSecond: boolean, scene: Scene) {
    super(life, isSecond ? `${first}b` : first, scene);
    const isAlone = life.sibling === "none";
    this.table = life.dates === "nothing" ? "undated" : "dated";
    this.topic = `status/${this.table}/${isAlone ? "alone" : "shared"}/${first}`;
    this.readingsTopic = `readings/${this.name}`;
    this.id = isAlone ? undefined : this.name;
    this.user = isSecond && life.sibling === "of another user"
      ? this.name
      : { own: first, fleet: "fleet", anonymous: undefined }[life.user];
  }

  protected login(): ConnectOptions {
    // This Will is to wait for room, so it must not fit into a gap.
    const padding = this.life.isRemoved ? "x".repeat(10_000) : undefined;
    const payload = this.#said({ state: "offline", padding }, this.life.dates === "everything");
    return { ...this.#credentials(), will: { ...this.#onTopic(payload), qos: 1 } };
  }

  protected async announce(): Promise<void> {
    const payload = this.#said({ state: "online" });
    this.announced.push(await this.publish({ ...this.#onTopic(payload), qos: this.life.qos }));
  }

  protected async report(value: number): Promise<void> {
    if (this.life.repeatsState) await this.announce();
    const payload = JSON.stringify({ ts: this.#date(), temp: value });
    const sent = await this.publish({ topic: this.readingsTopic, payload, qos: this.life.qos });
    this.readings.push({ value, sent });
  }

  protected async makeOwn(move: Move): Promise<void> {
    if (move === "uploads its backlog") return await this.#upload();
    if (move !== "is written about") throw new Error(`only a node ${move}`);
    const { site } = this.scene;
    using program = await WireClient.connected(site.port, this.#credentials());
    const payload = JSON.stringify({ ts: new Date(site.now()), note: "inspected" });
    await program.publish({ ...this.#onTopic(payload), qos: 1, packetId: 1 });
    await program.expect("puback");
    await program.disconnect();
    this.writtenAbout = this.moment();
  }

  async #upload(): Promise<void> {
    for (const minute of this.isConnected ? [1, 11, 21] : []) {
      const payload = JSON.stringify({ ts: Date.UTC(2000, 0, 1, 0, minute), temp: COLD });
      this.uploaded = await this.publish({ topic: this.readingsTopic, payload, qos: 1 });
    }
  }

  #credentials(): ConnectOptions {
    return this.user === undefined ? {} : { userName: this.user, password: PASSWORD };
  }

  #onTopic(payload: string) {
    return { topic: this.topic, payload, retain: this.life.retains };
  }

  #said(what: object, isDated = this.life.dates !== "nothing"): string {
    return JSON.stringify({ ts: isDated ? this.#date() : undefined, id: this.id, ...what });
  }

  #date(): string {
    return new Date(this.time()).toISOString();
  }
}
