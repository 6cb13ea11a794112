/** An MQTT connection with a session that the broker has to keep. */
import { encodeConnect, type Level, type ServerPacket } from "../../../support/mqtt_bytes.ts";
import { WireClient } from "../../../support/wire.ts";
import type { Run } from "../run.ts";
import { Client, FOREVER_MS, PASSWORD, TRUSTED_USER, TurnedAway } from "./client.ts";

const MONTH_SECONDS = 30 * 86_400;

export interface MqttOptions {
  /** It is the client id too. */
  readonly name: string;
  readonly level?: Level;
  readonly user?: string;
  /** The default is the port of the broker under test. */
  readonly port?: number;
  /** Seconds; the default is 30 days. With 0 each connection has a new session. */
  readonly sessionExpiry?: number;
  readonly receiveMaximum?: number;
}

export abstract class MqttClient extends Client<WireClient> {
  protected readonly level: Level;
  #hasSession = false;

  constructor(run: Run, private readonly options: MqttOptions) {
    super(run, options.name);
    this.level = options.level ?? 5;
  }

  /** Runs after each CONNACK, and sets `online` when the client is ready. */
  protected abstract connected(sessionPresent: boolean): void;
  protected abstract handle(packet: ServerPacket): void;

  protected sessionLost(): void {
    this.run.ledger.fail(`${this.name} was told that its session is gone`);
  }

  protected override open(): Promise<WireClient> {
    return WireClient.open(this.options.port ?? this.run.place.port, this.level);
  }

  protected override async serve(socket: WireClient): Promise<void> {
    const { user = TRUSTED_USER, sessionExpiry = MONTH_SECONDS, receiveMaximum } = this.options;
    this.write(encodeConnect({
      level: this.level,
      clientId: this.name,
      cleanStart: sessionExpiry === 0,
      userName: user,
      password: PASSWORD,
      properties: receiveMaximum ? { sessionExpiry, receiveMaximum } : { sessionExpiry },
    }));
    for (;;) {
      const packet = await socket.next(FOREVER_MS);
      if (!this.isCurrent(socket)) return;
      if (packet.type === "disconnect" || (packet.type === "connack" && packet.reasonCode !== 0)) {
        throw new TurnedAway(describeAnswer(packet));
      }
      if (packet.type !== "connack") {
        this.handle(packet);
        continue;
      }
      if (this.#hasSession && !packet.sessionPresent) this.sessionLost();
      this.#hasSession = sessionExpiry > 0;
      this.connected(packet.sessionPresent);
    }
  }
}

export function describeAnswer(packet: Extract<ServerPacket, { reasonCode: number }>): string {
  const { type, reasonCode, properties: { reasonString = "" } } = packet;
  return `${type.toUpperCase()} 0x${reasonCode.toString(16)} ${reasonString}`.trim();
}
