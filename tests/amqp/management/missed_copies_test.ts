/** What operators see of missed copies and suspended bindings. */
import assert from "node:assert/strict";
import { by } from "../../operations/plant.ts";
import * as amqp from "../support/amqp_bytes.ts";
import { plantWithMissedCopies } from "../support/missing_plant.ts";

Deno.test("A72 A74 metrics, the API and the page's lists show missed copies and suspended bindings", async () => {
  await using made = await plantWithMissedCopies();
  const { plant, app } = made;
  const get = (path: string) => fetch(plant.url + path, { headers: by("ada") });
  const api = async (path: string) => await (await get(`api/${path}`)).json();
  const binding = async () => (await api("bindings/%2F/e/amq.topic/q/billing"))[0];

  const metrics = (await (await get("metrics")).text()).split("\n");
  assert.deepEqual(metrics.filter((line) => line.startsWith("saguin_amqp_copies_missed")), [
    'saguin_amqp_copies_missed_total{cause="binding_suspended"} 3',
    'saguin_amqp_copies_missed_total{cause="queue_full"} 2',
  ]);
  assert.equal((await api("queues/%2F/dashboard")).messages_missed, 2);
  const { suspended, suspended_reason, user } = await binding();
  assert.deepEqual([suspended, user], [true, "setup"]);
  assert.match(suspended_reason, /refused for user 'setup'/);
  assert.deepEqual(await plant.column("overview/amqp-queues", "missed"), [0, 3, 2]);
  assert.deepEqual(await plant.column("overview/amqp-suspended-bindings", "destination"), [
    "billing",
  ]);
  await plant.broker.line(/an AMQP queue missed a message.* queue=dashboard cause=queue_full/);

  await app.call(amqp.queueBind(1, "billing", "amq.topic", "orders"), "bind-ok");
  assert.equal((await binding()).suspended, undefined);
  await plant.has("overview/amqp-suspended-bindings", 0);
});
