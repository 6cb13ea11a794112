/** Names use the field's usual words, and a type name means one thing. */
import { type Check, identifiers, search } from "./tree.ts";

/** Words that this code once used in a sense of its own, each with the word to use instead. */
const PRIVATE_WORDS: Readonly<Record<string, string>> = {
  door: "listener",
  survey: "stats",
  surveyor: "collector",
  answerer: "callback",
  board: "dashboard",
  keeper: "checkpointer",
  mend: "fix",
  mending: "action",
  slip: "typo",
  witness: "onPublish",
  urgency: "priority",
  era: "epoch",
  surroundings: "options",
  world: "context",
  upkeep: "maintenance",
  breathe: "yield",
  departure: "disconnect",
  ending: "teardown",
};

const CODE = /^(src|tests|bench|packaging)\/.*\.(ts|m?js)$/;
const TYPE = /^(?:export )?(?:abstract )?(?:const )?(?:class|interface|type|enum) ([A-Z]\w*)/gm;

function privateWordIn(name: string): string | undefined {
  return (name.match(/[A-Z]+(?![a-z])|[A-Z]?[a-z]+/g) ?? [])
    .flatMap((word) => [word.toLowerCase(), word.toLowerCase().replace(/s$/, "")])
    .find((word) => Object.hasOwn(PRIVATE_WORDS, word));
}

export const vocabulary: Check = (tree) => {
  const paths = [...tree.keys()].map((path) => ({ place: path, text: path }));
  return [...paths, ...identifiers(tree, CODE)].flatMap(({ place, text }) => {
    const word = privateWordIn(text);
    return word === undefined ? [] : `${place} ${text} says ${word}; write ${PRIVATE_WORDS[word]}`;
  }).filter((finding) => !finding.startsWith("tests/checks/names.ts"));
};

export const typeNames: Check = (tree) => {
  const first = new Map<string, string>();
  return [...search(tree, /^src\/.*\.ts$/, TYPE)].flatMap(({ place, match: [, name] }) => {
    if (first.has(name)) return `${place} the type ${name} is also declared at ${first.get(name)}`;
    first.set(name, place);
    return [];
  });
};
