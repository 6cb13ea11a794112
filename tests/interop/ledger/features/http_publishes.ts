/**
 * Publishes over both HTTP routes into every area of the run, so that every other destination is owed
 * them. With an ACL file, the guest tries too. An MQTT client shares the logbook with them.
 */
import type { Random } from "../../../support/random.ts";
import { HttpPublisher } from "../clients/http_publisher.ts";
import { MqttPublisher } from "../clients/mqtt_publisher.ts";
import type { Feature } from "../plan.ts";
import { GUEST } from "./acl.ts";
import { logbook } from "./logbook.ts";

class LogbookPublisher extends MqttPublisher {
  override get random(): Random {
    return this.run.httpRandom;
  }
}

export const httpPublishes: Feature = {
  name: "HTTP publishes",
  configure(run) {
    run.set("broker.http.listen.tcp.address", `127.0.0.1:${run.httpPort}`);
    run.set(`channels.${logbook.name}`, { type: "append" });
  },
  async start(run) {
    const areas = [logbook, ...run.areas];
    run.addStreams(await run.connect(new HttpPublisher(run, { name: "app" })), areas, [1]);
    const script = await run.connect(new HttpPublisher(run, { name: "script", emqx: true }));
    run.addStreams(script, [logbook], [0, 1]);
    run.addStreams(await run.connect(new LogbookPublisher(run, { name: "clerk" })), [logbook], [2]);
    if (!run.has("acl")) return;
    const guest = await run.connect(new HttpPublisher(run, { name: `${GUEST}-app`, user: GUEST }));
    run.addStreams(guest, [run.httpRandom.pick(areas)], [1], { forbidden: true });
  },
};
