/** Zigbee2MQTT itself, with the imitated radio of zigbee2mqtt.mjs. */
import assert from "node:assert/strict";
import { fileURLToPath } from "node:url";
import { within } from "../../support/wait.ts";
import { TextLineStream } from "../lines.ts";

const INSTALLED = fileURLToPath(new URL("../../../.interop/zigbee2mqtt/", import.meta.url));
const START_MS = 120_000;

/** A frame of the Zigbee Cluster Library, with zigbee-herdsman's names. It has to cause a state. */
export interface Frame {
  readonly endpoint?: number;
  readonly cluster: string;
  /** Without one, the frame is a report, and `fields` are its attributes. */
  readonly command?: string;
  readonly fields: Readonly<Record<string, number>>;
}

export interface PairedDevice {
  readonly name: string;
  /** The model and the vendor are those that the device told when it was paired. */
  readonly model: string;
  readonly vendor?: string;
  readonly endpoints?: readonly number[];
  /** How long before the start it was last heard. */
  readonly silentHours?: number;
  /** What it sends after the start. */
  readonly frames?: readonly Frame[];
}

export const WITH_DISCOVERY = { homeassistant: { enabled: true }, availability: { enabled: true } };

export class Zigbee2Mqtt implements AsyncDisposable {
  private constructor(
    private readonly child: Deno.ChildProcess,
    /** The sizes of the payloads, by topic. */
    readonly retained: ReadonlyMap<string, number>,
  ) {}

  /**
   * Returns when the broker has the announcements and the states.
   * @param settings top-level keys of its `configuration.yaml`, with at least `mqtt`
   */
  static async start(directory: string, settings: object, devices: readonly PairedDevice[]) {
    await using stack = new AsyncDisposableStack();
    const child = stack.use(new Deno.Command(`${INSTALLED}node/bin/node`, {
      args: [
        fileURLToPath(new URL("zigbee2mqtt.mjs", import.meta.url)),
        `${INSTALLED}node_modules/zigbee2mqtt/package.json`,
        JSON.stringify({ settings, devices }),
      ],
      env: { ZIGBEE2MQTT_DATA: directory },
      stdout: "piped",
    }).spawn());
    const lines = child.stdout.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream()).getReader();
    const { value } = await within("Zigbee2MQTT to start", lines.read(), START_MS);
    assert.ok(value, "Zigbee2MQTT ended");
    await lines.cancel();
    const retained = new Map<string, number>(JSON.parse(value));
    stack.move();
    return new Zigbee2Mqtt(child, retained);
  }

  /** Ends it without a DISCONNECT, so that its Will is published. */
  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.child.status;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.child[Symbol.asyncDispose]();
  }
}
