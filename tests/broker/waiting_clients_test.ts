/** What the broker remembers of clients whose publishes got no answer. */
import assert from "node:assert/strict";
import { WaitingClients } from "../../src/broker/diagnostics/waiting_clients.ts";
import { UnansweredPublishes } from "../../src/broker/publishing/unanswered.ts";
import { DiskFull, DiskReadOnly } from "../../src/storage/contract.ts";

const FULL = { failure: new DiskFull("no room left"), topic: "camera" };
const PICTURE_BYTES = 200_000;

Deno.test("a client counts as stalled while it is connected, and for 30 seconds after that", () => {
  const clients = new WaitingClients();
  const connection = new UnansweredPublishes(() => {}, () => {}, clients.published("meter", 1_000));
  assert.equal(clients.stalledMs("other", 5_000), 0);
  assert.equal(clients.stalledMs("meter", 100_000), 99_000);
  connection.connectionClosed(100_000);
  assert.equal(clients.stalledMs("meter", 129_000), 128_000);
  assert.equal(clients.stalledMs("meter", 130_000), 0);
});

Deno.test("a client is forgotten ten minutes after its last failed publish, or behind 20,000 others", () => {
  const clients = new WaitingClients();
  const [busy, gone] = ["busy", "gone"].map((id) => clients.published(id, 0));
  assert.equal(clients.published("busy", 500_000), busy);
  clients.published("new", 600_001);
  assert.notEqual(clients.published("gone", 600_001), gone);
  assert.equal(clients.published("busy", 600_001), busy);
  for (let n = 0; n < 20_000; n++) clients.published(`meter${n}`, 600_001);
  assert.notEqual(clients.published("busy", 600_001), busy);
});

Deno.test("D8.50 a large message gets its code on a full disk only, and gets new tries after ten minutes", () => {
  const attempts = (client, write, now) =>
    [1, 2, 3].map(() => {
      const isRefused = client.isTooLarge(write, 1, PICTURE_BYTES, now);
      if (!isRefused) client.askedToResend();
      return isRefused;
    });
  const camera = new WaitingClients().published("camera", 0);
  const readOnly = { ...FULL, failure: new DiskReadOnly("failed", "disk I/O error") };
  assert.deepEqual(attempts(camera, readOnly, 0), [false, false, false]);
  assert.deepEqual(attempts(camera, FULL, 0), [false, false, true]);
  assert.deepEqual(attempts(camera, FULL, 599_000), [true, true, true]);
  assert.deepEqual(attempts(camera, FULL, 600_000), [false, false, true]);
});

Deno.test("D8.50 a large message that was stored in the end does not count against a later one", () => {
  const camera = new WaitingClients().published("camera", 0);
  camera.isTooLarge(FULL, 1, PICTURE_BYTES, 0);
  camera.askedToResend();
  camera.isTooLarge(FULL, 2, 100, 0);
  camera.askedToResend();
  assert.ok(!camera.isTooLarge(FULL, 1, PICTURE_BYTES, 0));
});
