/** Collects the losses that a trial finds, and tells the declared ones from the others. */
import type { ApplicationDescription } from "../../../chain/execution/application.ts";
import type { Loss } from "../../api/upgrade.ts";
import type { LossKind } from "../../application/definition/changeTypes.ts";

export class LossList {
  readonly #declared: NonNullable<ApplicationDescription["losses"]>;
  readonly #found = new Map<string, Loss>();

  /** @param declared the losses of the versions that begin with the upgrade */
  constructor(declared: ApplicationDescription["losses"] = []) {
    this.#declared = declared;
  }

  get found(): Loss[] {
    return [...this.#found.values()];
  }

  has(kind: LossKind, name: string): boolean {
    return this.#found.has(`${kind} ${name}`);
  }

  /** The declaration of a field covers the fields within it. */
  isDeclared(kind: LossKind, name: string): boolean {
    return this.#declared.some((each) => each.kind === kind && `${name}.`.startsWith(`${each.name}.`));
  }

  /**
   * @param text says what is lost. The first one for a name counts
   * @returns whether the loss is declared
   */
  add(kind: LossKind, name: string, text: string): boolean {
    const describe = () => ({ kind, name, isDeclared: this.isDeclared(kind, name), text });
    return this.#found.getOrInsertComputed(`${kind} ${name}`, describe).isDeclared;
  }
}
