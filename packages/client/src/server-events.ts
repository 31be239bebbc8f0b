/**
 * Parses a text/event-stream incrementally, as the HTML standard specifies. A chunk may end anywhere, even between CR
 * and LF. `exchange.ts` supplies the text.
 */
export type ServerEvent = {
  /** The event type, which defaults to "message". */
  readonly type: string;
  readonly data: string;
  /** The last ID that the stream has sent, or an empty string before the first one. */
  readonly lastEventId: string;
};

export type SseParser = {
  /** Consumes the next chunk of decoded text, and returns the events that it completes, oldest first. */
  readonly push: (chunk: string) => ServerEvent[];
};

/**
 * Creates a parser for one connection. An incomplete event at the end of the stream is dropped, as the standard
 * requires.
 */
export const createSseParser = (): SseParser => {
  let buffered = '';
  let type = '';
  let data: string[] = [];
  let lastEventId = '';
  let isFirst = true;

  const takeEvent = (): ServerEvent | null => {
    const event = data.length > 0 ? { type: type === '' ? 'message' : type, data: data.join('\n'), lastEventId } : null;
    type = '';
    data = [];
    return event;
  };

  const parseField = (line: string): void => {
    const colon = line.indexOf(':');
    if (colon === 0) return; // A comment line is only a keepalive.
    const name = colon < 0 ? line : line.slice(0, colon);
    const value = colon < 0 ? '' : line.slice(line[colon + 1] === ' ' ? colon + 2 : colon + 1);
    if (name === 'event') type = value;
    if (name === 'data') data.push(value);
    if (name === 'id' && !value.includes('\0')) lastEventId = value;
  };

  return {
    push: (chunk) => {
      const text = buffered + (isFirst ? chunk.replace(/^\uFEFF/, '') : chunk);
      if (chunk !== '') isFirst = false;
      // A CR at the very end may be half of a CRLF: wait for the next chunk.
      const end = text.endsWith('\r') ? text.length - 1 : text.length;
      const lines = text.slice(0, end).split(/\r\n|\r|\n/);
      buffered = (lines.pop() ?? '') + text.slice(end);
      const events: ServerEvent[] = [];
      for (const line of lines) {
        if (line !== '') parseField(line);
        else {
          const event = takeEvent();
          if (event) events.push(event);
        }
      }
      return events;
    },
  };
};
