/** A value as text, to be read and carried elsewhere. Pure. */
import type { SnapshotRecord } from '@quorate/core/api/browse';

export const formWords = {
  json: 'JSON',
  text: 'Text',
  binary: 'Binary (shown as Base64)',
  hidden: 'Hidden',
} as const satisfies Record<SnapshotRecord['form'], string>;

/** Text stands for itself; everything else is written as JSON. */
export const recordText = ({ form, value }: Pick<SnapshotRecord, 'form' | 'value'>): string =>
  form !== 'json' && typeof value === 'string' ? value : JSON.stringify(value, null, 2);
