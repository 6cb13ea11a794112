/** A reader that disconnects at a PUBREL that it does not know, as rumqttc and coreMQTT do. */
import type { ServerPacket } from "../../../support/mqtt_bytes.ts";
import { TurnedAway } from "./client.ts";
import { MqttReader } from "./mqtt_reader.ts";

/** Each of the two kills may bring two. */
const MOST_DISCONNECTS = 4;

export class StrictReader extends MqttReader {
  protected override handle(packet: ServerPacket): void {
    if (packet.type !== "pubrel" || this.held.includes(packet.packetId)) {
      return super.handle(packet);
    }
    const { ledger } = this.run;
    ledger.step(`${this.name} disconnects at the PUBREL of ${packet.packetId}`);
    if (++this.unknownPubrels > MOST_DISCONNECTS) {
      ledger.fail(`${this.name} keeps disconnecting`);
      this.wanted = false;
    }
    throw new TurnedAway("an unknown PUBREL");
  }

  /** The broker cannot tell which of the restored PUBRELs it knows, and may leave out all of them. */
  protected override isOwedPubrel(): boolean {
    return false;
  }
}
