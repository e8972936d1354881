/** Test vectors of docs/design/proofs.md. They are current, and this implementation and the one in Python agree on them. */
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { describe, expect, it, vi } from "vitest";
import { type ProofError } from "../../../consensus/proofs/proofReader.ts";
import {
  checkBlockProof,
  checkHeadProof,
  checkTransactionProof,
  buildTrustAnchor,
  type TrustedGenesis,
} from "../../../consensus/proofs/proofs.ts";
import { checkStateProof } from "../../../consensus/proofs/stateProof.ts";
import { checkProducersProof } from "../../../consensus/proofs/producerChangeProof.ts";
import { isUsableKey } from "../../../chain/block/ed25519.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import type { Result } from "../../../base/result.ts";
import { fromTrustedHex } from "../../../base/bytes.ts";
import { createSeededRandom } from "../../../base/random.ts";
import {
  checkEvidence,
  checkProducerEvidence,
  EVIDENCE_FORMAT,
  PRODUCER_EVIDENCE_FORMAT,
  trustedGenesis,
} from "../../../src/client/light/index.ts";
import { isValidSignature } from "../../../src/client/light/ed25519.ts";
import { areSignaturesValid } from "../../../src/client/light/signatures.ts";
import { verifySignature } from "../../../src/system/signatureThreadPool.ts";
import { makeVectors, readVectors, type Vector, VECTORS_FILE } from "../../vectors/make.ts";

const PYTHON = fileURLToPath(new URL("../../../tools/proofs/check_proof.py", import.meta.url));
const FLIPS = 40;
const { genesis, cases, signatures } = readVectors();

type Checked = Result<Readonly<Record<string, unknown>> & { readonly claims: readonly SignatureClaim[] }, ProofError>;
const CHECKS: Readonly<Record<string, (value: unknown, genesis: TrustedGenesis) => Checked>> = {
  "cairn-transaction-proof-1": (value, trusted) => checkTransactionProof(value, trusted) as unknown as Checked,
  "cairn-block-proof-1": (value, trusted) => checkBlockProof(value, trusted) as unknown as Checked,
  "cairn-head-proof-1": (value, trusted) => checkHeadProof(value, trusted) as unknown as Checked,
  "cairn-state-proof-1": (value, trusted) => {
    const checked = checkStateProof(value, trusted);
    if (!checked.ok) return checked;
    return { ok: true, value: { ...checked.value, entries: checked.value.entries.length } };
  },
  "cairn-producers-proof-1": (value, trusted) => {
    const checked = checkProducersProof(value, trusted);
    if (!checked.ok) return checked;
    const { changes, claims } = checked.value;
    return { ok: true, value: { changes: changes.length, producers: changes.at(-1)?.next.producers.length, claims } };
  },
};

const anchors = new Map<Vector, TrustedGenesis>();

/** Returns the genesis of a vector with the changes of the producers that are known before its proof. */
function getAnchor(vector: Vector): TrustedGenesis {
  let trusted = anchors.get(vector);
  if (trusted !== undefined) return trusted;
  trusted = trustedGenesis(genesis[vector.genesis]);
  for (const each of vector.producers ?? []) {
    const known = checkProducersProof(each, trusted);
    if (!known.ok) throw new Error(known.error.detail);
    trusted = buildTrustAnchor(trusted, known.value.changes);
  }
  anchors.set(vector, trusted);
  return trusted;
}

/** @returns what the proof shows; undefined if it is invalid */
async function shown(proof: unknown, vector: Vector): Promise<Readonly<Record<string, unknown>> | undefined> {
  const { format } = (proof ?? {}) as { readonly format?: string };
  const trusted = trustedGenesis(genesis[vector.genesis]);
  if (format === EVIDENCE_FORMAT) {
    const verdict = await checkEvidence(proof, trusted);
    return verdict.ok ? { height: verdict.height, ids: [verdict.first.id, verdict.second.id] } : undefined;
  }
  if (format === PRODUCER_EVIDENCE_FORMAT) {
    const verdict = await checkProducerEvidence(proof, trusted);
    return verdict.ok ? (verdict.evidence as unknown as Readonly<Record<string, unknown>>) : undefined;
  }
  const checked = CHECKS[format ?? ""]?.(proof, getAnchor(vector));
  return checked?.ok === true && checked.value.claims.every(verifySignature) ? checked.value : undefined;
}

