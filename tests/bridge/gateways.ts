/** Light stand-ins for gateways, and a link that shows the reports of real ones. */
import type { Socket } from "node:net";
import { HEALTH_TOPIC } from "../../src/broker/peers/gateways/health_format.ts";
import { VERSION } from "../../src/version.ts";
import { WireClient } from "../support/wire.ts";
import { BadLink } from "./peers.ts";
import { GREETING } from "./greeting.ts";

export const LIST = "sessions/gateways";

export function standIn({ port }: { port: number }, clientId: string) {
  return WireClient.connected(port, { clientId, properties: { userProperties: GREETING } });
}

/** Returns when the centre has read the report. A text is sent as it is. */
export async function tell(gateway: WireClient, report: object | string = {}): Promise<void> {
  const payload = typeof report === "string"
    ? report
    : JSON.stringify({ version: VERSION, ...report });
  await gateway.publish({ topic: HEALTH_TOPIC, payload, qos: 0 });
  await gateway.pingreq();
  await gateway.expect("pingresp");
}

export class TappedLink extends BadLink {
  #sent = "";

  protected override serve(near: Socket): void {
    near.on("data", (bytes) => this.#sent += bytes);
    super.serve(near);
  }

  get reports(): object[] {
    return (this.#sent.match(/\{"version".*?\}/g) ?? []).map((each) => JSON.parse(each));
  }
}
