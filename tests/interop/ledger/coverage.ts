/** Which features and databases meet which faults in a plan. */
import { FAULTS, FEATURES, HTTP_FEATURES } from "./catalogue.ts";
import type { Plan } from "./plan.ts";

export function pairsOf({ provider, features, faults }: Plan): string[] {
  let database = provider;
  return faults.flatMap((fault) => {
    const met = [database, ...features.map(({ name }) => name)];
    database = fault.leavesOn?.(database) ?? database;
    return met.map((name) => `${name} and ${fault.name}`);
  });
}

/** Every fault with both databases, and with every feature that it can meet. */
export function allPairs(): string[] {
  return FAULTS.flatMap((fault) =>
    ["sqlite", "postgresql", ...FEATURES.map(({ name }) => name)]
      .filter((name) => !fault.excludes?.includes(name))
      .map((name) => `${name} and ${fault.name}`)
  );
}

/** Which HTTP features meet which faults on which database, and with an ACL file. */
export function httpMeetingsOf({ provider, features, faults }: Plan): string[] {
  const names = features.filter((each) => HTTP_FEATURES.includes(each)).map(({ name }) => name);
  const acl = features.some(({ name }) => name === "acl") ? ["acl"] : [];
  let database = provider;
  return faults.flatMap((fault) => {
    const settings = [database, ...acl];
    database = fault.leavesOn?.(database) ?? database;
    return names.flatMap((name) => settings.map((each) => `${name}, ${each} and ${fault.name}`));
  });
}

export function allHttpMeetings(): string[] {
  return HTTP_FEATURES.flatMap(({ name }) =>
    ["sqlite", "postgresql", "acl"].flatMap((each) =>
      FAULTS.map((fault) => `${name}, ${each} and ${fault.name}`)
    )
  );
}
