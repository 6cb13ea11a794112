/** Renames and removes a webhook that has waiting messages, on any provider. */
import assert from "node:assert/strict";
import { DAY, type InProcessServer, rulesOf, type Sent } from "../support/server.ts";
import { until } from "../support/wait.ts";
import { Receiver } from "./receiver.ts";

/** @param server not yet started */
export async function assertFormerBridges(t: Deno.TestContext, server: InProcessServer) {
  const rule = rulesOf(t);
  using receiver = new Receiver();
  const named = (name?: string) => ({
    more: name &&
      `bridges: {${name}: ${
        JSON.stringify(receiver.webhook(["a/#", "b/#", "log/a/#", "log/+/1"]))
      }}`,
  });
  const passUntil = (what: string, holds: () => unknown) =>
    until(what, () => server.time.pass(50).then(holds));
  const reloadAs = async (name?: string) => {
    let isReloaded = false;
    void server.reload(named(name)).then((outcome) => isReloaded = outcome);
    await passUntil("the reload", () => isReloaded);
  };
  const publish = (...topics: string[]) =>
    server.publish(...topics.map((topic): Sent => [topic, "1"]));
  const bridge = async () => (await server.answer("overview/bridges")).rows[0];
  const assertSends = async (...topics: string[]) => {
    receiver.answer = () => 204;
    await passUntil(
      `${topics}`,
      async () => receiver.accepted.length >= topics.length && (await bridge()).lag_records === 0,
    );
    assert.deepEqual(receiver.accepted.splice(0).map(({ topic }) => topic).sort(), topics);
  };
  const assertWaiting = async (...expected: [string, number][]) => {
    const { rows } = await server.answer("overview/former-bridges");
    assert.deepEqual(rows.map(({ bridge, messages }) => [bridge, messages]), expected);
    const told = (await server.problems("former_bridge"))
      .map((text) => /^warning: Bridge (\w+) .* (\d+) waiting/.exec(text)!.slice(1).join());
    assert.deepEqual(told, expected.map(String));
  };
  const drop = (bridge: string) => server.act("drop-bridge", { bridge });
  const channels = "log: {type: append, filter: log/#, start: tail, retention_period: 1d}";
  server.configure({ ...named("office"), channels });
  await server.start();

  await rule("a rename is a problem, also after a restart, until the name returns", async () => {
    receiver.answer = () => 503;
    await publish("a/1", "a/2", "b/1");
    await assertWaiting();
    await reloadAs("centre");
    await assertWaiting(["office", 3]);
    await server.restart();
    await assertWaiting(["office", 3]);
    await reloadAs("office");
    await assertWaiting();
    assert.deepEqual([await drop("office"), await drop("other")], [409, 404]);
    await assertSends("a/1", "a/2", "b/1");
  });

  await rule("a bridge that has sent everything leaves no problem", async () => {
    await publish("a/3");
    await assertSends("a/3");
    await reloadAs();
    await assertWaiting();
    await server.restart();
    await assertWaiting();
    await reloadAs("office");
  });

  for (const way of ["reload", "restart"]) {
    await rule(
      `parked messages count, and a drop after a ${way} deletes them for good`,
      async () => {
        receiver.answer = ({ records }) =>
          records.some(({ topic }) => topic === "a/bad") ? 400 : 204;
        await publish("a/bad", "a/bad", "a/good");
        await passUntil("the parking", async () => {
          const { parked_topics, lag_records } = await bridge();
          return parked_topics === 1 && lag_records === 2;
        });
        receiver.accepted.length = 0;
        receiver.answer = () => 503;
        await publish("b/2");
        server.configure(named());
        await (way === "reload" ? reloadAs() : server.restart());
        await assertWaiting(["office", 3]);
        assert.equal(await drop("office"), 200);
        if (way === "restart") await server.restart();
        await assertWaiting();
        await reloadAs("office");
        await publish("a/bad", "b/3");
        await assertSends("a/bad", "b/3");
        for (const kind of ["bridge_loss", "garbled_state", "position_past_end"]) {
          assert.deepEqual(await server.problems(kind), []);
        }
      },
    );
  }

  for (const way of ["reload", "restart"]) {
    const changeTo = (name?: string) => {
      server.configure(named(name));
      return way === "reload" ? reloadAs(name) : server.restart();
    };
    await rule(
      `a channel's unsent records count after a ${way}, and later ones do not`,
      async () => {
        receiver.answer = () => 503;
        await publish("log/a/1", "log/other", "log/b/1");
        await changeTo(way);
        await assertWaiting(["office", 2]);
        await publish("log/a/2");
        await assertSends("log/a/2");
        await publish("log/other");
        await changeTo();
        await publish("log/a/3");
        await server.restart();
        await assertWaiting(["office", 2]);
        await changeTo("office");
        await assertWaiting();
        await assertSends("log/a/1", "log/a/2", "log/a/3", "log/b/1");
      },
    );
  }

  const log = () => server.broker.routes.channel("log").store;
  await rule("a drop forgets positions and parked topics, and deletes no record", async () => {
    receiver.answer = ({ records }) =>
      records.some(({ topic }) => topic === "log/a/bad") ? 400 : 204;
    await publish("log/a/bad", "log/a/good");
    await passUntil("the parking", async () => {
      const { parked_topics, lag_records } = await bridge();
      return parked_topics === 1 && lag_records === 1;
    });
    receiver.accepted.length = 0;
    receiver.answer = () => 503;
    await publish("log/b/1", "a/1");
    await reloadAs();
    await assertWaiting(["office", 3]);
    const before = [log().bytes(), log().positionCount()];
    assert.equal(await drop("office"), 200);
    await server.restart();
    await assertWaiting();
    assert.deepEqual([log().bytes(), log().positionCount() + 2], before);
    await reloadAs("office");
    await publish("log/a/4");
    await assertSends("log/a/4");
    assert.deepEqual(await server.problems("bridge_loss"), []);
  });

  await rule("the problem ends when retention has deleted the records", async () => {
    receiver.answer = () => 503;
    await publish("log/a/5");
    await reloadAs();
    await assertWaiting(["office", 1]);
    await server.time.leap(2 * DAY);
    await passUntil("the deletion", () => log().bytes() === 0);
    await publish("log/a/6");
    await assertWaiting();
    await server.restart();
    await assertWaiting();
  });
}
