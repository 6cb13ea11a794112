/** A durable session that stays away until the end, and a camera that alone publishes on its topics. */
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import { addReader } from "../clients/mqtt_reader.ts";
import type { Area, Stream } from "../ledger.ts";
import type { Feature } from "../plan.ts";
import type { Run } from "../run.ts";

const area: Area = { name: "pictures", kind: "broadcast" };
const stream: Stream = { topic: "pictures/camera/q1/open", area, qos: 1, label: "open" };
const cameras = new WeakMap<Run, MqttPublisher>();

export const abandoned: Feature = {
  name: "abandoned session",
  async start(run) {
    const tablet = await addReader(run, "tablet", [area], 1);
    run.consumers.splice(run.consumers.indexOf(tablet), 1);
    await tablet.leave();
    const { terms } = tablet.reading.destination;
    terms.owes = () => tablet.wanted;
    run.hooks.finish.push(() => tablet.join());
    cameras.set(run, await run.connect(new MqttPublisher(run, { name: "camera" })));
  },
};

/** Publishes pictures of 50 kB one by one, none of which may be refused. */
export async function sendPictures(run: Run, count: number): Promise<void> {
  const camera = cameras.get(run)!;
  run.ledger.step(`the camera sends ${count} pictures`);
  for (let n = 0; n < count; n++) {
    const picture = run.ledger.create(stream, 50_000);
    camera.publish(picture);
    await run.until("the picture's answer", () => picture.finished, 1);
    if (picture.state !== "acknowledged") run.ledger.fail("a picture was refused", picture);
  }
}
