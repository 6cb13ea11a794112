/** The machines of a plant, whose every act goes into the ledger. */
import { BadLink } from "../../bridge/peers.ts";
import type { BrokerProcess } from "../../support/broker_process.ts";
import type { Random } from "../../support/random.ts";
import { DeviceProcess } from "./device.ts";
import type { Ledger, OvenReading } from "./ledger.ts";

export type Heat = "hot" | "well" | "bad";

/** A device has a link of its own to the gateway. A spare process is ready for its next start. */
abstract class Device implements AsyncDisposable {
  readonly link: BadLink;
  process: DeviceProcess;
  #spare: DeviceProcess;

  constructor(
    readonly name: string,
    gateway: BrokerProcess,
    protected readonly ledger: Ledger,
    protected readonly random: Random,
  ) {
    this.link = new BadLink(gateway);
    [this.process, this.#spare] = [this.#spawn(), this.#spawn()];
  }

  #spawn(): DeviceProcess {
    return new DeviceProcess(this.program, this.link.port, this.name);
  }

  protected abstract get program(): "sparkplug_node" | "vehicle";

  protected abstract is(state: "dead" | "alive"): void;

  /** @param isSeen false if the gateway is down, and the device will be back as soon as it is */
  async kill(isSeen = true): Promise<void> {
    await this.process.kill();
    [this.process, this.#spare] = [this.#spare, this.#spawn()];
    if (isSeen) this.is("dead");
  }

  async cut(): Promise<void> {
    this.link.open = false;
    this.link.cut();
    await this.process.is("offline");
    this.is("dead");
  }

  async reconnect(): Promise<void> {
    this.link.open = true;
    await this.process.is("online");
    this.is("alive");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.process.kill(), this.#spare.kill()]);
    this.link[Symbol.dispose]();
  }
}

export class Line extends Device {
  #readings = 0;

  protected get program() {
    return "sparkplug_node" as const;
  }

  protected is(state: "dead" | "alive"): void {
    this.ledger.nodeIs(this.name, state);
  }

  /** The fan's speed is on the other side of the limit, so swapped columns change the alert. */
  #reading(heat: Heat): OvenReading {
    const [low, high] = [this.random.between(20, 249), this.random.between(251, 900)]
      .map((whole) => whole + ++this.#readings / 1_024);
    const [temperature, fan] = heat === "hot" ? [high, low] : [low, high];
    return { temperature, fan, isBad: heat === "bad" };
  }

  async #do(command: string, heat: Heat): Promise<void> {
    const reading = this.#reading(heat);
    await this.process.do(command, reading);
    this.ledger.measured(this.name, reading);
  }

  async start(heat: Heat): Promise<void> {
    await this.#do("start", heat);
    await this.reconnect();
  }

  async measure(...heats: Heat[]): Promise<void> {
    for (const heat of heats) await this.#do("measure", heat);
  }

  /** Measures, off line, a dip that is over when the node is back. It must not end the alert. */
  async coolUnseen(): Promise<void> {
    const reading = this.#reading("well");
    await this.process.do("measure", reading);
    this.ledger.stores(this.name, reading);
  }

  /** Takes the oven off its node and puts it back, with other aliases. */
  async replug(heat: Heat): Promise<void> {
    await this.process.do("unplug");
    this.ledger.ovenIs(this.name, "dead");
    await this.#do("plug", heat);
    this.ledger.ovenIs(this.name, "alive");
  }

  /**
   * Sends a reading whose aliases a broker cannot know. The ledger expects it from the birth that
   * the broker asks for. Both values are low, so that they raise no alert in either column.
   */
  async measureUnnamed(): Promise<void> {
    const reading = { ...this.#reading("well"), fan: 1 };
    await this.process.do("measure", reading);
    this.ledger.measured(this.name, reading);
  }
}

export class Vehicle extends Device {
  #readings = 0;

  protected get program() {
    return "vehicle" as const;
  }

  protected is(state: "dead" | "alive"): void {
    this.ledger.vehicleIs(this.name, state);
  }

  async start(): Promise<void> {
    await this.process.do("start");
    await this.reconnect();
  }

  async drive(): Promise<void> {
    const charge = this.random.between(5, 24) + ++this.#readings / 1_024;
    await this.process.do("measure", charge);
    this.ledger.charged(this.name, charge);
  }
}
