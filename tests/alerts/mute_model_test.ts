import { assertMutes } from "./mute_model.ts";

Deno.test("K31 K32 through flapping, kills and clock steps, a mute is quiet and ends with one message", () =>
  assertMutes("mutes"));
