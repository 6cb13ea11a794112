/** A type name means one thing. */
import { type Check, search } from "./tree.ts";

const TYPE = /^(?:export )?(?:abstract )?(?:const )?(?:class|interface|type|enum) ([A-Z]\w*)/gm;

export const typeNames: Check = (tree) => {
  const first = new Map<string, string>();
  return [...search(tree, /^src\/.*\.ts$/, TYPE)].flatMap(({ place, match: [, name] }) => {
    if (first.has(name)) return `${place} the type ${name} is also declared at ${first.get(name)}`;
    first.set(name, place);
    return [];
  });
};
