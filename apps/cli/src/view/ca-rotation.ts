// Formats the text output of `quorate ca rotate`.

import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { formatTime } from '@quorate/core/text/format';
import { formatKeyValues, formatTable } from './table';

const PHASE_LABELS: Readonly<Record<CaRotationStatus['phase'], string>> = {
  'trust-both': '1 of 3: distributing the new CA to all replicas',
  issue: '2 of 3: issuing certificates from the new CA',
  'drop-old': '3 of 3: removing the old CA',
  done: 'done',
  'roll-back': 'rolling back',
  aborted: 'aborted',
};

export const formatCaPhase = (phase: CaRotationStatus['phase']): string => PHASE_LABELS[phase];

/** Formats the status of a CA rotation and each replica's progress. `rotation` is null if the CA was never rotated. */
export const formatCaRotation = (rotation: CaRotationStatus | null): string => {
  if (rotation === null) return 'The cluster CA has never been rotated.\n';
  const { id, phase, from, to, startedAt, startedBy, now: activity, canAbort, isHeld } = rotation;
  const head = formatKeyValues([
    ['rotation', id],
    ['phase', formatCaPhase(phase)],
    ['status', activity],
    ['old CA', from],
    ['new CA', to],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
    ['paused', isHeld ? 'after step 1; to continue, run "quorate ca rotate resume"' : null],
    ['can be aborted', canAbort ? 'yes: quorate ca rotate abort' : 'no'],
  ]);
  return activity === null ? head : `${head}\n${formatTable(columns, rotation.replicas)}`;
};

type Row = CaRotationStatus['replicas'][number];
const columns = [
  { title: 'REPLICA', cell: ({ name, memberId }: Row) => name || memberId },
  { title: 'REACHABLE', cell: ({ isReachable }: Row) => (isReachable ? 'yes' : 'NO') },
  { title: 'TRUSTS', cell: ({ trusts }: Row) => trusts ?? '?' },
  { title: 'CERTIFICATES', cell: ({ issuer }: Row) => (issuer === null ? '?' : `from the ${issuer} CA`) },
  { title: 'STEP COMPLETE', cell: ({ isStepComplete }: Row) => (isStepComplete ? 'yes' : 'not yet') },
];
