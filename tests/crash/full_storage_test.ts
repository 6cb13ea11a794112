import { takeEveryWay } from "./full_storage/ways.ts";

Deno.test("I18 T20 D8.23 D19.17 D19.21 at max_bytes, every way keeps its promise or tells its client", () =>
  takeEveryWay({ options: { providerKeys: "max_bytes: 2MiB\npage_size: 512" } }));
