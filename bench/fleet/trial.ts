/** One centre with its gateways, and the parts of the measurement. Each part adds to `figures`. */
import assert from "node:assert/strict";
import { published } from "../../tests/support/clients.ts";
import { sleep, within } from "../../tests/support/wait.ts";
import {
  median,
  peakResidentBytes,
  residentBytes,
  threadMicros,
  whole,
  writtenBytes,
} from "../support/measure.ts";
import { Centre, gatewayName } from "./centre.ts";
import { type Gateway, READING_EVERY_MS, Readings, realGateway } from "./gateways.ts";
import { Observations, type StandIn, standIns } from "./stand_in.ts";

const MIB = 2 ** 20;
const LONGEST_WAIT_MS = 600_000;
const TELL_EVERY_MS = 30_000;
/** A fleet is installed bit by bit. Only after the kill do all its gateways connect at once. */
const JOINING_AT_ONCE = 100;
/** Each gateway adds so many of the readings that are stored beforehand in one turn. */
const FILLING_STEP = 5;

export class Trial implements AsyncDisposable {
  readonly figures = new Map<string, string>();
  readonly #readings = new Readings();
  readonly #seen = new Observations();
  #gateways: Gateway[] = [];
  #standIns: StandIn[] = [];

  private constructor(private readonly centre: Centre, private readonly names: string[]) {}

  static async start(gateways: number, executable: string, manual?: string): Promise<Trial> {
    const names = Array.from({ length: gateways }, (_, at) => gatewayName(at));
    return new Trial(await Centre.start(gateways, executable, manual), names);
  }

  async connectStandIns(stored: number): Promise<void> {
    const all = this.#gateways = this.#standIns = standIns(this.centre, this.names, this.#seen);
    for (const [at, gateway] of all.entries()) {
      await this.#until("a first connection", () => all[at - JOINING_AT_ONCE]?.isUp ?? true);
      gateway.connect();
    }
    await this.#caughtUp();
    while (this.#readings.count < stored) {
      for (const gateway of all) this.#readings.add(gateway, FILLING_STEP);
      await this.#caughtUp();
    }
  }

  async connectRealGateways(): Promise<void> {
    for (const name of this.names) this.#gateways.push(await realGateway(this.centre, name));
  }

  startReadings(): void {
    this.#readings.start(this.#gateways);
  }

