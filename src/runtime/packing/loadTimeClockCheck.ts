/**
 * Finds values that an application derives from the clock while it loads, such as `dayjs().year()`, which would be
 * stuck in 1970. Many packages read the clock without using it, so the code is loaded at two different times and
 * compared.
 */
import type { AnyNode } from "acorn";
import type { PackedModule } from "../loading/packedFile.ts";
import { PROBE_TIME_MS } from "../../application/running/fixedClock.ts";
import type { Bundle } from "./bundle.ts";
import { examineBundle } from "./examination.ts";
import { toScript } from "./simplifySource.ts";
import { parseModule } from "./syntax.ts";

/**
 * Returns the name of a top-level variable or schema whose value depends on the time of loading; undefined if there is
 * none.
 */
export async function findTimeDependentValue(bundle: Bundle): Promise<string | undefined> {
  const reporting = { ...bundle, modules: bundle.modules.map(instrumentTopLevelVariables) };
  const first = (await examineBundle(reporting, [])).readValues();
  const second = (await examineBundle(reporting, [], PROBE_TIME_MS)).readValues();
  return Object.keys(second).find((name) => name in first && first[name] !== second[name]);
}

function instrumentTopLevelVariables(module: PackedModule): PackedModule {
  const { path, text } = module;
  if (path.startsWith("node_modules/") || path.endsWith(".json")) return module;
  const names = parseModule(toScript(path, text)).body.flatMap(listVariables);
  return { ...module, text: `${text};cairnVariables(${JSON.stringify(path)}, { ${names.join(", ")} });\n` };
}

function listVariables(node: AnyNode | null | undefined): string[] {
  if (node?.type === "Identifier") return [node.name];
  if (node?.type === "ExportNamedDeclaration") return listVariables(node.declaration);
  if (node?.type === "VariableDeclaration") return node.declarations.flatMap(({ id }) => listVariables(id));
  if (node?.type === "ArrayPattern") return node.elements.flatMap(listVariables);
  if (node?.type === "ObjectPattern") return node.properties.flatMap(listVariables);
  return node?.type === "Property" ? listVariables(node.value) : [];
}
