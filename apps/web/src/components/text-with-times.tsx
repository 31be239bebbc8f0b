import { Fragment } from 'react';
import { formatRawAmounts } from '../lib/format';
import { replaceCommands } from '../lib/replace-commands';
import { TimeText } from './time-text';

/** Matches an ISO 8601 time, or the output of `formatTime` in core. */
const TIME = /(\d{4}-\d{2}-\d{2}[T ]\d{2}:\d{2}:\d{2}(?:\.\d+)?(?:Z| UTC))/;

const toIso = (time: string): string => time.replace(' UTC', 'Z').replace(' ', 'T');

/**
 * Shows text from the daemon with formatted sizes, with pages in place of commands, and with times in the user's time zone. Splitting by the pattern
 * puts the times at the odd indexes.
 */
export const TextWithTimes = ({ text }: { readonly text: string }) =>
  replaceCommands(text)
    .split(TIME)
    .map((part, index) => (
      // biome-ignore lint/suspicious/noArrayIndexKey: the parts of a sentence are identified by their position
      <Fragment key={index}>{index % 2 === 1 ? <TimeText at={toIso(part)} /> : formatRawAmounts(part)}</Fragment>
    ));
