/**
 * A ledger of equal commands from a peer that always takes the lowest free packet identifier, over a link
 * that falls silent. Nothing tells the commands apart, so the ledger counts the records after each packet.
 */
import assert from "node:assert/strict";
import * as fc from "fast-check";
import { rounds } from "../support/campaign.ts";
import { seeded } from "../support/random.ts";
import { InProcessServer } from "../support/server.ts";
import { ANSWER_MS, until } from "../support/wait.ts";
import { ScriptedPeer } from "./peers.ts";
import { rule, to } from "./sites.ts";

/** The last two have a `saguin-id`. The broker's own memory of ids takes no long one. */
const COMMANDS = ["QoS 1", "QoS 2", "id", "long id"] as const;
const FAULTS = ["silence", "lost answers", "reconnect"] as const;
type Step = (typeof COMMANDS)[number] | (typeof FAULTS)[number];

interface Command {
  readonly qos: 1 | 2;
  readonly id: string | undefined;
  arrived: boolean;
}

class Ledger {
  readonly #inFlight = new Map<number, Command>();
  #link: "sound" | "silence" | "lost answers" = "sound";
  #commands = 0;

  constructor(private readonly peer: ScriptedPeer, private readonly gateway: InProcessServer) {}

  async play(steps: readonly Step[]): Promise<void> {
    this.#inFlight.clear();
    await this.#reconnect(false);
    for (const step of [...steps, "reconnect"] as const) {
      if (step === "reconnect") await this.#reconnect(true);
      else if (step === "silence" || step === "lost answers") {
        // A TCP connection delivers nothing that follows a lost packet.
        if (this.#link !== "silence") this.#link = step;
      } else await this.#command(step);
    }
    assert.equal(this.#inFlight.size, 0);
  }

  async #command(kind: (typeof COMMANDS)[number]): Promise<void> {
    let packetId = 1;
    while (this.#inFlight.has(packetId)) packetId++;
    const length = kind === "long id" ? 200 : 1;
    const id = kind.endsWith("id") ? String(++this.#commands).padStart(length, "0") : undefined;
    const qos = kind === "QoS 2" ? 2 : 1;
    this.#inFlight.set(packetId, { qos, id, arrived: false });
    await this.#send(packetId, false);
  }

  async #send(packetId: number, dup: boolean): Promise<void> {
    if (this.#link === "silence") return;
    const command = this.#inFlight.get(packetId)!;
    const { qos, id, arrived } = command;
    const before = this.#stored;
    const properties = id === undefined ? undefined : { userProperties: { "saguin-id": id } };
    this.peer.deliver(packetId, "log/gate", "OPEN", { qos, dup, properties });
    await this.#answer(qos === 1 ? "puback" : "pubrec", packetId);
    const added = this.#stored - before;
    if (!arrived) assert.equal(added, 1, "a new command is acknowledged but not stored");
    else if (qos === 2 || id !== undefined) assert.equal(added, 0, "a repeat is stored");
    command.arrived = true;
    if (this.#link === "lost answers") return;
    if (qos === 2) {
      this.peer.send({ cmd: "pubrel", messageId: packetId });
      await this.#answer("pubcomp", packetId);
    }
    this.#inFlight.delete(packetId);
  }

  get #stored(): number {
    return this.gateway.payloads("log").length;
  }

  async #answer(cmd: "puback" | "pubrec" | "pubcomp", packetId: number): Promise<void> {
    const { messageId } = await until(cmd, () => this.#take(cmd), ANSWER_MS, 1);
    assert.equal(messageId, packetId);
  }

  #take(cmd: string) {
    return this.peer.packets.splice(0).find((each) => each.cmd === cmd);
  }

  async #reconnect(sessionPresent: boolean): Promise<void> {
    this.peer.connack = { sessionPresent };
    this.peer.cut();
    this.peer.packets.length = 0;
    const connected = () => {
      this.gateway.time.passAtOnce(10);
      return this.#take("connect");
    };
    await until("the bridge", connected, ANSWER_MS, 1);
    this.#link = "sound";
    for (const packetId of [...this.#inFlight.keys()]) await this.#send(packetId, true);
  }
}

const EXAMPLES: Step[][] = [
  ["QoS 1", "silence", "QoS 1"],
  ["QoS 2", "silence", "QoS 2"],
  // Over MQTT 3.1.1, these are more than the bridge's `receive_maximum`.
  ["lost answers", ...Array(6).fill("QoS 2")],
];

function gatewayOf(peer: ScriptedPeer, settings: object = {}): Promise<InProcessServer> {
  const up = to(peer, [rule("in", "log/#")], { connect_timeout: "1m", ...settings });
  return InProcessServer.start({
    channels: "log: {type: append}",
    more: `bridges: ${JSON.stringify({ up })}`,
  });
}

for (const [version, receiveMaximum] of [["3.1.1", 2], ["5", 64]] as const) {
  Deno.test(`D18.57 no command is lost under a reused identifier, and QoS 2 comes once: MQTT ${version}`, async () => {
    using peer = new ScriptedPeer();
    await using gateway = await gatewayOf(peer, {
      protocol_version: version,
      receive_maximum: receiveMaximum,
    });
    await peer.got("subscribe", 1);
    const ledger = new Ledger(peer, gateway);
    const commands = version === "5" ? COMMANDS : COMMANDS.slice(0, 2);
    const step = fc.oneof(fc.constantFrom(...commands), fc.constantFrom(...FAULTS));
    await fc.assert(
      fc.asyncProperty(fc.array(step, { minLength: 8, maxLength: 20 }), (all) => ledger.play(all)),
      {
        seed: seeded(`reused identifiers ${version}`).seed,
        numRuns: rounds(8, 15),
        examples: EXAMPLES.map((steps): [Step[]] => [steps]),
      },
    );
  });
}

Deno.test("D18.57 after the PUBACK, one connection's resend is a repeat only of its own first try", async () => {
  using peer = new ScriptedPeer();
  await using gateway = await gatewayOf(peer);
  await peer.got("subscribe", 1);
  const stored: number[] = [];
  for (const dup of [true, true, false, true, false]) {
    peer.deliver(1, "log/gate", "OPEN", { dup });
    await peer.got("puback", stored.length + 1);
    stored.push(gateway.payloads("log").length);
  }
  assert.deepEqual(stored, [1, 2, 3, 3, 4]);
});
