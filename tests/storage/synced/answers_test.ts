/** Every kind of answer that promises stored state, before a power cut and on a card that fails. */
import assert from "node:assert/strict";
import { MESSAGE_ANSWERS } from "./message_answers.ts";
import { MQTT_ANSWERS } from "./mqtt_answers.ts";
import { AMQP_ANSWERS, OPERATOR_ANSWERS } from "./other_answers.ts";
import { type Answer, CardSite } from "./site.ts";
import { WILL_ANSWERS } from "./will_answers.ts";

const ANSWERS = [MQTT_ANSWERS, WILL_ANSWERS, MESSAGE_ANSWERS, AMQP_ANSWERS, OPERATOR_ANSWERS];

async function prepared(site: CardSite, answer: Answer) {
  const exchange = await answer.prepare(site);
  await site.flush();
  return exchange;
}

for (const answer of ANSWERS.flat()) {
  for (const apart of answer.ofChannel ? [false, true] : [false]) {
    const where = apart ? ", with two providers" : "";
    Deno.test(`X37 a power cut keeps what ${answer.name} has promised${where}`, async () => {
      await using site = await CardSite.start({ apart });
      const { ask, kept } = await prepared(site, answer);
      assert.ok(await ask());
      await using after = await site.afterPowerCut();
      await kept(after);
    });
  }

  const outcome = answer.isNeverRefused ? "does not withhold" : "withholds";
  Deno.test(`X38 a failed flush ${outcome} ${answer.name}`, async () => {
    await using site = await CardSite.start();
    const { ask, undone } = await prepared(site, answer);
    site.card.failing = true;
    assert.equal(await ask(), answer.isNeverRefused === true);
    if (undone === undefined) return;
    site.card.failing = false;
    await site.broker.sessions.inTurn("pump", () => Promise.resolve());
    await using after = await site.afterKill();
    await undone(after);
    await undone(site);
  });

  Deno.test(`X39 with committed, ${answer.name} waits for no flush`, async () => {
    await using site = await CardSite.start({ acknowledge: "committed" });
    const { ask } = await answer.prepare(site);
    assert.ok(await ask());
    assert.equal(site.card.flushes, 0);
  });
}
