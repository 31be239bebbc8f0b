/**
 * A job's class determines which workers can run it. Jobs of the same class share their claim windows, counters and
 * position in lists.
 *
 * Any built-in worker can run a queue's default class, in which `kind` and `replica` are null. A class with a `kind` is
 * for external workers, and a class with a `replica` is for the built-in worker of that replica. The jobs of each
 * project and the long jobs have their own classes, so that their backlog does not hide other jobs.
 */

export type JobClass = {
  readonly queue: string;
  readonly kind: string | null;
  readonly replica: string | null;
  readonly project?: string | undefined;
  readonly isLong?: true | undefined;
};

/** Returns true for the class, or the record of a class, that has no restriction and holds the queue's rules. */
export const isDefaultClass = (
  jobClass: Partial<Record<'kind' | 'replica' | 'project', string | null | undefined>> & Pick<JobClass, 'isLong'>,
): boolean => (jobClass.kind ?? jobClass.replica ?? jobClass.project ?? jobClass.isLong ?? null) === null;

/**
 * The first segments of the job kinds that are reserved for Quorate. An unknown kind with one of these prefixes is an
 * error, and is never given to an external worker.
 */
export const BUILT_IN_FAMILIES: readonly string[] = [
  'http',
  'command',
  'backup',
  'maintenance',
  'storage-pool',
  'vm',
  'image',
  'host',
];

/** Returns true if the kind is reserved for Quorate's built-in workers. */
export const isBuiltInKind = (kind: string): boolean => BUILT_IN_FAMILIES.includes(kind.split('.')[0] ?? '');

/** Returns true if two classes have the same queue and restrictions. */
export const isSameClass = (a: JobClass, b: JobClass): boolean =>
  a.queue === b.queue &&
  a.kind === b.kind &&
  a.replica === b.replica &&
  a.project === b.project &&
  a.isLong === b.isLong;

/** Returns true if the built-in worker of the replica named `self` can claim jobs of this class. */
export const isLocalClass = ({ kind, replica }: Pick<JobClass, 'kind' | 'replica'>, self: string): boolean =>
  kind === null && (replica === null || replica === self);
