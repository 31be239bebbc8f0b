/** Splits the output of a child process into lines as it arrives, regardless of chunk boundaries. */

/** The maximum length of an unterminated line that is buffered, in characters. */
const MAX_PENDING_CHARS = 16 * 1024;

export type LineSplitter = {
  readonly push: (chunk: Uint8Array) => void;
  /** Marks the end of the output, and emits the last line if it has no line terminator. */
  readonly end: () => void;
};

/**
 * Creates a splitter that calls `onLine` with each line, without its terminator. A line that exceeds the buffer is
 * emitted in several parts.
 */
export const createLineSplitter = (onLine: (text: string) => void): LineSplitter => {
  // The decoder buffers the first bytes of a multi-byte character that is split across chunks.
  const decoder = new TextDecoder();
  let pending = '';
  const append = (text: string): void => {
    const parts = (pending + text).split('\n');
    pending = parts.pop() ?? '';
    for (const part of parts) onLine(part.endsWith('\r') ? part.slice(0, -1) : part);
    if (pending.length <= MAX_PENDING_CHARS) return;
    onLine(pending);
    pending = '';
  };
  return {
    push: (chunk) => append(decoder.decode(chunk, { stream: true })),
    end: () => {
      append(decoder.decode());
      if (pending !== '') onLine(pending);
      pending = '';
    },
  };
};