describe("proof vectors", () => {
  it("The stored vectors are current; npm run generate proof-vectors writes them", { tags: ["release"] }, async () =>
    expect(await makeVectors()).toBe(readFileSync(VECTORS_FILE, "utf8")),
  );

  it.each(cases)("$name", async (vector) => {
    const { proof, valid, shows } = vector;
    const found = await shown(proof, vector);
    expect(found !== undefined).toBe(valid);
    if (shows === undefined) return;
    const { from, ...rest } = shows;
    expect(found).toMatchObject({ ...rest, ...(from === undefined ? {} : { fromId: from }) });
  });

  it("A proof with any flipped bit is refused", async () => {
    const random = createSeededRandom(9162);
    for (const vector of cases.filter(({ valid }) => valid)) {
      const text = JSON.stringify(vector.proof);
      for (let i = 0; i < FLIPS; i++) {
        const bytes = Buffer.from(text);
        const at = Math.floor(random.next() * bytes.length);
        bytes[at] = (bytes[at] as number) ^ (1 << Math.floor(random.next() * 7));
        const value = parsed(bytes.toString());
        if (value !== undefined && JSON.stringify(value) !== text)
          expect(await shown(value, vector), bytes.toString()).toBeUndefined();
      }
    }
  });

  const hasPython = spawnSync("python3", ["--version"]).status === 0;
  it.skipIf(!hasPython)(
    "The Python verifier gives the same verdicts, also for flipped bits",
    { tags: ["release"] },
    () => {
      const { status, stdout } = spawnSync("python3", [PYTHON, "--vectors", VECTORS_FILE, "--flips", "4"], {
        encoding: "utf8",
      });
      expect(stdout).toContain(`${cases.length} vectors, ${signatures.length} signatures`);
      expect(status, stdout).toBe(0);
    },
  );
});

describe("signature vectors", () => {
  it.each(signatures)("$name", async ({ key, message, signature, fault }) => {
    const claim = { key, digest: fromTrustedHex(message), signature: fromTrustedHex(signature) };
    expect(verifySignature(claim)).toBe(fault === undefined);
    expect(await areSignaturesValid([claim])).toBe(fault === undefined);
    // A web page that came over plain http has no Web Cryptography.
    vi.stubGlobal("crypto", {});
    try {
      expect(await areSignaturesValid([claim])).toBe(fault === undefined);
    } finally {
      vi.unstubAllGlobals();
    }
  });

  it("A signature with any flipped bit is refused without Web Cryptography, too", () => {
    const { key, message, signature } = signatures.find(({ fault }) => fault === undefined) as (typeof signatures)[0];
    const parts = [key, message, signature].map(fromTrustedHex) as [Uint8Array, Uint8Array, Uint8Array];
    expect(isValidSignature(...parts)).toBe(true);
    const random = createSeededRandom(8032);
    for (const part of parts) {
      for (let i = 0; i < 8; i++) {
        const [at, bit] = [Math.floor(random.next() * part.length), 1 << Math.floor(random.next() * 8)];
        part[at] = (part[at] as number) ^ bit;
        expect(isValidSignature(...parts)).toBe(false);
        part[at] = (part[at] as number) ^ bit;
      }
    }
  });

  it.each(["", "ab", "zz".repeat(32), "AB".repeat(32), "ab".repeat(33)])("'%s' is refused as a key", (key) =>
    expect(isUsableKey(key)).toBe(false),
  );
});

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
