/** One line of the daemon's JSON log. */
export type LogLine = { readonly time: string; readonly level: string; readonly msg: string } & Readonly<
  Record<string, unknown>
>;

/** Parses the JSON log lines in a daemon's output. Other text, such as plain-text error messages, is skipped. */
export const parseLogLines = (output: string): readonly LogLine[] =>
  output.split('\n').flatMap((line) => (line.startsWith('{') ? parseLine(line) : []));

const parseLine = (line: string): LogLine[] => {
  try {
    const value: unknown = JSON.parse(line);
    return typeof value === 'object' && value !== null && 'msg' in value ? [value as LogLine] : [];
  } catch {
    return [];
  }
};

/** Returns the last `count` lines of a text, for failure reports. */
export const lastLines = (text: string, count: number): string => text.trimEnd().split('\n').slice(-count).join('\n');
