/**
 * The job kinds that Quorate runs itself, and the permissions that each one needs. The daemon only accepts handlers for
 * kinds in this table, so a new kind does not compile until it has a row here.
 */
import type { RequiredScope, Role } from '../access/role';

/** Queues that are reserved for built-in kinds. Using or controlling one requires the scopes of its kinds. */
export const SYSTEM_QUEUES = ['vms', 'backup', 'cluster-maintenance'] as const;

/** The queue in which version 0.6.0 enqueues HA restarts. A pause or a limit of the queue `vms` does not affect them. */
export const FAILOVER_QUEUE = 'failover';

/** Returns true for a queue in which Quorate runs its own jobs. */
export const isSystemQueue = (queue: string): boolean =>
  queue === FAILOVER_QUEUE || SYSTEM_QUEUES.some((name) => name === queue);

/**
 * Returns true for the queues of failover and of the cluster's own jobs. Each has separate capacity on every worker.
 */
export const hasReservedCapacity = (queue: string): boolean =>
  queue === FAILOVER_QUEUE || queue === 'backup' || queue === 'cluster-maintenance';

/** The permissions and restrictions of a built-in job kind. */
export type KindRule = {
  /**
   * The lowest role that may enqueue, schedule, retry, cancel or delete jobs of this kind. Viewers may read them.
   */
  readonly role: Role;
  /** The scope that an API token needs to read or change jobs of this kind. */
  readonly scope: RequiredScope;
  /** Jobs of this kind always run in this queue, so that pausing an ordinary queue cannot hold them back. */
  readonly queue?: (typeof SYSTEM_QUEUES)[number];
  /** The command that creates these jobs together with a record. They cannot be enqueued or scheduled directly. */
  readonly command?: string;
  /** The command that manages the schedules of this kind. Such a schedule cannot be changed directly. */
  readonly scheduleCommand?: string;
  /**
   * True if the job destroys data or a guest's running state. It cannot be retried manually, because the request may be
   * stale.
   */
  readonly isDestructive?: true;
  /** True if the server stores the job's project in the payload field `project`. Other jobs belong to the cluster. */
  readonly hasProject?: true;
  /** True if the job can be part of a cluster operation, such as a drain, so that developers must not cancel it. */
  readonly isClusterOperation?: true;
  /**
   * True if the job can run for hours, and no running guest waits for it. It runs under a longer lease, so it survives
   * a slow replica, and it is recovered later if its replica dies.
   */
  readonly isLong?: true;
  /** What a restore or a recovery does with an unfinished job of a system queue. See `decideRestoredJob`. */
  readonly afterRestore?: 'continue' | 'undo' | 'fail';
};

/** Such a job must not end as canceled after a restore, because it may have destroyed data before the restore. */
const DESTROYS_VM_DATA = { isDestructive: true, afterRestore: 'fail' } as const;
const GENERAL = { role: 'operator', scope: 'jobs' } as const;
const MAINTENANCE = { role: 'operator', scope: 'cluster', queue: 'cluster-maintenance' } as const;
const CLUSTER_BACKUP = { role: 'operator', scope: 'backups', queue: 'backup' } as const;
const COMPUTE = { role: 'operator', scope: 'vms', queue: 'vms' } as const;
const IN_PROJECT = { ...COMPUTE, hasProject: true } as const;

