/** Cuts what a program writes into lines as it comes, whatever pieces it comes in. */

/** What is held of a line that has not ended yet. */
const HELD_MAX = 16 * 1024;

export type OutputLines = {
  readonly push: (chunk: Uint8Array) => void;
  /** Nothing more will come: what has no end of line is a line too. */
  readonly end: () => void;
};

/** `line` hears each line without its end. One that is longer than what is held comes in parts. */
export const createOutputLines = (line: (text: string) => void): OutputLines => {
  // Holds back the first bytes of a character that is cut in two.
  const decoder = new TextDecoder();
  let held = '';
  const take = (text: string): void => {
    const parts = (held + text).split('\n');
    held = parts.pop() ?? '';
    for (const part of parts) line(part.endsWith('\r') ? part.slice(0, -1) : part);
    if (held.length <= HELD_MAX) return;
    line(held);
    held = '';
  };
  return {
    push: (chunk) => take(decoder.decode(chunk, { stream: true })),
    end: () => {
      take(decoder.decode());
      if (held !== '') line(held);
      held = '';
    },
  };
};
