/** Every kind of answer that promises stored state, before a power cut and on a card that fails. */
import assert from "node:assert/strict";
import { MQTT_ANSWERS } from "./mqtt_answers.ts";
import { AMQP_ANSWERS, OPERATOR_ANSWERS } from "./other_answers.ts";
import { type Answer, CardSite } from "./site.ts";

async function prepared(site: CardSite, answer: Answer) {
  const exchange = await answer.prepare(site);
  await site.flush();
  return exchange;
}

for (const answer of [...MQTT_ANSWERS, ...AMQP_ANSWERS, ...OPERATOR_ANSWERS]) {
  for (const apart of answer.ofChannel ? [false, true] : [false]) {
    const where = apart ? ", with two providers" : "";
    Deno.test(`X37 a power cut keeps what ${answer.name} has promised${where}`, async () => {
      await using site = await CardSite.start({ acknowledge: "synced", apart });
      const { ask, kept } = await prepared(site, answer);
      assert.ok(await ask());
      await using after = await site.afterPowerCut();
      await kept(after);
    });
  }

  Deno.test(`X38 a failed flush withholds ${answer.name}`, async () => {
    await using site = await CardSite.start({ acknowledge: "synced" });
    const { ask, undone } = await prepared(site, answer);
    site.card.failing = true;
    assert.ok(!await ask());
    if (undone === undefined) return;
    site.card.failing = false;
    await site.broker.sessions.inTurn("pump", () => Promise.resolve());
    await using after = await site.afterKill();
    await undone(after);
    await undone(site);
  });

  Deno.test(`X39 without synced, ${answer.name} waits for no flush`, async () => {
    await using site = await CardSite.start({ acknowledge: "committed" });
    const { ask } = await answer.prepare(site);
    assert.ok(await ask());
    assert.equal(site.card.flushes, 0);
  });
}
