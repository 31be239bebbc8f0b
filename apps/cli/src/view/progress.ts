/** Shows the progress of a job on standard error: as a bar in a terminal, and as plain lines elsewhere. */

import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Terminal } from '../terminal';

/** One state of a job. `percent` is 0 to 100, or null if it is unknown. */
export type Progress = { readonly message: string; readonly percent: number | null };

const BAR_WIDTH = 24;
const DEFAULT_COLUMNS = 80;
const ERASE_LINE = '\r\u001b[K';

/**
 * Creates a progress display. Plain lines advance in steps of 10%. `end` removes the bar, and must be called before
 * anything else is printed.
 *
 * @param prefix - A label for each line. Labeled jobs can run concurrently, so they never get a bar.
 */
export const createProgressDisplay = (terminal: Pick<Terminal, 'canRedraw' | 'columns' | 'err'>, prefix = '') => {
  let lastLine = '';
  let hasBar = false;
  const end = (): void => {
    if (hasBar) terminal.err(ERASE_LINE);
    hasBar = false;
  };
  const update = ({ message, percent }: Progress): void => {
    const text = sanitizeLine(message);
    if (percent !== null && terminal.canRedraw && prefix === '') {
      const filled = Math.round((BAR_WIDTH * percent) / 100);
      const bar = `[${'#'.repeat(filled).padEnd(BAR_WIDTH, '-')}] ${String(Math.floor(percent)).padStart(3)}% ${text}`;
      // A line that wraps could not be erased.
      terminal.err(ERASE_LINE + bar.slice(0, (terminal.columns ?? DEFAULT_COLUMNS) - 1));
      hasBar = true;
      return;
    }
    const line = `${prefix}${text}${percent === null ? '' : ` (${Math.floor(percent / 10) * 10}%)`}\n`;
    if (line === lastLine) return;
    end();
    terminal.err(line);
    lastLine = line;
  };
  return { update, end };
};
export type ProgressDisplay = ReturnType<typeof createProgressDisplay>;
