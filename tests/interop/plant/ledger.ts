/** Knows what the devices measured and when they died, and says which alerts that must give. */
import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import type { BrokerProcess } from "../../support/broker_process.ts";
import { until } from "../../support/wait.ts";
import { manualDocument, select, told } from "./manual.ts";

const { hot, battery } = manualDocument().alerts.rules;

export interface OvenReading {
  /** No two are the same, and none equals a `fan`. */
  readonly temperature: number;
  readonly fan: number;
  /** The probe has failed, so the node sends 0 with bad quality. */
  readonly isBad?: boolean;
}

export class Ledger {
  readonly #alerts: Record<string, string[]> = {};
  readonly #ovens = new Set<string>();
  readonly #charges = new Set<string>();

  #holds(alert: string, holds: boolean): void {
    if (holds === (this.#alerts[alert]?.at(-1) === "firing")) return;
    (this.#alerts[alert] ??= []).push(holds ? "firing" : "resolved");
  }

  /** Notes a reading that must be stored, but says nothing about the present. */
  stores(node: string, { temperature, fan, isBad }: OvenReading): void {
    this.#ovens.add(`${node} ${isBad ? null : temperature} ${fan}`);
  }

  /** Expects none of the values so far, which a broker that joins now cannot have. */
  forgetValues(): void {
    this.#ovens.clear();
  }

  measured(node: string, reading: OvenReading): void {
    this.stores(node, reading);
    if (reading.isBad) return;
    this.#holds(`hot/spBv1.0/dairy/DDATA/${node}/oven`, reading.temperature > hot.above);
  }

  nodeIs(node: string, state: "dead" | "alive"): void {
    this.#holds(`node_dead/spBv1.0/dairy/NDEATH/${node}`, state === "dead");
  }

  ovenIs(node: string, state: "dead" | "alive"): void {
    this.#holds(`device_dead/spBv1.0/dairy/DDEATH/${node}/oven`, state === "dead");
  }

  vehicleIs(vehicle: string, state: "dead" | "alive"): void {
    this.#holds(`vehicle_lost/uagv/v2/acme/${vehicle}/connection`, state === "dead");
  }

  charged(vehicle: string, charge: number): void {
    this.#charges.add(`${vehicle} ${charge}`);
    this.#holds(`battery/uagv/v2/acme/${vehicle}/state`, charge < battery.below);
  }

  get changes(): number {
    return Object.values(this.#alerts).flat().length;
  }

  /** Waits until the broker has each value in its column, and has told these alerts and no other. */
  async agrees(broker: BrokerProcess, when: string): Promise<void> {
    const lines = (sql: string) =>
      new Set(select(broker, sql).map((row) => row.map(String).join(" ")));
    const found = () => ({
      alerts: told(broker),
      missing: [
        ...this.#ovens.difference(
          lines(`SELECT node, temperature, doc ->> '$.metrics."Oven/Fan"' FROM sparkplug`),
        ),
        ...this.#charges.difference(lines("SELECT vehicle, charge FROM vehicles")),
      ],
    });
    const expected = { alerts: this.#alerts, missing: [] };
    try {
      await until(when, () => isDeepStrictEqual(found(), expected), undefined, 25);
    } catch (error) {
      console.log(`The ledger disagrees ${when}.\n${broker.lines.slice(-30).join("\n")}`);
      assert.deepEqual(found(), expected);
      throw error;
    }
  }
}
