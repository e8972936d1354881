import { allow } from "cairn-ledger/accounts/v2";
import { z } from "zod";
import before, { type Certificate, certificates, id, issue, newCertificate, unrevoked } from "./version1.ts";

const kind = z.enum(["diploma", "inspection"]);
export type Certificate2 = Certificate & { kind: z.infer<typeof kind>; suspended: boolean };

/** Version 2: a certificate has a kind, can be suspended, and is found by the time at which it expires. */
export default before
  .nextVersion(
    { certificates: certificates<Certificate2>().index("expiresAt", ({ expiresAt }) => expiresAt) },
    {
      certificates: (certificate) => ({
        ...certificate,
        kind: /inspection/i.test(certificate.title) ? "inspection" : "diploma",
        suspended: false,
      }),
    },
  )
  .operation(
    "issue",
    newCertificate.extend({ kind: kind.default("diploma") }),
    allow("issuer"),
    (input, state, context) => {
      const complete = { ...input, suspended: false };
      return issue(complete, state, context);
    },
  )
  .operation(
    "suspend",
    z.object({ id, suspended: z.boolean() }),
    allow("admin", { organisation: ({ id }, state) => unrevoked(state, id).organisation }),
    ({ id, suspended }, state) => {
      state.certificates.set(id, { ...state.certificates.get(id)!, suspended });
      state.changed({ id, what: suspended ? "suspended" : "resumed" });
    },
  )
  .query("expiring", z.object({ before: z.int() }), ({ before }, { certificates }) => [
    ...certificates.by("expiresAt").keys({ before: [before], limit: 100 }),
  ]);
