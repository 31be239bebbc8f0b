/** Formats the plan and the result of restoring individual records from a cluster backup. */
import type { PlannedRecord, RecordRestore, RecordRestorePlan } from '@quorate/core/api/record-restore';
import { Diff, Equal, type LucideIcon, Plus, ShieldX } from 'lucide-react';
import { formatCount, formatList, formatPlural } from '../../lib/format';
import type { Tone } from '../../ui/tone';

/** The records to restore from the backup `snapshot`: a list of paths, or all records with a prefix. */
export type RestoreRequest = {
  readonly snapshot: string;
  readonly paths: readonly string[] | { readonly prefix: string };
};

export const actionStyles = {
  create: { icon: Plus, tone: 'ok', label: 'Create' },
  change: { icon: Diff, tone: 'info', label: 'Update' },
  equal: { icon: Equal, tone: 'neutral', label: 'Unchanged' },
  refused: { icon: ShieldX, tone: 'warning', label: 'Not restorable' },
} as const satisfies Record<
  PlannedRecord['action'],
  { readonly icon: LucideIcon; readonly tone: Tone; readonly label: string }
>;

/** Converts a request to the input of the `recordRestore` API. */
export const toRestoreInput = ({ snapshot, paths }: RestoreRequest) => ({
  name: snapshot,
  ...('prefix' in paths ? { prefix: paths.prefix } : { paths: [...paths] }),
});

/**
 * Describes the selected records, for example "schedules/nightly", "all records with the prefix schedules/" or "3
 * records".
 */
export const describeSelection = ({ paths }: RestoreRequest): string => {
  if ('prefix' in paths) return `all records with the prefix ${paths.prefix}`;
  return paths.length === 1 ? (paths[0] ?? '') : formatPlural(paths.length, 'record');
};

/** Returns the number of records that the plan creates or updates. */
export const countWrites = ({ counts }: RecordRestorePlan): number => counts.create + counts.change;

/** Summarizes a plan in one sentence. */
export const describePlan = (plan: RecordRestorePlan): string => {
  const { counts, onlyLive } = plan;
  const unrestorableCount = counts.refused + plan.rejectedKinds.reduce((sum, { records }) => sum + records, 0);
  const parts = [
    ...(counts.create > 0 ? [`${formatPlural(counts.create, 'record')} will be created`] : []),
    ...(counts.change > 0 ? [`${formatPlural(counts.change, 'record')} will be updated`] : []),
    ...(counts.equal > 0
      ? [`${formatPlural(counts.equal, 'record')} ${counts.equal === 1 ? 'is' : 'are'} unchanged`]
      : []),
    ...(unrestorableCount > 0 ? [`${formatPlural(unrestorableCount, 'record')} cannot be restored`] : []),
    ...(onlyLive > 0 ? [`${formatPlural(onlyLive, 'newer record')} will be kept`] : []),
  ];
  return parts.length === 0 ? 'The backup contains no matching records.' : `${formatList(parts)}.`;
};

/** Returns the reason why a record cannot be restored, or its changed fields. Returns null if neither applies. */
export const describePlannedRecord = ({ reason, fields, action }: PlannedRecord): string | null => {
  if (reason !== null) return reason;
  return action === 'change' ? formatList(fields) : null;
};

/** Describes a result, for example "1 record restored" or "3 of 9 records restored". */
export const describeRestoredCount = ({ written, planned }: Pick<RecordRestore, 'written' | 'planned'>): string =>
  written === planned
    ? `${formatPlural(written, 'record')} restored`
    : `${formatCount(written)} of ${formatPlural(planned, 'record')} restored`;

/** Describes a past restore, including its selection and the user who ran it. */
export const describePastRestore = ({
  selection,
  by,
  ...restore
}: Pick<RecordRestore, 'selection' | 'by' | 'written' | 'planned'>): string =>
  `${selection}: ${describeRestoredCount(restore)} by ${by}`;
