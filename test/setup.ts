/** Vitest runs this before each test file. */
import fc from "fast-check";
import { afterAll } from "vitest";
import "./fixtures/byteEquality.ts";
import { releaseResources } from "./fixtures/resources.ts";

// Property tests draw the same cases in every run. With the variable PROPERTY_SEED they draw others.
fc.configureGlobal({ seed: Number(process.env["PROPERTY_SEED"] ?? 1) });

// The hook that is registered first runs last, when the file has stopped its nodes.
afterAll(releaseResources);
