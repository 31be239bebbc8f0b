/**
 * The kinds of VM tasks and their traits. A task is the one job that may change a VM at a time.
 *
 * VM records store the kind as a plain string, so that a record with a kind from a newer version stays readable. An
 * unknown kind has no traits.
 */
import type { BuiltInKind } from '../jobs/built-in-kinds';

type TaskTrait =
  /** The task writes the VM's record before the VM's disks exist. */
  | 'createsVm'
  /** The task leaves the VM stopped or deletes it. */
  | 'stopsVm'
  /** The task decides whether the VM runs, so its commit replaces a start or a stop that is still open. */
  | 'setsPowerState'
  /** The VM no longer runs on its node after the task, so a drain waits for the task instead of starting another. */
  | 'vacatesNode'
  /** A forced stop may replace the task, because the task never leaves a disk partly written. */
  | 'interruptible'
  /** The task copies, moves or restructures the disks, so it is rejected during an instant restore. */
  | 'needsCompleteDisks'
  /** The task opens no disk, so it does not have to wait until an earlier HA lease of the VM has expired. */
  | 'opensNoDisk'
  /**
   * Failover waits for the task even if the node is lost. A stop needs no node, and a revert may be writing the disks.
   */
  | 'delaysFailover'
  /**
   * The task works on the disks of a running or a stopped VM. It therefore continues after a failover, and a forced
   * stop does not have to wait for it once it can no longer be canceled.
   */
  | 'survivesPowerOff';

const TASK_TRAITS = {
  'vm.create': ['createsVm'],
  'vm.clone': ['createsVm'],
  'vm.restore': ['createsVm'],
  'vm.recover': ['setsPowerState'],
  'vm.import': ['createsVm'],
  'vm.replace': ['needsCompleteDisks', 'setsPowerState', 'stopsVm'],
  'vm.start': ['setsPowerState', 'interruptible'],
  'vm.stop': ['setsPowerState', 'stopsVm', 'vacatesNode', 'interruptible', 'opensNoDisk', 'delaysFailover'],
  'vm.reboot': ['setsPowerState', 'interruptible'],
  'vm.reset': ['interruptible', 'opensNoDisk'],
  'vm.pause': ['interruptible', 'opensNoDisk'],
  'vm.resume': ['interruptible', 'opensNoDisk'],
  'vm.edit': ['opensNoDisk', 'survivesPowerOff'],
  'vm.cloud-init': ['survivesPowerOff'],
  'vm.resize': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.add-disk': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.replace-disk': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.delete-disk': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.snapshot': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.revert': ['needsCompleteDisks', 'setsPowerState', 'delaysFailover'],
  'vm.restore-in-place': ['setsPowerState'],
  'vm.delete-snapshot': ['needsCompleteDisks', 'survivesPowerOff'],
  'vm.migrate': ['needsCompleteDisks', 'vacatesNode'],
  'vm.delete': ['setsPowerState', 'stopsVm', 'vacatesNode'],
} as const satisfies Partial<Record<BuiltInKind, readonly TaskTrait[]>>;

export type TaskKindName = keyof typeof TASK_TRAITS;
export const TASK_KINDS = Object.keys(TASK_TRAITS) as readonly TaskKindName[];

/** Returns true if an active task of this kind continues after failover has restarted its VM. */
export const survivesFailover = (kind: string | undefined): boolean =>
  hasTaskTrait(kind, 'survivesPowerOff') || hasTaskTrait(kind, 'createsVm');

/** Returns true if tasks of this kind have the trait. Returns false for an unknown kind and for undefined (no task). */
export const hasTaskTrait = (kind: string | undefined, trait: TaskTrait): boolean => {
  if (kind === undefined || !Object.hasOwn(TASK_TRAITS, kind)) return false;
  const traits: readonly TaskTrait[] = TASK_TRAITS[kind as TaskKindName];
  return traits.includes(trait);
};
