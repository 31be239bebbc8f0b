/** What putting records back would do, in words. Pure. */
import type { PlannedRecord, RecordRestore, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { Diff, Equal, type LucideIcon, Plus, ShieldX } from 'lucide-react';
import { formatCount, formatList, formatPlural } from '../../lib/format';
import type { Tone } from '../../ui/tone';

export type RestoreWish = {
  readonly snapshot: string;
  readonly paths: readonly string[] | { readonly prefix: string };
};

export const actionLooks = {
  create: { icon: Plus, tone: 'ok', words: 'Create' },
  change: { icon: Diff, tone: 'info', words: 'Update' },
  equal: { icon: Equal, tone: 'neutral', words: 'Unchanged' },
  refused: { icon: ShieldX, tone: 'warning', words: 'Not restorable' },
} as const satisfies Record<
  PlannedRecord['action'],
  { readonly icon: LucideIcon; readonly tone: Tone; readonly words: string }
>;

/** As the API takes it. */
export const inputOf = ({ snapshot, paths }: RestoreWish) => ({
  name: snapshot,
  ...('prefix' in paths ? { prefix: paths.prefix } : { paths: [...paths] }),
});

/** "schedules/nightly", "everything below schedules/", "3 records". */
export const wishWords = ({ paths }: RestoreWish): string => {
  if ('prefix' in paths) return `all records with the prefix ${paths.prefix}`;
  return paths.length === 1 ? (paths[0] ?? '') : formatPlural(paths.length, 'record');
};

export const writesOf = ({ counts }: RecordRestorePlan): number => counts.create + counts.change;

/** What happens to what, in one sentence. */
export const planWords = (plan: RecordRestorePlan): string => {
  const { counts, onlyLive } = plan;
  const refused = counts.refused + plan.refusedKinds.reduce((sum, { records }) => sum + records, 0);
  const parts = [
    ...(counts.create > 0 ? [`${formatPlural(counts.create, 'record')} will be created`] : []),
    ...(counts.change > 0 ? [`${formatPlural(counts.change, 'record')} will be updated`] : []),
    ...(counts.equal > 0
      ? [`${formatPlural(counts.equal, 'record')} ${counts.equal === 1 ? 'is' : 'are'} unchanged`]
      : []),
    ...(refused > 0 ? [`${formatPlural(refused, 'record')} cannot be restored`] : []),
    ...(onlyLive > 0 ? [`${formatPlural(onlyLive, 'newer record')} will be kept`] : []),
  ];
  return parts.length === 0 ? 'The backup contains no matching records.' : `${formatList(parts)}.`;
};

/** What of a record changes, or why it does not. */
export const recordWords = ({ reason, fields, action }: PlannedRecord): string | null => {
  if (reason !== null) return reason;
  return action === 'change' ? formatList(fields) : null;
};

export const restoredWords = ({ written, planned }: Pick<RecordRestore, 'written' | 'planned'>): string =>
  written === planned
    ? `${formatPlural(written, 'record')} restored`
    : `${formatCount(written)} of ${formatPlural(planned, 'record')} restored`;

/** Of one that is over. */
export const earlierWords = ({
  selection,
  by,
  ...restore
}: Pick<RecordRestore, 'selection' | 'by' | 'written' | 'planned'>): string =>
  `${selection}: ${restoredWords(restore)} by ${by}`;
