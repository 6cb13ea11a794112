/** Which payloads are pictures, and how much of them the routes send. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { isWholePicture } from "../../src/operations/v1/pictures.ts";
import { InProcessServer } from "../support/server.ts";

/** Its header holds a thumbnail, with a start and an end of its own. */
const jpegOf = (bytes: number) =>
  Buffer.from(`ffd8ffe10006ffd8ffd9ffda0002${"55".repeat(bytes)}ffd9`, "hex");

Deno.test("only a JPEG or PNG that has its end is a whole picture", () => {
  const png = Deno.readFileSync(new URL("../../rfcs/manual/page.png", import.meta.url));
  for (const picture of [jpegOf(100), png]) {
    assert.ok(isWholePicture(picture));
    assert.ok(isWholePicture(Buffer.concat([picture, Buffer.alloc(50)])));
    for (const end of [0, 3, 5, 10, 60, -1]) assert.ok(!isWholePicture(picture.subarray(0, end)));
  }
  assert.ok(!isWholePicture(Buffer.from("<svg></svg>")));
});

Deno.test("a camera's picture is sent whole as a record, and only its start is polled", async () => {
  await using server = await InProcessServer.start({ channels: "cam: {type: append}" });
  const picture = jpegOf(300_000);
  await server.publish(["cam/door", picture], ["cam/other", picture.subarray(1)]);
  const sent = async (route: string) => {
    const { message, rows } = await server.answer(`messages/${route}`);
    return Buffer.from((message ?? rows[0]).payload, "base64").length;
  };
  assert.equal(await sent("last?topic=cam/door"), picture.length);
  assert.equal(await sent("last?topic=cam/door&pictures=start"), 1_024);
  assert.equal(await sent("last?topic=cam/other&pictures=start"), picture.length - 1);
  assert.equal(await sent("channel?channel=cam&offset=1"), picture.length);
  assert.equal(await sent("channel?channel=cam&offset=2"), 256 * 1_024);
});
