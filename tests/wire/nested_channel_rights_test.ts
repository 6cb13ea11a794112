import { taken } from "../support/clients.ts";
import { acl, Guarded } from "../support/guarded.ts";

for (const [outer, inner] of [["append", "latest"], ["latest", "append"], ["append", "append"]]) {
  Deno.test(`read on a channel (${inner}) inside a wider one (${outer}) allows subscribing to it`, async () => {
    await using guarded = await Guarded.start({
      users: ["panel", "device"],
      acl: acl({
        panel: ["{channel: inner, allow: [read]}"],
        device: ["{channel: inner, allow: [write]}", "{channel: outer, allow: [write]}"],
      }),
    }, {
      channels:
        `outer: {type: ${outer}, filter: iot/#}\ninner: {type: ${inner}, filter: iot/+/state}`,
    });
    using device = await guarded.client("device");
    using panel = await guarded.client("panel");
    using member = await guarded.client("panel", { clientId: "member" });
    for (const filter of ["iot/#", "iot/pump/+", "iot/+/state/#"]) {
      await guarded.subscribe(panel, filter, 0x87);
    }
    await guarded.subscribe(panel, "iot/+/state");
    await guarded.subscribe(member, "$share/g/iot/pump/state");
    await guarded.publish(device, "iot/pump/log", "secret");
    await guarded.publish(device, "iot/pump/state", "on");
    for (const client of [panel, member]) await taken(client, "iot/pump/state", "on");
  });
}
