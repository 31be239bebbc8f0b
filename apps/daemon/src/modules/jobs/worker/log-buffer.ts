/**
 * Buffers a job's log lines until they are written to etcd. The buffer is bounded: it drops the oldest lines and
 * records how many were dropped.
 */
import { JOB_LOG_LINE_MAX_BYTES } from '@quorate/core/api/job-log';
import { pluralize } from '@quorate/core/text/format';
import { type LogLine, sizeOfLine } from '../store/log-plan';

/** The maximum number of buffered bytes per job. */
export const PENDING_MAX_BYTES = 64 * 1024;
const PENDING_MAX_LINES = 1_000;

export type LineBatch = {
  readonly lines: readonly LogLine[];
  /** The number of lines that were dropped since the last `take`. */
  readonly lost: number;
  readonly bytes: number;
};

export type PendingLines = {
  /** Splits the text into lines, truncates each to the maximum length, and buffers them. */
  readonly push: (line: LogLine) => void;
  /**
   * Removes and returns the oldest lines, up to about `maxBytes` but at least one. A note comes first if lines were
   * dropped.
   */
  readonly take: (maxBytes: number, nowMs: number) => LineBatch;
  /** Records that lines from an earlier `take` could not be written. */
  readonly lose: (count: number) => void;
  readonly bytes: () => number;
};

/** Creates the log buffer for one attempt. */
export const createPendingLines = (): PendingLines => {
  let lines: LogLine[] = [];
  let startIndex = 0;
  let bytes = 0;
  let lost = 0;

  /** Drops the oldest lines until the buffer is within its limits. */
  const shrink = (): void => {
    while (
      lines.length - startIndex > 1 &&
      (bytes > PENDING_MAX_BYTES || lines.length - startIndex > PENDING_MAX_LINES)
    ) {
      bytes -= sizeOfLine(lines[startIndex]?.text ?? '');
      startIndex += 1;
      lost += 1;
    }
    if (startIndex < PENDING_MAX_LINES) return;
    lines = lines.slice(startIndex);
    startIndex = 0;
  };

  return {
    bytes: () => bytes,
    lose: (count) => {
      lost += count;
    },
    push: ({ atMs, stream, text }) => {
      for (const part of text.split(/\r?\n/)) {
        const truncated = truncateUtf8(part, JOB_LOG_LINE_MAX_BYTES);
        lines.push({ atMs, stream, text: truncated });
        bytes += sizeOfLine(truncated);
        shrink();
      }
    },
    take: (maxBytes, nowMs) => {
      const dropped = lost;
      const batch: LogLine[] =
        dropped === 0
          ? []
          : [
              {
                atMs: nowMs,
                stream: 'note',
                text: `dropped ${pluralize(dropped, 'log line')} because the job produced output faster than it could be stored`,
              },
            ];
      let size = 0;
      for (
        let line = lines[startIndex];
        line !== undefined && (size === 0 || size + sizeOfLine(line.text) <= maxBytes);
        line = lines[startIndex]
      ) {
        batch.push(line);
        size += sizeOfLine(line.text);
        startIndex += 1;
      }
      lost = 0;
      bytes -= size;
      lines = lines.slice(startIndex);
      startIndex = 0;
      return { lines: batch, lost: dropped, bytes: size };
    },
  };
};

/** Truncates text to at most `maxBytes` bytes of UTF-8 without splitting a character. */
export const truncateUtf8 = (text: string, maxBytes: number): string => {
  // A UTF-16 code unit needs at most three bytes, so most lines are known to fit without encoding them.
  if (text.length * 3 <= maxBytes) return text;
  const bytes = Buffer.from(text);
  if (bytes.length <= maxBytes) return text;
  let end = maxBytes;
  while (end > 0 && isUtf8Continuation(bytes[end] ?? 0)) end -= 1;
  return bytes.subarray(0, end).toString('utf8');
};

/** Creates a token bucket that limits the bytes written per second. */
export const createTokenBucket = (
  { bytesPerSecond, burstBytes }: { bytesPerSecond: number; burstBytes: number },
  nowMs: () => number,
) => {
  let available = burstBytes;
  let refilledAt = nowMs();
  return {
    has: (): boolean => {
      const now = nowMs();
      available = Math.min(burstBytes, available + ((now - refilledAt) / 1_000) * bytesPerSecond);
      refilledAt = now;
      return available > 0;
    },
    spend: (bytes: number): void => {
      available -= bytes;
    },
  };
};

/** In UTF-8, every byte of a character except the first has the form 10xxxxxx. */
const isUtf8Continuation = (byte: number): boolean => (byte & 0b1100_0000) === 0b1000_0000;