  async steady(seconds: number): Promise<void> {
    const { figures } = this;
    const [spent, before] = [this.#meter(), this.#readings.count];
    this.#seen.delaysMs = [];
    await sleep(seconds * 1_000);
    const [{ bytes, ms, threadsMs, elapsedMs }, count] = [spent(), this.#readings.count - before];
    figures.set("bytes written a reading", whole(bytes / count));
    figures.set("processor ms a reading", (ms / count).toFixed(3));
    figures.set(
      "  loop, workers, runtime",
      threadsMs.map((ms) => (ms / count).toFixed(2)).join(" "),
    );
    figures.set("cores", (ms / elapsedMs).toFixed(3));
    figures.set("resident MiB", whole(residentBytes(this.centre.process.pid) / MIB));
    const delays = this.#seen.delaysMs;
    if (delays.length > 0) figures.set("median ms to PUBACK", whole(median(delays)));
  }

  /** Sends commands to one gateway after the other, two in a second, while the readings go on. */
  async commands(count: number): Promise<void> {
    using office = await this.centre.office();
    const spent = this.#meter();
    const delays = [];
    for (let n = 0; n < count; n++) {
      const [sentAt, pause] = [performance.now(), sleep(400 + Math.random() * 200)];
      const arrived = new Promise<void>((resolve) => this.#seen.commanded = resolve);
      await published(office, `sites/${this.names[n % this.names.length]}/commands/valve`, "open");
      await within("a command", arrived, LONGEST_WAIT_MS);
      delays.push(performance.now() - sentAt);
      await pause;
    }
    const { bytes, ms, elapsedMs } = spent();
    this.figures.set("median ms of a command", whole(median(delays)));
    this.figures.set("  cores meanwhile", (ms / elapsedMs).toFixed(3));
    const readings = this.names.length * elapsedMs / READING_EVERY_MS;
    this.figures.set("  bytes a reading meanwhile", whole(bytes / readings));
  }

  async backlog(count: number): Promise<void> {
    const spent = this.#meter();
    this.#readings.add(this.#standIns[0], count);
    await this.#caughtUp();
    this.figures.set("one gateway's backlog, a second", whole(count / spent().elapsedMs * 1_000));
  }

  async kill(): Promise<void> {
    const { figures, centre: { process } } = this;
    const seen = this.#seen;
    figures.set("peak MiB before the kill", whole(peakResidentBytes(process.pid) / MIB));
    const killedAt = performance.now();
    await process.kill();
    await this.#until("the links to end", () => !this.#standIns.some(({ isUp }) => isUp));
    seen.losses.clear();
    seen.dropped -= this.names.length;
    process.launch();
    await this.#until("all gateways to be up", () => this.#standIns.every(({ isUp }) => isUp));
    await this.#caughtUp();
    figures.set("s until all are back", ((performance.now() - killedAt) / 1_000).toFixed(1));
    figures.set("  processor s", (sum(threadMicros(process.pid)) / 1e6).toFixed(1));
    for (const [reason, count] of seen.losses) {
      figures.set(`  ${reason}`, whole(count));
    }
  }

  /** @throws AssertionError unless each reading is stored once */
  async count(): Promise<void> {
    const { figures, centre } = this;
    const { count } = this.#readings;
    this.#readings.stop();
    if (this.#standIns.length > 0) await this.#caughtUp();
    else await this.#until("the last readings", () => centre.readings().different >= count);
    const { stored, different } = centre.readings();
    figures.set("peak MiB", whole(peakResidentBytes(centre.process.pid) / MIB));
    figures.set("links lost to a running centre", whole(this.#seen.dropped));
    figures.set("readings", whole(count));
    const size = Deno.statSync(`${centre.process.directory}/saguin.db`).size;
    figures.set("database MiB", whole(size / MIB));
    assert.deepEqual({ lost: count - different, twice: stored - different }, { lost: 0, twice: 0 });
  }

  /** Returns a function that says what the centre has used since this call. */
  #meter() {
    const { pid } = this.centre.process;
    const [at, written, micros] = [performance.now(), writtenBytes(pid), threadMicros(pid)];
    return () => {
      const threadsMs = threadMicros(pid).map((now, at) => (now - micros[at]) / 1_000);
      const bytes = writtenBytes(pid) - written;
      return { elapsedMs: performance.now() - at, bytes, threadsMs, ms: sum(threadsMs) };
    };
  }

  /** Waits until all stand-ins are up, and the readings that they have now are acknowledged. */
  #caughtUp(): Promise<void> {
    const now = Date.now();
    const isDone = ({ isUp, waitsSince }: StandIn) => isUp && waitsSince > now;
    return this.#until("all gateways", () => this.#standIns.every(isDone));
  }

  async #until(what: string, isDone: () => boolean): Promise<void> {
    const began = performance.now();
    for (let toldAt = began; !isDone(); await sleep(20)) {
      if (performance.now() - toldAt < TELL_EVERY_MS) continue;
      toldAt = performance.now();
      const up = this.#standIns.filter(({ isUp }) => isUp).length;
      const losses = [...this.#seen.losses].map(([reason, count]) => `${count} ${reason}`);
      console.error([`waiting for ${what}: ${up} are up`, ...losses].join("; "));
      assert(toldAt - began < LONGEST_WAIT_MS, this.centre.process.lines.slice(-20).join("\n"));
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#readings.stop();
    for (const gateway of this.#gateways) await gateway[Symbol.asyncDispose]();
    await this.centre[Symbol.asyncDispose]();
  }
}

function sum(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value);
}
