/** The end of a log, in memory and bounded, for whoever cannot read the journal of this host. */
import { randomBytes } from 'node:crypto';

/** `number` counts the lines of one tail from 1. */
export type KeptLine = { readonly number: number; readonly text: string };

export type LogTail = {
  /** Another for each tail: numbers of one say nothing of another. */
  readonly id: string;
  /** `isSevere`: it is not pushed out by lines that are not. */
  readonly add: (text: string, isSevere: boolean) => void;
  /** Oldest first. */
  readonly lines: () => readonly KeptLine[];
  /** Number of the newest line that is no longer kept, of those that are severe or of all; 0: none. */
  readonly lost: (onlySevere: boolean) => number;
};

/** Of each of the two kinds. */
const KEPT_CHARS = 128 * 1024;

export const createLogTail = (keptChars = KEPT_CHARS): LogTail => {
  const plain = createRing(keptChars);
  const severe = createRing(keptChars);
  let count = 0;
  return {
    id: randomBytes(4).toString('hex'),
    add: (text, isSevere) => {
      count += 1;
      (isSevere ? severe : plain).add({ number: count, text });
    },
    lines: () => [...plain.lines, ...severe.lines].sort((one, other) => one.number - other.number),
    lost: (onlySevere) => Math.max(severe.lost(), onlySevere ? 0 : plain.lost()),
  };
};

const createRing = (keptChars: number) => {
  const lines: KeptLine[] = [];
  let chars = 0;
  let lost = 0;
  return {
    lines,
    lost: () => lost,
    add: (line: KeptLine): void => {
      lines.push(line);
      chars += line.text.length;
      while (chars > keptChars) {
        const oldest = lines.shift();
        chars -= oldest?.text.length ?? chars;
        lost = oldest?.number ?? lost;
      }
    },
  };
};
