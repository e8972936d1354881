/** The id of a block covers only some of its parts. Everything else has to be checked by every reader. */
import { expect, it } from "vitest";
import { concatBytes, equalBytes, utf8 } from "../../base/bytes.ts";
import { sha256Hex } from "../../base/hash.ts";
import { decodeBlock, encodeBlockParts, encodeBody } from "../../chain/block/block.ts";
import { encodeList } from "../../chain/block/byteList.ts";
import { headerMessage } from "../../chain/block/header.ts";
import { hashLeaves, computeMerkleRoot } from "../../chain/history/merkle.ts";
import { makeConfiguration } from "../../chain/producers/configuration.ts";
import { naiveChild, naiveGenesis, testGenesis } from "../fixtures/naiveChain.ts";

it("Two encoded blocks with one id differ only in the producer's signature", () => {
  const genesis = testGenesis();
  const { header, signature } = naiveChild(genesis, naiveGenesis(genesis)).block;
  const list = encodeList([utf8("one"), utf8("two")]);
  const nextConfiguration = makeConfiguration([header.producer], { rules: 3 }, "raft", { private: false });
  const [entry, proof] = [utf8("entry"), utf8("proof")];
  const headerBytes = headerMessage.encode({
    ...header,
    transactionRoot: Buffer.from(computeMerkleRoot(hashLeaves(list.buffer, list.offsets))).toString("hex"),
    nextConfiguration: nextConfiguration.hash,
    entryHash: sha256Hex(entry),
    proofHash: sha256Hex(proof),
  });
  const body = encodeBody(list.buffer, { nextConfiguration, entry, proof });
  const encoded = concatBytes(...encodeBlockParts({ headerBytes, signature, body }));
  const id = sha256Hex(headerBytes);
  let copies = 0;
  const judge = (bytes: Uint8Array): void => {
    const copy = decodeBlock(bytes);
    if (!copy.ok || copy.value.id !== id) return;
    copies++;
    expect(equalBytes(concatBytes(...encodeBlockParts({ ...copy.value, signature })), encoded)).toBe(true);
    expect(bytes.length).toBe(encoded.length);
  };
  for (let at = 0; at < encoded.length; at++)
    for (let bit = 1; bit < 256; bit *= 2) judge(encoded.with(at, (encoded[at] as number) ^ bit));
  expect(copies).toBe(8 * signature.length);
  // The lengths around a changed body are right. A varint with a needless byte, and a field with a default value:
  for (let at = 0; at < body.length; at++) {
    const [before, byte, after] = [body.subarray(0, at), body[at] as number, body.subarray(at + 1)];
    for (const instead of [[byte | 0x80, 0], [byte, 0x0a, 0], [byte, 0x1a, 0], []]) {
      const changed = concatBytes(before, Uint8Array.from(instead), after);
      judge(concatBytes(...encodeBlockParts({ headerBytes, signature, body: changed })));
    }
  }
  expect(copies).toBe(8 * signature.length);
});
