import { typeDemonstration } from "./readme.ts";

Deno.test("the README's readings are replayed after a kill -9, as it prints them", async () => {
  await typeDemonstration();
});
