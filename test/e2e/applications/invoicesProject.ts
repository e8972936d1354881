/** A copy of examples/invoices, and a consortium that runs it. Links stand in for `npm install`. */
import { cpSync, mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { Consortium, type ConsortiumOptions } from "../../../tools/consortium/consortium.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

export function copyInvoicesProject(): string {
  const project = join(scratchDirectory(), "invoices");
  cpSync(join(PACKAGE, "examples", "invoices"), project, { recursive: true });
  mkdirSync(join(project, "node_modules"));
  symlinkSync(PACKAGE, join(project, "node_modules", "cairn-ledger"));
  for (const name of ["@types", "date-fns", "moment-timezone", "react", "react-dom", "vite", "zod"])
    symlinkSync(join(PACKAGE, "node_modules", name), join(project, "node_modules", name));
  return project;
}

/** Founds companies, by default node0 to node3, and copies their administrators' keys into the project. */
export async function foundCompanies(
  project: string,
  basePort: number,
  initialStateFile?: string,
  options: Partial<Pick<ConsortiumOptions, "producers" | "run">> = {},
): Promise<Consortium> {
  const [dir, module] = [scratchDirectory(), join(project, "src", "application.ts")];
  const consortium = await Consortium.bootstrap({
    dir,
    producers: 4,
    followers: 0,
    basePort,
    module,
    initialStateFile,
    ...options,
  });
  for (const { node } of consortium.nodes)
    for (const person of ["ann", "bob"])
      cpSync(join(dir, node.name, `${person}.key`), join(project, `${node.name}-${person}.key`));
  return consortium;
}
