/** A real holder whose chain is recovered from a state before an erasure. */
// @module-tag release
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { DocumentClient } from "../../../src/client/documents/index.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { readKey, withConsortium } from "../../../tools/consortium/consortium.ts";
import {
  getKeyPath,
  ORDERS_WITH_DOCUMENTS,
  startNodesWithDocumentStorage,
  submitWithAdminApproval,
} from "../../../tools/consortium/documents.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { reservePorts } from "../../fixtures/resources.ts";

test(
  "A client refuses a discarded upload, and a holder reports an erasure that a recovery has undone",
  { timeout: 300_000 },
  async () => {
    const plan = { producers: 1, followers: 0, basePort: await reservePorts(), source: ORDERS_WITH_DOCUMENTS };
    await withConsortium(plan, async (consortium) => {
      const [holder] = consortium.nodes;
      const { dir, name } = holder.node;
      const home = join(dir, "..");
      await startNodesWithDocumentStorage(consortium);
      const [client, signer] = [new CairnClient(holder.url), readKey(getKeyPath(holder, "ann.key"))];
      const documents = new DocumentClient(client, { signer });
      const upload = (about: string) => documents.attachJson(about, { about });
      const attach = (document: object) => submitWithAdminApproval(holder, { attach: { document } });
      const erase = async ({ id }: { id: string }): Promise<void> => {
        await submitWithAdminApproval(holder, { erase: { id } });
        await documents.waitForErasure(id);
      };
      const [discarded, early, late] = [await upload("discarded"), await upload("early"), await upload("late")];
      await documents.discardUpload(discarded);
      const app = client.for((await client.genesis()).application.name, { signer });
      await expect(app.outcome({ attach: { document: discarded } })).rejects.toThrow(/upload the file again/);
      await app.prepare({ attach: { document: early } });
      for (const document of [early, late]) await attach(document);
      await erase(early);
      await holder.stop("SIGTERM");
      cpSync(dir, join(home, "copy"), { recursive: true });
      await holder.start();
      await erase(late);
      await holder.stop("SIGTERM");

      // The chain's disk is lost, and that of the documents survives.
      renameSync(dir, join(home, "old"));
      const cairn = async (line: string) => {
        const answer = await answerOf(line.split(" "), home);
        expect(answer.status, answer.err).toBe(0);
        return answer;
      };
      rmSync(join(home, "copy/node.key"));
      await cairn("keys generate copy/node.key");
      const { err } = await cairn(`recover copy --lost ${name} --producer ${name} --confirm`);
      expect(err).toMatch(/a private document that was erased after block \d+, .* can be read again/);
      mkdirSync(dir, { mode: 0o700 });
      for (const file of ["node.key", "config.toml"]) cpSync(join(home, "old", file), join(dir, file));
      await cairn(
        `join ${dir} recovered/genesis.json --vote-record first --application recovered/application.cairn --yes`,
      );
      renameSync(join(home, "old/documents"), join(dir, "documents"));
      const findProblem = async () =>
        (await holder.fetchStatus()).problems.find(({ code }) => code === "DOCUMENTS_REVIVED")?.message;
      await holder.start();
      await holder.stop("SIGKILL");
      await holder.start();
      expect(await findProblem()).toBe(`the recovery has undone the erasure of the document ${late.id}`);
      expect(readFileSync(join(dir, "documents/revived"), "utf8")).toBe(`${late.id}\n`);
      await consortium.awaitLeader(60_000);
      // The old chain had signed transactions until a moment ago, and the new one does not wait for their expiry.
      expect((await holder.fetchStatus()).irreversible.time).toBeLessThan(Date.now() + 1_000);
      await submitWithAdminApproval(holder, { erase: { id: late.id } });
      await expect.poll(findProblem).toBeUndefined();
    });
  },
);
