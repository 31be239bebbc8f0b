/** Lines that a handler has said and nobody has written yet: bounded, the newest win, and what was lost in between is said. Pure. */
import { JOB_LOG_LINE_MAX_BYTES } from '@quorate/core/api/job-log';
import { pluralize } from '@quorate/core/text/format';
import { type LogLine, sizeOfLine } from '../store/log-plan';

/** In memory of one job, at most. */
export const PENDING_MAX_BYTES = 64 * 1024;
const PENDING_MAX_LINES = 1_000;

export type Taken = {
  readonly lines: readonly LogLine[];
  /** Lines that were let go since the last time. */
  readonly lost: number;
  readonly bytes: number;
};

export type PendingLines = {
  /** One line for each line of the text; each is cut to its bound. */
  readonly push: (line: LogLine) => void;
  /** The oldest ones, up to about this many bytes and one at least; a note first when some before them were lost. */
  readonly take: (maxBytes: number, nowMs: number) => Taken;
  /** Lines that were taken could not be written. */
  readonly lose: (count: number) => void;
  readonly bytes: () => number;
};

export const createPendingLines = (): PendingLines => {
  let lines: LogLine[] = [];
  let from = 0;
  let bytes = 0;
  let lost = 0;

  /** Room for the newest by letting go of the oldest. */
  const shrink = (): void => {
    while (lines.length - from > 1 && (bytes > PENDING_MAX_BYTES || lines.length - from > PENDING_MAX_LINES)) {
      bytes -= sizeOfLine(lines[from]?.text ?? '');
      from += 1;
      lost += 1;
    }
    if (from < PENDING_MAX_LINES) return;
    lines = lines.slice(from);
    from = 0;
  };

  return {
    bytes: () => bytes,
    lose: (count) => {
      lost += count;
    },
    push: ({ atMs, stream, text }) => {
      for (const part of text.split(/\r?\n/)) {
        const cut = cutBytes(part, JOB_LOG_LINE_MAX_BYTES);
        lines.push({ atMs, stream, text: cut });
        bytes += sizeOfLine(cut);
        shrink();
      }
    },
    take: (maxBytes, nowMs) => {
      const gone = lost;
      const taken: LogLine[] =
        gone === 0
          ? []
          : [
              {
                atMs: nowMs,
                stream: 'note',
                text: `dropped ${pluralize(gone, 'log line')} because the job produced output faster than it could be stored`,
              },
            ];
      let size = 0;
      for (
        let line = lines[from];
        line !== undefined && (size === 0 || size + sizeOfLine(line.text) <= maxBytes);
        line = lines[from]
      ) {
        taken.push(line);
        size += sizeOfLine(line.text);
        from += 1;
      }
      lost = 0;
      bytes -= size;
      lines = lines.slice(from);
      from = 0;
      return { lines: taken, lost: gone, bytes: size };
    },
  };
};

/** At most this many bytes of UTF-8, never half a character. */
export const cutBytes = (text: string, maxBytes: number): string => {
  // A character has three bytes at most for each unit of its length: most lines are known to fit without being looked at.
  if (text.length * 3 <= maxBytes) return text;
  const bytes = Buffer.from(text);
  if (bytes.length <= maxBytes) return text;
  let end = maxBytes;
  while (end > 0 && isUtf8Continuation(bytes[end] ?? 0)) end -= 1;
  return bytes.subarray(0, end).toString('utf8');
};

/** How many bytes may be written: so many a second, and a burst. */
export const createAllowance = (
  { bytesPerSecond, burstBytes }: { bytesPerSecond: number; burstBytes: number },
  nowMs: () => number,
) => {
  let left = burstBytes;
  let at = nowMs();
  return {
    has: (): boolean => {
      const now = nowMs();
      left = Math.min(burstBytes, left + ((now - at) / 1_000) * bytesPerSecond);
      at = now;
      return left > 0;
    },
    spend: (bytes: number): void => {
      left -= bytes;
    },
  };
};

/** In UTF-8, every byte of a character except the first has the form 10xxxxxx. */
const isUtf8Continuation = (byte: number): boolean => (byte & 0b1100_0000) === 0b1000_0000;
