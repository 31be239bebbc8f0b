/** Pure functions that explain why ready jobs are not running, for the health checks. */
import type { Member } from '../cluster/member';

/**
 * The jobs and schedules that are pinned to `replica`. If `kind` is set, they instead need an external worker for that
 * kind and their queue, and none is connected.
 */
export type BoundWork = {
  readonly replica: string;
  readonly kind?: string;
  /** The names of the schedules that are not paused. */
  readonly schedules: readonly string[];
  readonly waitingJobs: number;
  /** The queues in which the jobs wait, the kinds of all workers, and the queues that the workers of this kind read. */
  readonly mismatch?: Readonly<Record<'queues' | 'workerKinds' | 'workerQueues', readonly string[]>>;
};

/** Formats the work as text, such as "the schedule nightly and 2 waiting jobs". */
export const describeBoundWork = ({ schedules, waitingJobs }: Pick<BoundWork, 'schedules' | 'waitingJobs'>): string => {
  const scheduleNames =
    schedules.length > 5
      ? `${schedules.slice(0, 5).join(', ')} and ${schedules.length - 5} more`
      : schedules.join(', ');
  const parts = [
    ...(schedules.length === 0 ? [] : [`the schedule${schedules.length === 1 ? '' : 's'} ${scheduleNames}`]),
    ...(waitingJobs === 0 ? [] : [`${waitingJobs} waiting job${waitingJobs === 1 ? '' : 's'}`]),
  ];
  return parts.join(' and ');
};

/**
 * Returns true if the work cannot run until an operator intervenes, because no worker handles its kind (`idleKinds`) or
 * its replica is not a member.
 */
export const isStranded = (
  { kind, replica }: { readonly kind?: string | undefined; readonly replica?: string | null | undefined },
  { members, idleKinds }: { readonly members: readonly Pick<Member, 'name'>[]; readonly idleKinds: readonly string[] },
): boolean =>
  (kind !== undefined && idleKinds.includes(kind)) ||
  (replica != null && !members.some(({ name }) => name === replica));
