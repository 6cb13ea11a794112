import { left } from "../../support/clients.ts";
import { UserSite } from "./site.ts";

Deno.test("disabling a user ends its connection to a session that another user began", async () => {
  await using site = await UserSite.open();
  const { broker } = site;
  Deno.writeTextFileSync(`${broker.directory}/acl.yaml`, "shared_client_ids: [desk]\n", {
    append: true,
  });
  broker.signal("SIGHUP");
  await broker.line(/msg="?reloaded/);
  for (const user of ["day", "night"]) await site.add(user, "panel");
  const desk = { clientId: "desk", cleanStart: false, properties: { sessionExpiry: 3_600 } };
  await left(await site.connected("day", desk));
  using night = await site.connected("night", desk);
  await site.post("disable", "night");
  await night.expectClose(0x87);
});
