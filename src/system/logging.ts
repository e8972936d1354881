/**
 * Logs to standard error: lines `time level [layer] message key=value` for people, or JSON lines for programs.
 *
 *     const log = makeLogger({ level: "info", format: "text" });
 *     log.write("info", "raft", "became leader", { view: 7 });
 *     2026-01-01T00:00:00.000Z info  [raft] became leader view=7
 */
import { styleText } from "node:util";
import { pino } from "pino";
import { LogOutput, type StandardStream } from "./logOutput.ts";
import { escapeForSingleLine } from "./displayText.ts";

export const LOG_LEVELS = ["debug", "info", "warn", "error"] as const;
export type LogLevel = (typeof LOG_LEVELS)[number];
export type LogFormat = "text" | "json";
export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  write(level: LogLevel, layer: string, message: string, fields?: LogFields): void;
  /** Returns a logging function that tags each line with a component name (layer). It is compatible with `LinkLog`. */
  layer(name: string): (level: LogLevel, message: string, fields?: LogFields) => void;
  isEnabled(level: LogLevel): boolean;
  /** Number of lines that could not be written, if the logger counts them. */
  readonly dropped?: number;
}

export interface AdjustableLogger extends Logger {
  setLevel(level: LogLevel): void;
}

export interface LoggerOptions {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** Gets each line; by default it goes to standard error. */
  readonly write?: (line: string) => void;
  /** Whether the text format uses colours. Default: true if standard error is a terminal and NO_COLOR is not set. */
  readonly colours?: boolean;
}

/** Makes the logger of a node, usually from `config.log`. */
export function makeLogger(options: LoggerOptions): AdjustableLogger {
  const colours = options.colours ?? (process.stderr.isTTY && !process.env["NO_COLOR"]);
  const lineOf =
    options.format === "json" ? (json: string): string => json : (json: string) => formatTextLine(json, colours);
  const output = options.write
    ? { write: options.write, dropped: 0 }
    : new LogOutput(process.stderr as StandardStream, (count) => lineOf(formatDroppedLinesJson(count)));
  const logger = pino(
    {
      level: options.level,
      base: null,
      messageKey: "message",
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (label) => ({ level: label }) },
    },
    { write: (json: string): void => output.write(lineOf(json)) },
  );
  const log: AdjustableLogger = {
    write: (level, layer, message, fields) => {
      if (logger.isLevelEnabled(level)) logger[level]({ layer, ...toLoggableFields(fields) }, message);
    },
    layer: (name) => (level, message, fields) => log.write(level, name, message, fields),
    isEnabled: (level) => logger.isLevelEnabled(level),
    setLevel: (level) => void (logger.level = level),
    get dropped() {
      return output.dropped;
    },
  };
  return log;
}

/** A logger that writes nothing. */
export const SILENT: Logger = { write: () => undefined, layer: () => () => undefined, isEnabled: () => false };

/** Formats the JSON log line that reports dropped lines. */
function formatDroppedLinesJson(count: number): string {
  const message = "lines are missing here: they could not be written";
  return `${JSON.stringify({ level: "warn", time: new Date().toISOString(), layer: "log", count, message })}\n`;
}

const RESERVED_FIELDS = new Set(["time", "level", "layer", "message"]);

/** Renames fields that collide with a log line's reserved fields, and converts the values for JSON. */
function toLoggableFields(fields: LogFields | undefined): Record<string, unknown> | undefined {
  if (fields === undefined) return undefined;
  const safe: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields))
    safe[RESERVED_FIELDS.has(name) ? `${name}_` : name] = toJsonValue(value);
  return safe;
}

function toJsonValue(value: unknown): unknown {
  if (value instanceof Error) return value.message;
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  return typeof value === "bigint" ? String(value) : value;
}

const COLOURS = { debug: "gray", info: "green", warn: "yellow", error: "red" } as const;

function formatTextLine(json: string, colours: boolean): string {
  const { time, level, layer, message, ...fields } = JSON.parse(json) as Record<string, unknown>;
  const padded = String(level).padEnd(5);
  const shown = colours ? styleText(COLOURS[level as keyof typeof COLOURS], padded, { validateStream: false }) : padded;
  let line = `${String(time)} ${shown} [${escapeForSingleLine(String(layer))}] ${escapeForSingleLine(String(message))}`;
  for (const [name, value] of Object.entries(fields)) line += ` ${name}=${formatFieldValue(value)}`;
  return `${line}\n`;
}

function formatFieldValue(value: unknown): string {
  if (typeof value !== "string") return escapeForSingleLine(JSON.stringify(value) ?? "null");
  return /^[^\s"=\p{C}]+$/u.test(value) ? value : escapeForSingleLine(JSON.stringify(value));
}
