import assert from "node:assert/strict";
import { newEntry, type WindowEntry } from "../../../src/broker/session/window.ts";
import type { Session } from "../../../src/broker/session/session.ts";
import { CoreRig, quiet } from "../rig.ts";
import type { DeliverySource } from "../../../src/broker/session/outbox.ts";

/** Has `left` deliveries to make at QoS 1, `quantum` of them a pump. */
class Backlog implements DeliverySource {
  pumps = 0;
  constructor(
    private readonly rig: CoreRig,
    private readonly session: Session,
    public left: number,
    private readonly quantum: number,
  ) {
    session.outbox.addSource(this);
  }

  pump(): void {
    if (++this.pumps > 1_000) throw new Error("pumped without end");
    for (let sent = 0; sent < this.quantum && this.left > 0; sent++) {
      if (!this.session.outbox.canSend() || !this.session.outbox.fits(1)) {
        return this.session.outbox.park(this);
      }
      const message = this.rig.message("t", "x");
      const delivery = {
        message,
        qos: 1 as const,
        retain: false,
        identifiers: [],
        labels: [],
        expiry: undefined,
      };
      const { outbox } = this.session;
      outbox.send(newEntry(this, 1, delivery, 1, outbox.window.nextId()));
      this.left--;
    }
    if (this.left > 0) this.session.outbox.wait(this);
  }

  acknowledged(_entry: WindowEntry): void {}
  received(_entry: WindowEntry, proceed: () => void): void {
    proceed();
  }
  resend(_entry: WindowEntry): boolean {
    return true;
  }
}

Deno.test("a source that used its quantum goes on by itself", async () => {
  const rig = new CoreRig();
  const session = rig.session("c");
  const backlog = new Backlog(rig, session, 100, 10);
  session.outbox.wait(backlog);
  await quiet();
  assert.equal(backlog.left, 0);
});

Deno.test("a source with a full window waits for room, and is not asked meanwhile", async () => {
  const rig = new CoreRig();
  const session = rig.session("c");
  session.outbox.window.receiveMaximum = 3;
  const backlog = new Backlog(rig, session, 10, 64);
  session.outbox.wait(backlog);
  await quiet();
  assert.equal(backlog.left, 7);
  const { pumps } = backlog;
  await quiet();
  assert.equal(backlog.pumps, pumps);
  const [entry] = session.outbox.window.entries();
  session.outbox.onPuback(entry.packetId);
  await quiet();
  assert.equal(backlog.left, 6);
});

Deno.test("two sources of a session share its room", async () => {
  const rig = new CoreRig();
  const session = rig.session("c");
  session.outbox.window.receiveMaximum = 30;
  const first = new Backlog(rig, session, 100, 10);
  const second = new Backlog(rig, session, 100, 10);
  session.outbox.wait(first);
  session.outbox.wait(second);
  await quiet();
  assert.deepEqual([first.left, second.left], [80, 90]);
});
