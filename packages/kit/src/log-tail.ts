/**
 * Keeps the most recent log lines in a bounded memory buffer, so that users can read them without access to the host's
 * journal.
 */
import { randomBytes } from 'node:crypto';

/** A buffered log line. `number` is the line's sequence number in its tail, starting at 1. */
export type BufferedLine = { readonly number: number; readonly text: string };

export type LogTail = {
  /** A random ID. Line numbers are comparable only between reads of a tail with the same ID. */
  readonly id: string;
  /** Appends a line. Severe lines (warnings and errors) have their own buffer, so other lines cannot evict them. */
  readonly add: (text: string, isSevere: boolean) => void;
  /** Returns the buffered lines, oldest first. */
  readonly lines: () => readonly BufferedLine[];
  /** Returns the number of the newest evicted line (optionally, the newest severe one), or 0 if none was evicted. */
  readonly lastEvicted: (onlySevere: boolean) => number;
};

/** The default capacity of each of the two buffers, in characters. */
const DEFAULT_MAX_CHARS = 128 * 1024;

/** Creates an empty log tail that keeps up to `maxChars` characters of severe lines and as many of other lines. */
export const createLogTail = (maxChars = DEFAULT_MAX_CHARS): LogTail => {
  const normal = createLineBuffer(maxChars);
  const severe = createLineBuffer(maxChars);
  let count = 0;
  return {
    id: randomBytes(4).toString('hex'),
    add: (text, isSevere) => {
      count += 1;
      (isSevere ? severe : normal).add({ number: count, text });
    },
    lines: () => [...normal.lines, ...severe.lines].sort((a, b) => a.number - b.number),
    lastEvicted: (onlySevere) => Math.max(severe.lastEvicted(), onlySevere ? 0 : normal.lastEvicted()),
  };
};

const createLineBuffer = (maxChars: number) => {
  const lines: BufferedLine[] = [];
  let chars = 0;
  let lastEvicted = 0;
  return {
    lines,
    lastEvicted: () => lastEvicted,
    add: (line: BufferedLine): void => {
      lines.push(line);
      chars += line.text.length;
      while (chars > maxChars) {
        const oldest = lines.shift();
        chars -= oldest?.text.length ?? chars;
        lastEvicted = oldest?.number ?? lastEvicted;
      }
    },
  };
};
