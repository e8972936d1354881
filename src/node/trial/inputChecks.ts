/**
 * Compares how proposed code and the code in force read the stored inputs of waiting work. Their answers are untrusted. The
 * rule is that of the chain. Work without a fingerprint is judged by the one that the code in force would give it.
 */
import { z } from "zod";
import { INPUT_QUERY, type StoredInput } from "../../application/storedInputs.ts";
import { formatFieldNames } from "../../application/unknownFields.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { ask, askAboutEach, type Subject } from "./entryQueries.ts";
import { estimateReviews, type Review, reviewSchema } from "./estimatedInputs.ts";
import { describeFieldChange, listFieldChanges } from "./fieldChanges.ts";

/** Says what proposed code does to a stored input. */
interface InputFinding {
  readonly text: string;
  /** Whether the work would end without running. */
  readonly ends: boolean;
  readonly isRefused?: true;
}

/**
 * Returns for each input how the proposed code refuses, shortens or changes it; undefined if it does none of that.
 * @param keepsCode whether the proposed code is the one in force, as in an upgrade of the rules
 */
export function compareInputs(
  proposed: Subject,
  loadInForce: () => Subject | undefined,
  inputs: readonly StoredInput[],
  keepsCode = false,
): (InputFinding | undefined)[] {
  const earlier = reviewInputs(loadInForce(), inputs);
  const reviews = reviewInputs(
    proposed,
    inputs.map((each, at) => ({ ...each, fingerprint: each.fingerprint ?? earlier[at]?.fingerprint })),
  );
  const drifts = findDrifts(proposed, inputs, earlier, reviews);
  return inputs.map((stored, at) => {
    const [before, review] = [earlier[at] as Review, reviews[at] as Review];
    const { problem, lacksGuard, checks } = review;
    if (problem !== undefined) return { text: `its input is refused: ${problem}`, ends: true, isRefused: true };
    // A description shows neither the fields that earlier code computes, nor the defaults of a job.
    const hasUnknownFields = stored.kind === "job" ? review.addsFields : review.computesFields;
    const isInDoubt = before.isEstimate && stored.fingerprint === undefined && hasUnknownFields;
    const departure = review.departure ?? (isInDoubt ? "its input gets further fields" : undefined);
    if (departure === undefined) {
      if (review.isEstimate && stored.kind === "job" && !keepsCode && JSON.stringify(stored.input) !== "{}")
        return { text: "its input may change (code up to release 0.7.0 cannot say how a job reads it)", ends: false };
      const unread = review.unchecked?.filter((path) => before.unchecked?.includes(path) === false) ?? [];
      const text = unread.length === 0 ? drifts.get(at) : `its schema lacks ${formatFieldNames(unread)}`;
      return text === undefined ? undefined : { text, ends: false };
    }
    if (lacksGuard) return { text: departure, ends: true };
    const ends = checks === true && stored.fingerprint !== undefined;
    const isUnsure = !ends && (before.isEstimate ?? review.isEstimate);
    const proviso = isUnsure ? " (earlier code cannot say how it converts inputs)" : "";
    return { text: (describeChange(stored.input, before.output, review.output) ?? departure) + proviso, ends };
  });
}

/**
 * Describes, by the index of their input, the changes that a stored fingerprint lets pass, because it does not know the
 * field. An upgrade in between may have added that field, so the fingerprint of the code in force decides.
 */
function findDrifts(
  proposed: Subject,
  inputs: readonly StoredInput[],
  earlier: readonly Review[],
  reviews: readonly Review[],
): Map<number, string> {
  const suspects = inputs.flatMap((stored, at) => {
    const [before, review] = [earlier[at] as Review, reviews[at] as Review];
    const runs = [before, review].every((each) => (each.problem ?? each.departure ?? each.isEstimate) === undefined);
    // If such a field only vanishes, the input is again the one that was approved.
    const changes = runs ? [...listFieldChanges(before.output, review.output)].filter(({ after }) => after) : [];
    const change = changes.find((each) => each.before !== undefined) ?? changes[0];
    return change ? [{ at, before, change, asked: { ...stored, fingerprint: before.fingerprint } }] : [];
  });
  const drifts = new Map<number, string>();
  if (suspects.length === 0) return drifts;
  const answers = reviewInputs(
    proposed,
    suspects.map(({ asked }) => asked),
  );
  for (const [index, { at, before, change }] of suspects.entries()) {
    const text = `its input changes: ${describeFieldChange(change)}`;
    if (answers[index]?.departure !== undefined) drifts.set(at, text);
    else if (before.unchecked && change.before === undefined)
      drifts.set(at, `${text} (the earlier schema cannot say whether it had the field)`);
  }
  return drifts;
}

/** Names a field that differs. A new field comes last, because it may be a harmless one. */
function describeChange(sent: unknown, before: unknown, after: unknown): string | undefined {
  const changes = [...listFieldChanges(before ?? sent, after)];
  const change = changes.find((each) => each.before !== undefined) ?? changes[0];
  return change && `its input changes: ${describeFieldChange(change)}`;
}

function reviewInputs(subject: Subject | undefined, inputs: readonly StoredInput[]): Review[] {
  const onError = (error: unknown) => ({ problem: `its check fails: ${getErrorMessage(error)}` });
  const answers =
    subject && askAboutEach(inputs, (some) => ask(subject, INPUT_QUERY, some), z.array(reviewSchema), onError);
  return answers ?? estimateReviews(subject, inputs);
}
