/** Compares how proposed code and the code in force read the stored inputs of waiting work. Their answers are untrusted. */
import { z } from "zod";
import { NO_STATE } from "../../application/jobs/jobRecords.ts";
import { encodePayload } from "../../application/json.ts";
import { INPUT_QUERY, type StoredInput } from "../../application/storedInputs.ts";
import { formatFieldNames } from "../../application/unknownFields.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { ask, askAboutEach, type Subject } from "./entryQueries.ts";
import { describeFieldChange, listFieldChanges } from "./fieldChanges.ts";

/** Says what proposed code does to a stored input. */
interface InputFinding {
  readonly text: string;
  readonly isRefused: boolean;
  /** Whether the work would end without running. */
  readonly ends: boolean;
}

const reviewsSchema = z.array(
  z.object({
    problem: z.string().optional(),
    ignored: z.array(z.string()).optional(),
    output: z.unknown().optional(),
    ends: z.string().optional(),
  }),
);
/** `ignored` is the phrase that names the fields. `output` is absent if the code cannot tell it. */
type Review = Omit<z.infer<typeof reviewsSchema>[number], "ignored"> & { readonly ignored?: string | undefined };

/** Returns for each input how the proposed code refuses, shortens or changes it; undefined if it does none of that. */
export function compareInputs(
  proposed: Subject,
  loadInForce: () => Subject | undefined,
  inputs: readonly StoredInput[],
): (InputFinding | undefined)[] {
  const inForce = loadInForce();
  const [reviews, earlier] = [reviewInputs(proposed, inputs), inForce && reviewInputs(inForce, inputs)];
  return reviews.map((review, at) => {
    const text = describeDifference(review, earlier?.[at] ?? {}, inputs[at]?.input) ?? review.ends;
    const isRefused = review.problem !== undefined;
    return text === undefined ? undefined : { text, isRefused, ends: isRefused || review.ends !== undefined };
  });
}

function describeDifference({ problem, ignored, output, ends }: Review, earlier: Review, sent: unknown) {
  if (problem !== undefined) return `its input is refused: ${problem}`;
  if (ignored !== undefined && (ignored !== earlier.ignored || ends !== undefined)) return `its input loses ${ignored}`;
  if (output === undefined) return undefined;
  const isKnown = earlier.output !== undefined;
  const change = listFieldChanges(isKnown ? earlier.output : sent, output).find(
    ({ before, after }) => before !== undefined && (after !== undefined || isKnown),
  );
  const proviso = isKnown ? "" : " (the code in force cannot say whether it does that, too)";
  return change && `its input changes: ${describeFieldChange(change)}${proviso}`;
}

function reviewInputs(subject: Subject, inputs: readonly StoredInput[]): Review[] {
  const onError = (error: unknown) => ({ problem: `its check fails: ${getErrorMessage(error)}` });
  const answers = askAboutEach(inputs, (some) => ask(subject, INPUT_QUERY, some), reviewsSchema, onError);
  return (
    answers?.map((each) => ({ ...each, ignored: each.ignored && formatFieldNames(each.ignored) })) ??
    inputs.map((each) => reviewByCheck(subject, each))
  );
}

/** Code up to release 0.7.0 lacks the query. Its check of a transaction names refusals and ignored fields. */
function reviewByCheck({ application, context }: Subject, { kind, name, input }: StoredInput): Review {
  if (kind === "job") return {};
  const checked = application.check(
    encodePayload({ [name]: input }),
    NO_STATE,
    context.version,
    undefined,
    context.now,
  );
  if (!checked.ok && checked.error.code !== "UNKNOWN_FIELD") return { problem: checked.error.message };
  const [, ignored] =
    /does not have (the fields? [^;]*)/.exec(checked.ok ? (checked.value ?? "") : checked.error.message) ?? [];
  return { ignored };
}
