import { hasHistory } from "../../support/releases.ts";
import { playLife } from "./life.ts";
import { continueReleasedSite } from "./upgrade.ts";

Deno.test("through a site's life, each reading stays in its plot and each family has one table", () =>
  playLife(104));

Deno.test(
  "what the page of 0.6.0 has saved or removed goes on",
  { ignore: !hasHistory() },
  () => continueReleasedSite(),
);
