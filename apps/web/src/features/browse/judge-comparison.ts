/** What the comparison of one record comes to. Pure. */
import type { CompareRecordOutput } from '@quorate/core/api/browse';
import type { Tone } from '../../ui/tone';
import { sideWords } from './change-looks';

type Compared = Pick<CompareRecordOutput, 'after' | 'records' | 'fields'>;

export const judgeComparison = ({
  after,
  records,
  fields,
}: Compared): { readonly tone: Tone; readonly words: string } => {
  const other = sideWords(after.name);
  if (records.before === null) return { tone: 'info', words: `Only in ${other}` };
  if (records.after === null) return { tone: 'warning', words: `Not in ${other}` };
  if (fields.length === 0) return { tone: 'ok', words: `Identical to ${other}` };
  return { tone: 'info', words: `Differs from ${other}` };
};

/** Fields that differ although the same is shown of both: they hold secrets. */
export const hiddenFields = (fields: CompareRecordOutput['fields']): ReadonlySet<string> =>
  new Set(
    fields
      .filter(
        ({ before, after }) =>
          before !== undefined && after !== undefined && JSON.stringify(before) === JSON.stringify(after),
      )
      .map(({ field }) => field),
  );
