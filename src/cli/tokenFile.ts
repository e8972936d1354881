/** Lets commands take tokens from files, so that no secret has to stand in a process list. */
import type { CommandUnknownOpts } from "@commander-js/extra-typings";
import type { EventEmitter } from "node:events";
import { Failure } from "../system/failure.ts";
import { describeReadError } from "../system/systemError.ts";
import { readText } from "../system/textFile.ts";

/** Gives `--token-file` to each command that sends a token. Each file counts as a `--token` in its place. */
export function addTokenFileFlags(command: CommandUnknownOpts): void {
  if (command.options.some(({ flags }) => flags === "--token <token>"))
    command.option("--token-file <file>", "a file with the value of --token", (file) => {
      (command as unknown as EventEmitter).emit("option:token", readTokenFile(file, "--token-file"));
      return file;
    });
  command.commands.forEach(addTokenFileFlags);
}

/** Reads one token, or lines of `URL=TOKEN`, as one value of `--token`. Throws a Failure without secrets. */
export function readTokenFile(file: string, source: string): string {
  let text: string;
  try {
    text = readText(file);
  } catch (error) {
    throw new Failure("unavailable", `${source}: ${describeReadError(file, error)}`);
  }
  const lines = text.split("\n").flatMap((line) => line.trim() || []);
  const isOneToken = lines.length === 1 && !/\s/.test(text.trim());
  if (isOneToken || (lines.length > 0 && lines.every((line) => /^https?:\/\/\S+=/i.test(line)))) return lines.join();
  throw new Failure(
    "invalid",
    `${source}: ${file} must hold only a token's secret, or a line URL=SECRET for each node`,
  );
}
