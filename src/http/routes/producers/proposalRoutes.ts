/** `/v1/proposals`: lists and publishes proposed producer changes that are collecting approvals. */
import type { FastifyInstance } from "fastify";
import { proposalsRoute, publishProposalRoute, signedProposalSchema } from "../../../api/proposals.ts";
import { toValueIssue } from "../../../directory/zodIssue.ts";
import type { HttpContext } from "../../context.ts";
import { createHttpError } from "../../errors.ts";
import { serveRoute } from "../../serve.ts";

export function addProposalRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serveRoute(app, proposalsRoute, () => ({ time: Math.floor(api.now()), proposals: api.proposals() }));

  serveRoute(app, publishProposalRoute, ({ body }) => {
    if (body === undefined) throw createHttpError("BODY_MISSING", "the body is a signed proposal, as JSON");
    if (body instanceof Uint8Array)
      throw createHttpError("UNSUPPORTED_MEDIA_TYPE", "the body must be application/json");
    const parsed = signedProposalSchema.safeParse(body);
    if (!parsed.success) {
      const issue = toValueIssue(parsed.error, body);
      throw createHttpError("INVALID_REQUEST", `${issue.path || "the body"}: ${issue.message}`, [issue]);
    }
    const published = api.publishProposal(parsed.data);
    if (!published.ok) throw createHttpError("PROPOSAL_REFUSED", published.error);
    return published.value;
  });
}
