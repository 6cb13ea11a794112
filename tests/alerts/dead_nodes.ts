/** What `last` says of more dead nodes than one scan lists, for either database. */
import assert from "node:assert/strict";
import type { SiteOptions } from "./site.ts";
import { HOT, said, siteWith } from "./sparkplug_site.ts";

const NODES = 1_500;

export async function assertLastOfManyNodes(options?: SiteOptions) {
  await using site = await siteWith({ hot: HOT }, options);
  const born = Date.now() - 60_000;
  const death = (node: string, bdSeq = 0) => said("NDEATH", node, bdSeq, born - 1_000);
  const fates = [
    ["NDEATH", (node) => [death(node)]],
    ["NDATA", (node) => [said("NDEATH", node, 7)]],
    ["NDEATH", (node) => [death(node), said("NBIRTH", node, 0, born)]],
    // This clock begins at the same time after each boot.
    ["NBIRTH", (node) => [death(node), said("NBIRTH", node, 1, born)]],
    ["NDATA", (node) => [death(node), said("NDATA", node, 22, born - 2_000)]],
    ["NDEATH", (node) => [death(node), said("NDATA", node, 22, born - 2_000, 1)]],
  ] as const;
  const nodes = Array.from({ length: NODES }, (_, n) => `n${1_000 + n}`);
  const messages = nodes.flatMap((node, n) => [
    ...n % fates.length === 1 ? [said("NBIRTH", node, 7, born - 1)] : [],
    said("NBIRTH", node, 0, born),
    said("NDATA", node, 21, born + 1_000),
    ...fates[n % fates.length][1](node),
  ]);
  while (messages.length > 0) await site.publish(...messages.splice(0, 500));
  await site.restart("kill");
  // A query for one node looks up only that node's Wills, so these come before the others.
  const choices = [
    (node) => `node=${node}`,
    (node) => `topic=${encodeURIComponent(`spBv1.0/g/+/${node}`)}`,
  ];
  for (const [n, node] of nodes.slice(0, choices.length * fates.length).entries()) {
    const choice = choices[Math.floor(n / fates.length)](node);
    const { rows } = await site.get(`ingest/edge/last?by=node&values=kind&${choice}`);
    assert.deepEqual(rows.map(({ kind }) => kind), [fates[n % fates.length][0]], choice);
  }
  for (
    const [node, choice] of [[nodes[16], "kind=NDATA"], [nodes[22], "_topic=spBv1.0/g/NDATA/n1022"]]
  ) {
    const { rows } = await site.get(`ingest/edge/last?by=node&values=temp&node=${node}&${choice}`);
    assert.deepEqual(rows.map(({ temp }) => temp), [22], choice);
  }
  for (const by of ["node", "_sender"]) {
    const { rows } = await site.get(`ingest/edge/last?by=${by}&values=kind,temp`);
    assert.deepEqual(
      rows.map(({ kind, temp }) => [kind, temp]),
      nodes.map((_, n) => [fates[n % fates.length][0], n % fates.length === 4 ? 22 : 21]),
      by,
    );
  }
}
