import type { CaRotationStatus } from '@quorate/core/api/ca-rotation';
import { formatTime } from '@quorate/core/text/format';
import { pairs, table } from './table';

const PHASES: Readonly<Record<CaRotationStatus['phase'], string>> = {
  'trust-both': '1 of 3: distributing the new CA to all replicas',
  issue: '2 of 3: issuing certificates from the new CA',
  'drop-old': '3 of 3: removing the old CA',
  done: 'done',
  'take-back': 'rolling back',
  aborted: 'aborted',
};

export const caPhaseText = (phase: CaRotationStatus['phase']): string => PHASES[phase];

/** How far it is, replica by replica. */
export const caRotationView = (rotation: CaRotationStatus | null): string => {
  if (rotation === null) return 'The cluster CA has never been rotated.\n';
  const { id, phase, from, to, startedAt, startedBy, now, canAbort, isHeld } = rotation;
  const head = pairs([
    ['rotation', id],
    ['phase', caPhaseText(phase)],
    ['status', now],
    ['old CA', from],
    ['new CA', to],
    ['started', `${formatTime(startedAt)} by ${startedBy}`],
    ['paused', isHeld ? 'after step 1; to continue, run "quorate ca rotate resume"' : null],
    ['can be aborted', canAbort ? 'yes: quorate ca rotate abort' : 'no'],
  ]);
  return now === null ? head : `${head}\n${table(columns, rotation.replicas)}`;
};

type Row = CaRotationStatus['replicas'][number];
const columns = [
  { title: 'REPLICA', cell: ({ name, memberId }: Row) => name || memberId },
  { title: 'REACHABLE', cell: ({ isReachable }: Row) => (isReachable ? 'yes' : 'NO') },
  { title: 'TRUSTS', cell: ({ trusts }: Row) => trusts ?? '?' },
  { title: 'CERTIFICATES', cell: ({ issuer }: Row) => (issuer === null ? '?' : `from the ${issuer} CA`) },
  { title: 'STEP COMPLETE', cell: ({ isStepComplete }: Row) => (isStepComplete ? 'yes' : 'not yet') },
];