export const BUILT_IN_KINDS = {
  'http.request': GENERAL,
  // The caller chooses the arguments of a program that can read the cluster's keys.
  'command.run': { ...GENERAL, scope: 'unscoped' },
  'maintenance.compact': MAINTENANCE,
  'maintenance.defragment': MAINTENANCE,
  'backup.snapshot': CLUSTER_BACKUP,
  'backup.verify': CLUSTER_BACKUP,
  'backup.fetch': CLUSTER_BACKUP,
  'backup.site-upload': { ...CLUSTER_BACKUP, isLong: true, afterRestore: 'continue' },
  'backup.site-restore': {
    ...CLUSTER_BACKUP,
    isLong: true,
    command: 'quorate cluster site restore',
    isDestructive: true,
  },
  'storage-pool.scan': COMPUTE,
  'image.import': { ...IN_PROJECT, isLong: true, command: 'quorate image create', afterRestore: 'continue' },
  'image.fetch': { ...COMPUTE, isLong: true, command: 'quorate image fetch', afterRestore: 'continue' },
  'image.copy': { ...IN_PROJECT, isLong: true, command: 'quorate image copy' },
  'image.delete': { ...IN_PROJECT, command: 'quorate image delete', isDestructive: true, afterRestore: 'undo' },
  'vm.create': { ...IN_PROJECT, command: 'quorate vm create' },
  'vm.clone': { ...IN_PROJECT, command: 'quorate vm clone' },
  'vm.restore': { ...IN_PROJECT, isLong: true, command: 'quorate restore' },
  'vm.restore-in-place': {
    ...IN_PROJECT,
    ...DESTROYS_VM_DATA,
    isLong: true,
    command: 'quorate restore --in-place',
  },
  'vm.recover': {
    ...IN_PROJECT,
    isLong: true,
    isClusterOperation: true,
    command: 'quorate cluster site restore',
    isDestructive: true,
  },
  'vm.import': { ...IN_PROJECT, isLong: true, command: 'quorate vm import' },
  'vm.replace': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate apply' },
  'vm.start': { ...IN_PROJECT, command: 'quorate vm start' },
  'vm.stop': { ...IN_PROJECT, command: 'quorate vm stop', isDestructive: true },
  'vm.reboot': { ...IN_PROJECT, command: 'quorate vm reboot', isDestructive: true },
  'vm.reset': { ...IN_PROJECT, command: 'quorate vm reboot --force', isDestructive: true },
  'vm.pause': { ...IN_PROJECT, command: 'quorate vm pause' },
  'vm.resume': { ...IN_PROJECT, command: 'quorate vm resume' },
  'vm.cloud-init': { ...IN_PROJECT, command: 'quorate vm cloud-init set' },
  'vm.edit': { ...IN_PROJECT, command: 'quorate vm set' },
  'vm.resize': { ...IN_PROJECT, command: 'quorate vm resize' },
  'vm.add-disk': { ...IN_PROJECT, command: 'quorate vm disk create' },
  'vm.replace-disk': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate apply' },
  'vm.delete-disk': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate vm disk delete' },
  'vm.snapshot': { ...IN_PROJECT, command: 'quorate vm snapshot create' },
  'vm.revert': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate vm snapshot revert' },
  'vm.delete-snapshot': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate vm snapshot delete' },
  'vm.migrate': { ...IN_PROJECT, command: 'quorate vm migrate', isClusterOperation: true },
  'vm.delete': { ...IN_PROJECT, ...DESTROYS_VM_DATA, command: 'quorate vm delete' },
  'vm.backup-policy': {
    ...IN_PROJECT,
    command: 'quorate backup policy run',
    scheduleCommand: 'quorate backup policy',
  },
  'vm.backup': { ...IN_PROJECT, isLong: true },
  'vm.backup-verify': { ...IN_PROJECT, isLong: true },
  'vm.backup-scan': { ...COMPUTE, isLong: true },
  'vm.backup-check': { ...COMPUTE, isLong: true },
  'vm.backup-scrub': { ...COMPUTE, isLong: true },
  'vm.backup-prune': { ...COMPUTE, isLong: true, afterRestore: 'continue' },
  'vm.backup-change-password': {
    ...COMPUTE,
    role: 'admin',
    isLong: true,
    command: 'quorate backup repository password --change',
  },
  'vm.backup-copy': { ...IN_PROJECT, isLong: true, command: 'quorate backup copy' },
  'vm.backup-delete': { ...IN_PROJECT, command: 'quorate backup delete', isDestructive: true },
} as const satisfies Record<string, KindRule>;
export type BuiltInKind = keyof typeof BUILT_IN_KINDS;

/** The kinds that send requests and run programs. None of them runs while the cluster is on hold. */
export const EXTERNAL_EFFECT_KINDS: readonly string[] = ['http.request', 'command.run'] satisfies BuiltInKind[];

/** Returns the rule of a built-in kind, or null for any other name. */
export const builtInRule = (kind: string): KindRule | null =>
  Object.hasOwn(BUILT_IN_KINDS, kind) ? BUILT_IN_KINDS[kind as BuiltInKind] : null;

/** Returns the queue in which a job runs: the system queue of its kind if it has one, otherwise the requested queue. */
export const effectiveQueue = ({ kind, queue }: { readonly kind: string; readonly queue: string }): string =>
  kind === 'vm.start' && queue === FAILOVER_QUEUE ? queue : (builtInRule(kind)?.queue ?? queue);

/** Returns false for destructive kinds. Their command must be run again instead, which checks the current state. */
export const canRetryKind = (kind: string): boolean => builtInRule(kind)?.isDestructive !== true;
