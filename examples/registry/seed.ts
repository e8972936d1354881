import { newSalt, saltedHash, type Seed, sha256 } from "cairn-ledger/client";
import type registry from "./src/application.ts";

const YEAR_MS = 365 * 86_400_000;

/** An issuer and a certificate for each organisation. A real issuer would give the salt to the holder. */
export default (async ({ as, keyOf }) => {
  for (const organisation of ["north", "south", "west"]) {
    const issuer = `${organisation}-office`;
    const [ann, bob] = [as(`${organisation}-ann`), as(`${organisation}-bob`)];
    await ann.addAccount({ name: "office", roles: ["issuer"], key: keyOf(issuer) });
    await bob.confirmRoles({ account: `${organisation}/office`, roles: ["issuer"] });
    await as(issuer).issue({
      serial: "1",
      title: "Diploma in welding",
      documentHash: sha256(`the document of ${organisation}`),
      holderHash: saltedHash(newSalt(), "the name of the holder"),
      expiresAt: Date.now() + YEAR_MS,
    });
  }
}) satisfies Seed<typeof registry>;
