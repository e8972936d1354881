/** The context of the components that hold and relay documents. */
import type { DocumentEffect, DocumentsOptions } from "./types.ts";
import type { Core } from "../protocol/context.ts";

export interface DocumentStartOptions {
  /** Private documents on this node's disk; undefined: it only relays those of others. */
  readonly documents?: DocumentsOptions | undefined;
}

export type DocumentContext = Core<DocumentStartOptions, DocumentEffect>;
