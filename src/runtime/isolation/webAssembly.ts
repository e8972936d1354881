/**
 * Types for the subset of the global `WebAssembly` that the runtime uses. TypeScript declares it only in its browser
 * libraries.
 */

export interface Global {
  value: number;
}

export interface Memory {
  readonly buffer: ArrayBuffer;
}

export type Imports = Record<string, Record<string, (...given: never[]) => unknown>>;

export const { Module, Instance, RuntimeError } = Reflect.get(globalThis, "WebAssembly") as {
  readonly Module: {
    new (binary: Uint8Array): object;
    imports(module: object): { readonly module: string; readonly name: string }[];
  };
  readonly Instance: new (module: object, imports: Imports) => { readonly exports: unknown };
  readonly RuntimeError: ErrorConstructor;
};
