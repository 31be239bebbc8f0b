// Formats the text output of `quorate cluster-key`.

import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import { formatTime } from '@quorate/core/text/format';
import { formatKeyValues, formatTable } from './table';

const PHASE_LABELS: Readonly<Record<KeyRotationStatus['phase'], string>> = {
  distribute: '1 of 3: distributing the new key to all voters',
  use: '2 of 3: switching all voters to the new key',
  reencrypt: '3 of 3: re-encrypting stored secrets',
  done: 'done',
};

/** Formats the status of a key rotation and each voter's progress. `rotation` is null if the key was never rotated. */
export const formatKeyRotation = (rotation: KeyRotationStatus | null): string => {
  if (rotation === null) return 'The cluster key has never been rotated.\n';
  const { id, phase, now: activity, from, to, startedAt, startedBy, replicas } = rotation;
  const head = formatKeyValues([
    ['rotation', id],
    ['phase', PHASE_LABELS[phase]],
    ['status', activity],
    ['old key', from],
    ['new key', to],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
  ]);
  return activity === null ? head : `${head}\n${formatTable(columns, replicas)}`;
};

type Row = KeyRotationStatus['replicas'][number];
const columns = [
  { title: 'REPLICA', cell: ({ name, memberId }: Row) => name || memberId },
  { title: 'HAS NEW KEY', cell: ({ hasNewKey }: Row) => (hasNewKey ? 'yes' : 'not yet') },
  { title: 'USES NEW KEY', cell: ({ usesNewKey }: Row) => (usesNewKey ? 'yes' : 'not yet') },
];
