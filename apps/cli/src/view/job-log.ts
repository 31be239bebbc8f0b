import type { JobLogLine } from '@quorate/core/api/job-log';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';

/** Formats one line of `quorate job logs`. A note that Quorate wrote, rather than the job, is prefixed with "--". */
export const formatJobLogLine = ({ seq, at, attempt, stream, text }: JobLogLine, showTimestamps: boolean): string => {
  const message = sanitizeLine(stream === 'note' ? `-- ${text}` : text);
  return showTimestamps ? `${String(seq).padStart(4)}  ${at}  ${attempt}  ${message}\n` : `${message}\n`;
};
