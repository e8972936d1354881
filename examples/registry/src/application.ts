import { accounts, allow, approvedBy } from "cairn-ledger/accounts/v2";
import { application, collection, event, fail, type ViewOf } from "cairn-ledger/application";
import { z } from "zod";

const kind = z.enum(["diploma", "inspection"]);

const certificateSchema = z.object({
  organisation: z.string(),
  issuer: z.string(),
  title: z.string(),
  kind,
  /** `sha256` of the document. The document itself stays with the organisation. */
  documentHash: z.string(),
  /** `saltedHash` of the holder's name. Name and salt never reach the chain. */
  holderHash: z.string(),
  issuedAt: z.int(),
  expiresAt: z.int(),
  revoked: z.object({ at: z.int(), reason: z.string() }).nullable(),
  suspended: z.boolean(),
});
export type Certificate = z.infer<typeof certificateSchema>;

const parts = {
  certificates: collection(certificateSchema, { key: "id" })
    .index("issuedAt", ({ issuedAt }) => issuedAt)
    .index("document", ({ documentHash }) => documentHash)
    .index("expiresAt", ({ expiresAt }) => expiresAt),
  changed: event<{ id: string; what: string }>(),
};

const id = z.string().max(81);
const hash = z.string().regex(/^[0-9a-f]{64}$/);
const newCertificate = z.object({
  serial: z.string().regex(/^[a-z0-9-]{1,40}$/),
  title: z.string().min(1).max(200),
  kind: kind.default("diploma"),
  documentHash: hash,
  holderHash: hash,
  expiresAt: z.int(),
});

export default application("registry", parts)
  .use(accounts({ roles: ["issuer"], outsideWitness: true }))
  .failures("EXISTS", "NO_CERTIFICATE", "PAST", "REVOKED")
  .operation("issue", newCertificate, allow("issuer"), ({ serial, ...fields }, state, { caller, time }) => {
    const { organisation, name: issuer } = caller;
    const id = `${organisation}/${serial}`;
    if (state.certificates.has(id)) fail("EXISTS", `certificate ${id} exists`);
    if (fields.expiresAt <= time) fail("PAST", "the certificate would be expired already");
    state.certificates.set(id, { ...fields, organisation, issuer, issuedAt: time, revoked: null, suspended: false });
    state.changed({ id, what: "issued" });
    return id;
  })
  .operation(
    "revoke",
    z.object({ id, reason: z.enum(["error", "fraud", "superseded"]) }),
    approvedBy(({ id }, state) => {
      const { organisation } = unrevoked(state, id);
      return [
        { organisation, role: ["admin", "issuer"] },
        { organisation, role: "admin" },
      ];
    }),
    ({ id, reason }, state, { time }) => {
      state.certificates.set(id, { ...unrevoked(state, id), revoked: { at: time, reason } });
      state.changed({ id, what: "revoked" });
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
  .query("certificate", z.object({ id }), ({ id }, { certificates }, { now }) => {
    const certificate = certificates.get(id);
    return certificate ? { ...certificate, status: statusOf(certificate, now), asOf: now } : null;
  })
  .query("newest", z.object({ limit: z.int().max(100).default(20) }), ({ limit }, { certificates }) =>
    [...certificates.by("issuedAt").entries({ reverse: true, limit })].map(([[, id], value]) => ({ id, ...value })),
  )
  .query("ofDocument", z.object({ hash }), ({ hash }, { certificates }) => [
    ...certificates.by("document", hash).keys({ limit: 100 }),
  ])
  .query("expiring", z.object({ before: z.int() }), ({ before }, { certificates }) => [
    ...certificates.by("expiresAt").keys({ before: [before], limit: 100 }),
  ]);

function unrevoked({ certificates }: ViewOf<typeof parts>, id: string): Certificate {
  const certificate = certificates.get(id) ?? fail("NO_CERTIFICATE", `there is no certificate ${id}`);
  return certificate.revoked ? fail("REVOKED", `certificate ${id} is revoked`) : certificate;
}

function statusOf({ revoked, expiresAt, suspended }: Certificate, now: number) {
  if (revoked) return "revoked";
  if (now >= expiresAt) return "expired";
  return suspended ? "suspended" : "valid";
}
