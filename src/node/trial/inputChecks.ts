/**
 * Compares how proposed code and the code in force read the stored inputs of waiting work. Their answers are untrusted. The
 * comparison needs no fingerprints, so it also covers the work that the chain would run with another input.
 */
import { z } from "zod";
import { INPUT_QUERY, NOT_COMPARABLE, type StoredInput } from "../../application/storedInputs.ts";
import { formatFieldNames } from "../../application/unknownFields.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { ask, askAboutEach, type Subject } from "../../storage/entries/entryQueries.ts";
import { describeFieldChange, listFieldChanges } from "./fieldChanges.ts";
import { listProbes, type Probe, PROBE_TEXT } from "./inputProbes.ts";

/** Says what proposed code does to a stored input. */
interface InputFinding {
  readonly text: string;
  /** Whether the work would end without running. */
  readonly ends: boolean;
  readonly isRefused?: true;
}

/** The answer of `answerInputQuery`. Files of release 0.8.0 give no hash, and earlier ones no answer. */
const reviewSchema = z
  .object({
    problem: z.string(),
    output: z.unknown(),
    hash: z.string().nullable(),
    departure: z.string(),
    isChecked: z.boolean(),
  })
  .partial();
type Review = z.infer<typeof reviewSchema>;

const UNKNOWN_CHANGE =
  "its input may change: a file is missing, or release 0.7.0 or an earlier one has packed it. Compare the schemas by hand";

/**
 * Returns for each input how the proposed code refuses or changes it; undefined if it does neither.
 * @param keepsCode whether the proposed code is the one in force, as in an upgrade of the rules
 */
export function compareInputs(
  proposed: Subject,
  loadInForce: () => Subject | undefined,
  inputs: readonly StoredInput[],
  keepsCode = false,
): (InputFinding | undefined)[] {
  const inForce = loadInForce();
  const [earlier, reviews] = [inForce && reviewInputs(inForce, inputs), reviewInputs(proposed, inputs)];
  if (keepsCode && !reviews) return [];
  const keepsSchema = compareDescriptions(proposed, inForce);
  return inputs.map((stored, at) => {
    const [before, review] = [earlier?.[at], reviews?.[at]];
    const { problem, departure } = review ?? {};
    // The proposal is not to blame for work that an earlier one has ended.
    if ((problem ?? departure) && (before?.problem ?? before?.departure)) return undefined;
    if (problem !== undefined) return { text: `its input is refused: ${problem}`, ends: true, isRefused: true };
    if (departure !== undefined)
      return {
        text: (review?.output !== undefined && before && describeChange(before, review)) || departure,
        ends: true,
      };
    // A fingerprint that the proposed code accepts outranks the code in force, which may have misread the input.
    const isConfirmed = review?.isChecked === true;
    let text: string | undefined;
    if (inForce && before && review) {
      // Code revives ended work if it cannot read its fingerprint, such as one of release 0.8.0.
      if (!isConfirmed && before.departure !== undefined)
        text = "its input may change: the code in force would not run it";
      else if (!isConfirmed && before.problem === undefined) text = describeChange(before, review);
      if (!keepsSchema(stored)) text ??= describeUnreadFields(stored, inForce, proposed);
    } else if (!isConfirmed) {
      // Without an answer of both codes, only an input that passes as it is, through the same description, seems safe.
      const [change] = listFieldChanges(stored.input, (review ?? before)?.output ?? stored.input);
      const isDescribedAlike = keepsSchema(stored) ?? review !== undefined;
      if (change || (inForce && !isDescribedAlike)) text = UNKNOWN_CHANGE;
    }
    return text === undefined ? undefined : { text, ends: false };
  });
}

/** Returns a test of whether both codes give the same JSON Schema for an input. It gives undefined if neither has one. */
function compareDescriptions(...subjects: (Subject | undefined)[]): (stored: StoredInput) => boolean | undefined {
  const described = subjects.map((each) => each?.application.describe?.(each.context.version).operations);
  return ({ kind, name }) => {
    const [one, other] = described.map((each) => JSON.stringify((kind !== "job" && each?.[name]) || {}));
    return one === other ? one !== "{}" || undefined : false;
  };
}

function describeChange(before: Review, after: Review): string | undefined {
  if (after.hash === null) return `its input may change: ${NOT_COMPARABLE}`;
  // A field that is lost says more than the one that replaces it.
  const changes = [...listFieldChanges(before.output, after.output)];
  const change = changes.find((each) => each.before !== undefined) ?? changes[0];
  if (change) return `its input changes: ${describeFieldChange(change)}`;
  const isSame =
    before.hash !== undefined && after.hash !== undefined
      ? before.hash === after.hash
      : JSON.stringify(before.output) === JSON.stringify(after.output);
  return isSame ? undefined : "its input changes: its fields get another order, or its values other types";
}

/**
 * Names the fields that only the proposed schema passes on unread, as a loose object does after a field was renamed. Its
 * output stays the same, but the operation would miss the field.
 */
function describeUnreadFields(stored: StoredInput, inForce: Subject, proposed: Subject): string | undefined {
  const listPassed = (subject: Subject, probes: readonly Probe[]): Probe[] => {
    const asked = probes.map(({ input }) => ({ kind: stored.kind, name: stored.name, input }));
    const answers = asked.length > 0 ? reviewInputs(subject, asked) : [];
    return probes.filter((_, at) => JSON.stringify([answers?.[at]?.output]).includes(PROBE_TEXT));
  };
  const passed = listPassed(proposed, listProbes(stored.input));
  const passedBefore = listPassed(inForce, passed);
  const unread = passed.filter((each) => !passedBefore.includes(each)).map(({ path }) => path);
  return unread.length === 0 ? undefined : `its schema lacks ${formatFieldNames(unread)}`;
}

function reviewInputs(subject: Subject, inputs: readonly StoredInput[]): Review[] | undefined {
  const onError = (error: unknown) => ({ problem: `its check fails: ${getErrorMessage(error)}` });
  return askAboutEach(inputs, (some) => ask(subject, INPUT_QUERY, some), z.array(reviewSchema), onError);
}
