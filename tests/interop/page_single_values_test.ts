/** Single values and pictures in Chromium. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { ShortStart } from "../operations/short_start.ts";
import { CLEARED, SINGLE_TABLES, valuesOn } from "../support/single_values.ts";
import { until } from "../support/wait.ts";
import { WireClient } from "../support/wire.ts";
import { Browser } from "./browser.ts";

Deno.test("the page shows each topic by its own values", async (t) => {
  // The cleared topic is also in the table of the other form, which is listed first.
  const routes = SINGLE_TABLES.replace("routes:", "routes:\n    - {filter: +/place, table: bare}");
  await using start = await ShortStart.open("", routes);
  using device = await WireClient.connected(start.port, { clientId: "device" });
  const publish = async (topic: string, payload: string | Uint8Array) => {
    await device.publish({ topic, payload, qos: 1, packetId: 1, retain: true });
    await device.expect("puback");
  };
  const messages = [
    ...valuesOn("wrapped/door", false, true),
    ...valuesOn("wrapped/place", "Home", CLEARED),
    ...valuesOn("wrapped/soc", 50, 51.23456789, "unavailable"),
    ...valuesOn("bare/limit", 80),
  ];
  for (const [topic, payload] of messages) await publish(topic, payload);
  await using browser = Browser.start();
  await browser.open({ url: start.link });
  const go = (place: string) => browser.evaluate(`location.hash = "${place}"`);
  const expectRule = async (pattern: string) => {
    await browser.click("#add-alert");
    if (pattern.endsWith("equals: Home")) await browser.click("#seen-values :text-is('Home')");
    await browser.until("dialog", pattern);
    await browser.press("Escape");
  };

  await t.step("a number has a line and a limit, and a text a timeline and equals", async () => {
    await go("topics?topic=wrapped/soc");
    await browser.until("[data-kind=measurement] .reading", "^51.23456789ended");
    await expectRule("value: number, above: 51.2346,");
    await go("topics?topic=wrapped/place");
    await browser.until("[data-kind=state]", "1 × Home[^]*\\(none\\)");
    await expectRule("value: text, equals: Home");
    await publish("meter", '{"power": 19.0028624843485}');
    await go("topics");
    await browser.until("main", "power 19.0029");
  });

  await t.step("the table shows each value once", async () => {
    await go("tables?table=wrapped&field=text");
    await browser.until("#plot .timeline", "^doortrueplace\\(none\\)$");
    assert.deepEqual(await browser.texts("#last-list td:last-child"), ["true", "–", "unavailable"]);
  });

  await t.step("a retained value without a row is plotted, and can have an alert", async () => {
    const headers = { authorization: `Bearer ${start.token}` };
    await (await fetch(`${start.url}/v1/operations/ingest/bare?topic=bare/limit`, {
      method: "DELETE",
      headers,
    }))
      .text();
    await go("topics?topic=bare/limit");
    await browser.until("#plot", "80last value[^]*no row of this topic yet");
    await expectRule("value: number, above: 80");
  });

  await t.step(
    "a topic of another form is plotted from its rows, and has a suggestion",
    async () => {
      for (const temp of [3, 5]) await publish("bare/room", JSON.stringify({ temp, rh: 40 }));
      await go("topics?topic=bare/room&field=temp");
      await browser.until("#plot", "min 3[^]*The plot reads the rows");
      await browser.until("#rows-list", '"temp":3');
      await browser.until("#keep-history", "temp: REAL");
    },
  );

  await t.step("a picture is shown, and a cut or broken one as bytes", async () => {
    const url = await browser.evaluate<string>(
      "Object.assign(document.createElement('canvas'), {width: 1920}).toDataURL('image/jpeg')",
    );
    const jpeg = Buffer.from(url.split(",")[1], "base64");
    await publish("camera", jpeg);
    await go("topics?topic=camera");
    await until(
      "the picture",
      () => browser.evaluate("document.querySelector('#message img')?.naturalWidth === 1920"),
    );
    await publish("camera", jpeg.subarray(0, -20));
    await browser.until("#message pre", "^hex ff d8 ff e0");
    await publish("camera", Buffer.from("ffd8ffda0000ffd9", "hex"));
    await browser.until("#message pre", "^hex ff d8 ff da");
  });

  await t.step(
    "a table's list polls only the start of a picture, and its row shows it",
    async () => {
      const png = Deno.readFileSync(new URL("../../rfcs/manual/page.png", import.meta.url));
      await publish("bare/camera", png);
      await publish("bare/limit", "81");
      await go("tables?table=bare");
      await browser.until("#rows-list", "payload_b64");
      const polled = (await browser.heard()).requests.findLast((url) =>
        url.includes("ingest/bare?")
      )!;
      const bytesOf = async (route: string) => JSON.stringify(await start.read(route)).length;
      assert.ok(await bytesOf(polled.split("/operations/")[1]) < 2_000);
      assert.ok(await bytesOf("ingest/bare") > png.length);
      await browser.click("#rows-list tr:has-text('bare/camera') button");
      await until(
        "the row's picture",
        () => browser.evaluate("document.querySelector('dialog img')?.naturalWidth > 0"),
      );
    },
  );
  assert.deepEqual((await browser.heard()).complaints, []);
});
