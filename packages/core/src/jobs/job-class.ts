/**
 * Which workers may run a job: its class. Jobs of one class share windows, counts and places in lists. The plain class of a queue is for every
 * built-in worker; a class with a kind is for workers from outside, one with a replica for the built-in worker of that replica.
 */

export type JobClass = { readonly queue: string; readonly kind: string | null; readonly replica: string | null };

/** First words of kinds that Quorate keeps for itself: an unknown kind among them is a mistake, never work for somebody outside. */
export const BUILT_IN_FAMILIES: readonly string[] = [
  'http',
  'command',
  'backup',
  'maintenance',
  'storage-pool',
  'vm',
  'image',
];

/** True for kinds that only Quorate itself may run. */
export const isBuiltInKind = (kind: string): boolean => BUILT_IN_FAMILIES.includes(kind.split('.')[0] ?? '');

export const isSameClass = (one: JobClass, other: JobClass): boolean =>
  one.queue === other.queue && one.kind === other.kind && one.replica === other.replica;

/** True when the built-in worker of this replica may claim jobs of the class. */
export const isOwnClass = ({ kind, replica }: Pick<JobClass, 'kind' | 'replica'>, self: string): boolean =>
  kind === null && (replica === null || replica === self);
