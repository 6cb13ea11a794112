import assert from "node:assert/strict";
import { retainedText } from "../../src/storage/notes/rows.ts";
import { status, TestBackEnd } from "../auth/http/back_end.ts";
import { published } from "../support/clients.ts";
import { acl, EVERYTHING, Guarded, SECRET } from "../support/guarded.ts";
import { type House, overBoth } from "../support/house.ts";
import { until } from "../support/wait.ts";
import { asBridge, lockOut, valueAt } from "./locked_out.ts";
import { BridgeSite, rule, to } from "./sites.ts";

const users = ["north", "office"];

function becomes(centre: Guarded, value: string) {
  return until(value, async () => await valueAt(centre, "status") === value);
}

for (
  const [provider, how] of [["memory", "reload"], ["sqlite", "stop"], ["sqlite", "kill"]] as const
) {
  Deno.test(`D18.41 only a bridge's own online becomes offline: ${provider}, ${how}`, () =>
    lockOut({ provider }, how));
}

Deno.test("D18.41 a gateway's status follows its rights", async () => {
  const rights = (north: string[]) => ({ users, acl: acl({ north, office: EVERYTHING }) });
  await using centre = await Guarded.start(rights(EVERYTHING));
  const password_file = `${centre.broker.place.directory}/secret`;
  Deno.writeTextFileSync(password_file, SECRET);
  const keys = { user: "north", password_file, status_topic: "status" };
  await using _ = await BridgeSite.start({
    bridges: { up: to(centre.broker, [rule("out", "log/#")], keys) },
  });
  await becomes(centre, "online");
  await centre.reload(rights(['{topic: "other", allow: [read]}']));
  await becomes(centre, "offline");
  await centre.reload(rights(EVERYTHING));
  await becomes(centre, "online");
});

Deno.test("D18.41 a Will that the back end denies when it is due leaves offline", async () => {
  let denied = "";
  await using backEnd = new TestBackEnd(({ fields }) =>
    status(fields.username === denied ? 401 : 200)
  );
  const urls = `url: "${backEnd.origin}/user", acl_url: "${backEnd.origin}/acl"`;
  const broker = `auth: {http: {dialect: go-auth, ${urls}}}\nsession: {will_grace: 1s}`;
  await using centre = await Guarded.start({}, { provider: "sqlite", broker });
  using north = await centre.client("north", asBridge("status"));
  await published(north, "status", "online", { retain: true });
  await centre.broker.kill();
  denied = "north";
  await centre.broker.startAgain();
  await becomes(centre, "offline");
});

function withdraw({ broker: { sessions } }: House): Promise<void> {
  const session = sessions.get("status")!;
  return sessions.disconnects.withdrawWill(session, session.will.armed!);
}

async function stored({ broker }: House): Promise<string> {
  return new TextDecoder().decode((await broker.peers.values.get("status"))!.payload);
}

for (const expiry of [0, 3_600]) {
  overBoth(`D18.41 offline waits for its storage, at expiry ${expiry}`, {}, async (house) => {
    using north = await house.client(asBridge("status", expiry));
    await published(north, "status", "online", { retain: true });
    house.faults.refuse("submit", "failed");
    await withdraw(house);
    await house.time.pass(2_000);
    house.faults.relent("submit");
    await until("offline", async () => {
      await house.time.pass(1_000);
      return await stored(house) === "offline";
    });
  });
}

for (const when of ["before", "after"]) {
  overBoth(
    `D18.41 a value that is published just ${when} the lock-out stays`,
    {},
    async (house) => {
      using north = await house.client(asBridge("status"));
      await published(north, "status", "online", { retain: true });
      const early = when === "after" ? withdraw(house) : undefined;
      house.broker.publisher.publish(
        retainedText("status", "spare"),
        "spare",
        { answered() {} },
        0,
      );
      await (early ?? withdraw(house));
      await house.time.pass(2_000);
      await house.settled();
      assert.equal(await stored(house), "spare");
    },
  );
}
