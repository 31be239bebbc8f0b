/**
 * Handles the differences between Debian's cron, cron-parser (which BullMQ and pg-boss use) and Quartz. A form with one
 * meaning is translated, and a form with several meanings is rejected when a user enters it.
 */
import type { Member } from '../cluster/member';
import { AppError } from '../errors/app-error';
import { CRON_DIALECTS, requireFeature } from '../versions/features';

type Problem = { readonly reason: string; readonly hint: string };

/** The macros that only cron-parser has. */
const MACROS: ReadonlyMap<string, string> = new Map([
  ['@secondly', '* * * * * *'],
  ['@minutely', '* * * * *'],
  ['@weekdays', '0 0 * * MON-FRI'],
  ['@weekends', '0 0 * * SAT,SUN'],
]);
/** The last value of each field, from the second to the month. */
const FIELD_ENDS = [59, 59, 23, 31, 12];
/** Matches a step that has only a start, as in "5/10", or no start, as in "/10". */
const OPEN_STEP = /(?<=^|,)(\w*)\//g;

/** Translates an expression to the syntax of the cron library. An expression in that syntax is returned unchanged. */
export const toStandardCron = (cron: string): string => {
  const macro = MACROS.get(cron.trim().toLowerCase());
  if (macro !== undefined) return macro;
  const written = splitFields(cron);
  // Quartz has "?" in a day field, and can have the year as a seventh field.
  const hasAnyYear = written.length === 7 && written[6] === '*' && written.includes('?');
  const fields = hasAnyYear ? written.slice(0, 6) : written;
  if (fields.length !== 5 && fields.length !== 6) return cron;
  const standard = fields.map((field, index) => {
    const end = FIELD_ENDS[index + 6 - fields.length];
    // Schedulers disagree about the last weekday, so an open step in that field stays invalid.
    return end === undefined ? field : field.replace(OPEN_STEP, (_, start) => (start ? `${start}-${end}/` : '*/'));
  });
  return standard.join(' ') === written.join(' ') ? cron : standard.join(' ');
};

/**
 * Checks a cron expression that a user has entered. The stored expression is always accepted, so that an existing
 * schedule keeps its times and stays editable.
 *
 * @throws AppError `INVALID_INPUT` if common schedulers run the expression at different times, or `CONFLICT` if a
 *   replica cannot read it yet.
 */
export const requireUnambiguousCron = (
  cron: string,
  { stored, members }: { stored: string | undefined; members: readonly Pick<Member, 'name' | 'quorateVersion'>[] },
): void => {
  const fields = splitFields(cron);
  if (stored !== undefined && splitFields(stored).join(' ') === fields.join(' ')) return;
  const problem = findAmbiguity(fields);
  if (problem !== null)
    throw new AppError('INVALID_INPUT', {
      message: `the cron expression "${cron}" is ambiguous: ${problem.reason}`,
      hint: problem.hint,
    });
  const standard = toStandardCron(cron);
  if (standard !== cron) requireFeature({ ...CRON_DIALECTS, name: `"${cron}" in place of "${standard}"` }, members);
};

const splitFields = (cron: string): string[] => cron.trim().split(/\s+/);

const findAmbiguity = (fields: readonly string[]): Problem | null => {
  if (fields.length < 5 || fields.length > 7) return null;
  const [second = '', minute = '', hour = '', day = '', month = '', weekday = ''] =
    fields.length === 5 ? ['0', ...fields] : fields;
  if (fields.length === 6 && [second, minute, hour, month].includes('?'))
    return {
      reason: 'the position of "?" suggests that the last field is a year, but Quorate reads the first as the second',
      hint: 'Remove the year, and write "*" in place of "?". The five fields are minute, hour, day, month and weekday.',
    };
  const isQuartz = fields.length > 5 && [day, weekday].includes('?');
  // A number after "#" or "/" is not a weekday, and Quartz has no weekday 0.
  const weekdayNumbers = weekday.match(/(?<![#/\d])\d+/g)?.map(Number) ?? [];
  if (isQuartz && weekdayNumbers.length > 0 && !weekdayNumbers.includes(0))
    return {
      reason: 'weekday 1 is Sunday in Quartz, but Monday in cron',
      hint: 'Write the weekdays as names, such as "SUN", "MON-FRI", "FRI#3" or "FRIL" for the last Friday.',
    };
  // Quartz ignores a step after a name, and reads only the first weekday before "#".
  const differsInQuartz = /[a-z]\//i.test(`${month} ${weekday}`) || (weekday.includes('#') && /[,-]/.test(weekday));
  if (/(^|,)\w+\//.test(weekday) || (isQuartz && differsInQuartz))
    return {
      reason: 'schedulers disagree about the months or weekdays that it selects',
      hint: 'List them without a step, such as "MON,WED,FRI". To use "#" with several weekdays, write "*" in place of "?".',
    };
  const days = [day, weekday];
  const areBothRestricted = days.every((field) => field !== '*' && field !== '?');
  if (areBothRestricted && !weekday.startsWith('+') && days.some((field) => /^[*?]/.test(field)))
    return {
      reason: 'cron runs it when the day and the weekday both match, but other schedulers run it when either matches',
      hint: suggestDays(fields),
    };
  return null;
};

/** Rewrites an expression that restricts both the day and the weekday, once for each of its meanings. */
const suggestDays = (fields: readonly string[]): string => {
  const dayIndex = fields.length === 5 ? 2 : 3;
  const [day = '', , weekday = ''] = fields.slice(dayIndex).map((field) => field.replace(/^[*?](\/1(,.*)?|,.*)$/, '*'));
  const rewrite = (newDay: string, newWeekday: string) =>
    `"${fields
      .with(dayIndex, newDay)
      .with(dayIndex + 2, newWeekday)
      .join(' ')}"`;
  if (day === '*' || weekday === '*')
    return `To run it only on the selected days, write ${rewrite(day, weekday)}. To run it on every day, write ${rewrite('*', '*')}.`;
  // A step that exceeds the month is a common way to select the first Sunday in Debian's cron.
  if (/^\*\/(3[2-9]|[4-9]\d|\d{3}),1-7$/.test(day) && /^\w+$/.test(weekday))
    return `For the first such weekday of a month, write ${rewrite('*', `${weekday}#1`)}.`;
  const dayRange = day.replace(/^[*?]/, '1-31');
  const weekdayRange = weekday.replace(/^[*?]/, '0-6');
  return `To require both, write ${rewrite(day, `+${weekdayRange}`)}. To accept either, write ${rewrite(dayRange, weekdayRange)}.`;
};
