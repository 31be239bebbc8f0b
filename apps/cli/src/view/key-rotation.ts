import type { KeyRotationStatus } from '@quorate/core/api/key-rotation';
import { formatTime } from '@quorate/core/text/format';
import { pairs, table } from './table';

const PHASES: Readonly<Record<KeyRotationStatus['phase'], string>> = {
  'hand-out': '1 of 3: distributing the new key to all voters',
  use: '2 of 3: switching all voters to the new key',
  reseal: '3 of 3: re-encrypting stored secrets',
  done: 'done',
};

/** How far it is, voter by voter. */
export const keyRotationView = (rotation: KeyRotationStatus | null): string => {
  if (rotation === null) return 'The cluster key has never been rotated.\n';
  const { id, phase, now, from, to, startedAt, startedBy, replicas } = rotation;
  const head = pairs([
    ['rotation', id],
    ['phase', PHASES[phase]],
    ['status', now],
    ['old key', from],
    ['new key', to],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
  ]);
  return now === null ? head : `${head}\n${table(columns, replicas)}`;
};

type Row = KeyRotationStatus['replicas'][number];
const columns = [
  { title: 'REPLICA', cell: ({ name, memberId }: Row) => name || memberId },
  { title: 'HAS NEW KEY', cell: ({ holdsNew }: Row) => (holdsNew ? 'yes' : 'not yet') },
  { title: 'USES NEW KEY', cell: ({ usesNew }: Row) => (usesNew ? 'yes' : 'not yet') },
];
