/** Summarizes the comparison of one record between a backup and the live data or another backup. */
import type { CompareRecordOutput } from '@quorate/core/api/browse';
import type { Tone } from '../../ui/tone';
import { formatSideName } from './change-styles';

type Comparison = Pick<CompareRecordOutput, 'after' | 'records' | 'fields'>;

/** Returns the label and color that say whether the record is missing on one side, identical or different. */
export const summarizeComparison = ({
  after,
  records,
  fields,
}: Comparison): { readonly tone: Tone; readonly label: string } => {
  const targetName = formatSideName(after.name);
  if (records.before === null) return { tone: 'info', label: `Only in ${targetName}` };
  if (records.after === null) return { tone: 'warning', label: `Not in ${targetName}` };
  if (fields.length === 0) return { tone: 'ok', label: `Identical to ${targetName}` };
  return { tone: 'info', label: `Differs from ${targetName}` };
};

/** Returns the changed fields whose two displayed values are equal. These fields hold redacted secrets. */
export const findRedactedChanges = (fields: CompareRecordOutput['fields']): ReadonlySet<string> =>
  new Set(
    fields
      .filter(
        ({ before, after }) =>
          before !== undefined && after !== undefined && JSON.stringify(before) === JSON.stringify(after),
      )
      .map(({ field }) => field),
  );
