import type { JobLogLine } from '@quorate/core/api/job-log';
import { oneLine } from './table';

/** A line as the job said it; what Quorate itself says of it is marked. */
export const logLine = ({ seq, at, attempt, stream, text }: JobLogLine, hasTimes: boolean): string => {
  const words = oneLine(stream === 'note' ? `-- ${text}` : text);
  return hasTimes ? `${String(seq).padStart(4)}  ${at}  ${attempt}  ${words}\n` : `${words}\n`;
};
