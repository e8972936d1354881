/** The registry of chains in the guide's application, and across the versions of an application. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { chains } from "../../../src/accounts/chains/index.ts";
import { accounts } from "../../../src/accounts/v2/index.ts";
import { application } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testChain.ts";
import { blocksOf, readGuide } from "../../e2e/guides/page.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { OtherChain, withSourceImports } from "./otherChain.ts";

const file = join(scratchDirectory(), "clearing.ts");
const members = ["north", "south"];
const found = (title: string) => ({ title, admins: { a: keyOf(`${title}/a`), b: keyOf(`${title}/b`) } });
const options = { trusted: true, initialState: { organisations: { north: found("north"), south: found("south") } } };

it("The guide's application settles a pair's month once, and only between its members", async () => {
  const { text } = blocksOf(readGuide("chains")).find(({ heading }) => heading === "Accept a fact")!;
  writeFileSync(file, withSourceImports(text));
  const common = testChain((await import(file)).default, options);
  const pairs = { first: new OtherChain(), second: new OtherChain({ name: "second" }) };
  for (const [chain, { genesis, chainId, set }] of Object.entries(pairs)) {
    const { request } = common.as("north/a").registerChain({ chain, genesis, members }).result;
    const preview = JSON.stringify(common.dryRun({ previewRequest: { request } }, "south/a"));
    for (const shown of [chainId, ...set.producers]) expect(preview).toContain(shown);
    for (const by of ["north/b", "south/a", "south/b"]) common.as(by).approve({ request });
    expect(common.query.findChain({ chain })).toMatchObject({ chainId, changedAt: 0, suspended: null });
  }
  const settle = (chain: keyof typeof pairs, debtor: string) =>
    common
      .as("south/a")
      .settle({ chain, proof: pairs[chain].proveEntry("may", { debtor, creditor: "south", amount: 5 }) });
  expect(() => settle("first", "east")).toThrow("binds only its members");
  settle("first", "north");
  expect(() => settle("second", "north")).toThrow("has settled may");
  expect(common.state.debts.get(["north+south", "may"]).amount).toBe(5);
});

it("A registration needs as many administrators as the newest version of the application demands", () => {
  const first = application("common", {})
    .use(accounts({ adminApprovals: 1 }))
    .use(chains());
  const next = () => first.nextVersion().use(accounts({ adminApprovals: 2 }));
  const input = { chain: "pair", genesis: new OtherChain().genesis, members };
  const missing = [first.nextVersion().use(chains()), next(), next().use(chains())].map(
    (version) => testChain(first, options).upgrade(version).as("north/a").registerChain(input).result.missing,
  );
  expect(missing).toEqual([1, 3, 3]);
});
