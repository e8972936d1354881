/** `/v1/proposals`: changes of the producers that collect their approvals. */
import type { FastifyInstance } from "fastify";
import { proposalsRoute, publishProposalRoute, signedProposalSchema } from "../../../api/proposals.ts";
import { issueOf } from "../../../directory/zodIssue.ts";
import type { HttpContext } from "../../context.ts";
import { httpError } from "../../errors.ts";
import { serve } from "../../serve.ts";

export function addProposalRoutes(app: FastifyInstance, { api }: HttpContext): void {
  serve(app, proposalsRoute, () => ({ time: Math.floor(api.now()), proposals: api.proposals() }));

  serve(app, publishProposalRoute, ({ body }) => {
    if (body === undefined) throw httpError("BODY_MISSING", "the body is a signed proposal, as JSON");
    if (body instanceof Uint8Array) throw httpError("UNSUPPORTED_MEDIA_TYPE", "the body must be application/json");
    const parsed = signedProposalSchema.safeParse(body);
    if (!parsed.success) {
      const issue = issueOf(parsed.error, body);
      throw httpError("INVALID_REQUEST", `${issue.path || "the body"}: ${issue.message}`, [issue]);
    }
    const published = api.publishProposal(parsed.data);
    if (!published.ok) throw httpError("PROPOSAL_REFUSED", published.error);
    return published.value;
  });
}
