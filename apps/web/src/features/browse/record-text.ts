/** Formats the value of a backup record for display and copying. */
import type { SnapshotRecord } from '@quorate/core/api/browse';

export const formatLabels = {
  json: 'JSON',
  text: 'Text',
  binary: 'Binary (shown as Base64)',
  hidden: 'Hidden',
} as const satisfies Record<SnapshotRecord['form'], string>;

/** Returns a text, Base64 or hidden value unchanged, and pretty-prints any other value as JSON. */
export const formatRecordValue = ({ form, value }: Pick<SnapshotRecord, 'form' | 'value'>): string =>
  form !== 'json' && typeof value === 'string' ? value : JSON.stringify(value, null, 2);
