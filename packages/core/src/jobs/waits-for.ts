/** What a job waits for that may run now, and what only one replica may do. Pure. */
import type { Job } from '../api/jobs';
import { isUp, type Member } from '../cluster/member';
import { isBuiltInKind } from './job-class';

/** Whom a job waits for that is ready to run; null: nobody in particular. */
export const waitsFor = (
  { phase, kind, replica }: Pick<Job, 'phase' | 'kind' | 'replica'>,
  members: readonly Pick<Member, 'name' | 'phase'>[],
  isTaken: (kind: string) => boolean = () => true,
): string | null => {
  if (phase !== 'queued') return null;
  if (!isBuiltInKind(kind)) return `an external worker for ${kind} jobs${isTaken(kind) ? '' : ' (none is connected)'}`;
  if (replica === null) return null;
  const member = members.find(({ name }) => name === replica);
  if (member === undefined) return `${replica}, which is not a member of this cluster`;
  return isUp(member) ? null : `${replica}, which is unreachable`;
};

/** Work that only the replica of this name may do; with a kind, that only workers from outside may do who take that, and none does. */
export type BoundWork = {
  readonly replica: string;
  readonly kind?: string;
  /** Names of schedules that are not paused. */
  readonly schedules: readonly string[];
  readonly waitingJobs: number;
};

/** "the schedule nightly and 2 waiting jobs". */
export const describeBoundWork = ({ schedules, waitingJobs }: Pick<BoundWork, 'schedules' | 'waitingJobs'>): string => {
  const named =
    schedules.length > 5
      ? `${schedules.slice(0, 5).join(', ')} and ${schedules.length - 5} more`
      : schedules.join(', ');
  const parts = [
    ...(schedules.length === 0 ? [] : [`the schedule${schedules.length === 1 ? '' : 's'} ${named}`]),
    ...(waitingJobs === 0 ? [] : [`${waitingJobs} waiting job${waitingJobs === 1 ? '' : 's'}`]),
  ];
  return parts.join(' and ');
};

/** Whether nobody can run work of this kind, or for this replica, until somebody does something about it. */
export const isStranded = (
  { kind, replica }: { readonly kind?: string | undefined; readonly replica?: string | null | undefined },
  { members, idleKinds }: { readonly members: readonly Pick<Member, 'name'>[]; readonly idleKinds: readonly string[] },
): boolean =>
  (kind !== undefined && idleKinds.includes(kind)) ||
  (replica != null && !members.some(({ name }) => name === replica));
