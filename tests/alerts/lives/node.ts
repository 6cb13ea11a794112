/** A Sparkplug node with one device, its PLC, which measures a temperature. */
import { fields, INT32 } from "../../ingest/sparkplug.ts";
import type { ConnectOptions } from "../../support/mqtt_bytes.ts";
import { Device, type Moment } from "./device.ts";
import type { Move, NodeLife } from "./history.ts";
import { COLD, HOT } from "./site.ts";

export type MessageType = "NBIRTH" | "NDATA" | "NDEATH" | "DBIRTH" | "DDATA" | "DDEATH";

/** A bridge sends fewer messages of one topic before the next topic has its turn. */
const MUCH = 40;

export class SparkplugNode extends Device<NodeLife> {
  hasPlc = true;
  /** Its messages without its Wills. */
  readonly sent: (Moment & { readonly type: MessageType })[] = [];
  #seq = 0;
  #bdSeq = 0;

  topicOf(type: MessageType): string {
    return `spBv1.0/${this.life.buffer}/${type}/${this.name}${type[0] === "D" ? "/plc" : ""}`;
  }

  protected login(): ConnectOptions {
    const { bdSeq, datesWill } = this.life;
    this.#bdSeq = bdSeq === "always 0" ? 0 : this.connections.length + 1;
    const ahead = bdSeq === "Will is one ahead" ? 1 : bdSeq === "Will is one behind" ? -1 : 0;
    const at = datesWill ? this.time() : undefined;
    const payload = fields({ 1: at, 2: metric("bdSeq", this.#bdSeq + ahead, at) });
    return { will: { topic: this.topicOf("NDEATH"), payload, qos: 1 } };
  }

  protected async announce(): Promise<void> {
    this.#seq = 0;
    await this.#send("NBIRTH", "bdSeq", this.#bdSeq);
    if (this.hasPlc) await this.#measure("DBIRTH");
  }

  protected async report(value: number): Promise<void> {
    await this.#send("NDATA", "load", this.sent.length);
    if (this.hasPlc) await this.#measure("DDATA", value);
  }

  protected async makeOwn(move: Move): Promise<void> {
    if (!this.isConnected) return;
    if (move === "is reborn") return await this.announce();
    if (this.hasPlc === (move === "finds its PLC")) return;
    switch (move) {
      case "finds its PLC":
        this.hasPlc = true;
        return await this.#measure("DBIRTH");
      case "loses its PLC":
        this.hasPlc = false;
        return void await this.#send("DDEATH");
      case "reports much":
        for (let i = this.life.buffer === "kept" ? MUCH : 1; i > 0; i--) {
          await this.#measure("DDATA");
        }
        return;
      case "reports badly":
        return void await this.#send(
          "DDATA",
          "T",
          this.reading?.value === HOT ? 0 : HOT,
          this.life.badQuality,
        );
      default:
        throw new Error(`no node ${move}`);
    }
  }

  async #measure(type: MessageType, value = this.reading?.value ?? COLD): Promise<void> {
    this.readings.push({ value, sent: await this.#send(type, "T", value) });
  }

  async #send(type: MessageType, name?: string, value?: number, quality?: number) {
    const at = this.time();
    const payload = fields({ 1: at, 2: name && metric(name, value!, at, quality), 3: this.#seq });
    this.#seq = (this.#seq + 1) % 256;
    const moment = await this.publish({ topic: this.topicOf(type), payload });
    this.sent.push({ ...moment, type });
    return moment;
  }
}

function metric(name: string, value: number, at?: number, quality?: number): Uint8Array {
  const properties = quality === undefined
    ? undefined
    : fields({ 1: "Quality", 2: fields({ 1: INT32, 3: quality }) });
  return fields({ 1: name, 3: at, 4: INT32, 9: properties, 10: value });
}
