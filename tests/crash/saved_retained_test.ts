import { killDuringSave } from "../operations/saved/retained.ts";

Deno.test("a save after a kill stores the other retained messages, and none twice", () =>
  killDuringSave());
