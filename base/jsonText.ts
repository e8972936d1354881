/** Parses JSON files and rejects duplicate member names, of which `JSON.parse` silently drops all but the last. */

const [QUOTE, BACKSLASH, COLON, OPEN_OBJECT, CLOSE_OBJECT] = [0x22, 0x5c, 0x3a, 0x7b, 0x7d];
/** Maximum length of a member name in an error message. */
const NAME_MAX_CHARACTERS = 60;

/**
 * Error for a JSON object with two members of the same name. The message has no subject: the caller prefixes the file's
 * name.
 */
export class RepeatedName extends Error {
  override readonly name = "RepeatedName";
  constructor(member: string, line: number, firstLine: number) {
    const shown = JSON.stringify(
      member.length > NAME_MAX_CHARACTERS ? `${member.slice(0, NAME_MAX_CHARACTERS)}...` : member,
    );
    const where = line === firstLine ? `in line ${line}` : `in lines ${firstLine} and ${line}`;
    super(`has the name ${shown} twice, ${where}; rename or remove one of them`);
  }
}

/** Parses JSON, and refuses duplicate member names. Throws SyntaxError or {@link RepeatedName}. */
export function parseJsonText(text: string): unknown {
  const value: unknown = JSON.parse(text);
  const repeated = findRepeatedName(text);
  if (repeated !== undefined) throw repeated;
  return value;
}

/**
 * Finds the first duplicate member name in any object, comparing names after unescaping.
 * @param text valid JSON
 * @param firstLine the number of the text's first line in its file
 * @param comment a member name that is used for comments and may be repeated
 */
export function findRepeatedName(text: string, firstLine = 1, comment?: string): RepeatedName | undefined {
  const lineAt = (place: number): number => {
    let line = firstLine;
    for (let at = text.indexOf("\n"); at !== -1 && at < place; at = text.indexOf("\n", at + 1)) line++;
    return line;
  };
  /** For each open object, the offsets of its member names. */
  const open: Map<string, number>[] = [];
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) {
      start = at++;
      while (at < text.length && text.charCodeAt(at) !== QUOTE) at += text.charCodeAt(at) === BACKSLASH ? 2 : 1;
      end = at;
    } else if (code === OPEN_OBJECT) open.push(new Map());
    else if (code === CLOSE_OBJECT) open.pop();
    else if (code === COLON) {
      const spelled = text.slice(start + 1, end);
      const name = spelled.includes("\\") ? (JSON.parse(`"${spelled}"`) as string) : spelled;
      const names = open.at(-1) as Map<string, number>;
      const before = names.get(name);
      if (before !== undefined && name !== comment) return new RepeatedName(name, lineAt(start), lineAt(before));
      names.set(name, start);
    }
  }
  return undefined;
}
