/** What state a machine is in, what can be done with it then, and what would happen were its host lost: in words. Pure. */
import type { Pool } from '@quorate/core/api/pools';
import type { Vm } from '@quorate/core/api/vms';
import type { TaskKindName } from '@quorate/core/compute/task-kinds';
import type { VmState } from '@quorate/core/compute/vm';
import type { Tone } from '../../ui/tone';

type StateWords = {
  readonly word: string;
  readonly tone: Tone /** Where somebody has to act: what it means, and what to do. */;
  readonly meaning?: string;
};

export const STATES: Readonly<Record<VmState, StateWords>> = {
  running: { word: 'running', tone: 'ok' },
  starting: { word: 'starting', tone: 'info' },
  migrating: { word: 'migrating', tone: 'info' },
  paused: { word: 'paused', tone: 'info' },
  stopped: { word: 'stopped', tone: 'neutral' },
  'powered-off': { word: 'powered off', tone: 'neutral' },
  crashed: {
    word: 'crashed',
    tone: 'critical',
    meaning:
      "The VM's QEMU process exited unexpectedly. Start the VM again. Its disks are in the same state as after a power failure.",
  },
  panicked: {
    word: 'panicked',
    tone: 'critical',
    meaning: 'The guest kernel panicked. Check the console for the cause, then reset the VM.',
  },
  'out-of-space': {
    word: 'out of space',
    tone: 'critical',
    meaning:
      'The VM is paused because its storage pool is full. No data is lost. Free up space and resume the VM, or migrate the VM to another pool.',
  },
  'io-error': {
    word: 'disk error',
    tone: 'critical',
    meaning: 'The VM is paused because of a disk I/O error. Fix the storage, then resume the VM.',
  },
  unresponsive: {
    word: 'unresponsive',
    tone: 'warning',
    meaning: "The VM's QEMU process is running but not responding. If this continues, power off the VM.",
  },
  unknown: {
    word: 'unknown',
    tone: 'warning',
    meaning:
      'The VM may still be running. VMs keep running when the Quorate daemon on their node is stopped or unreachable.',
  },
};

/** For each kind of job: what to show while it runs, and the phrase that completes "Failed to …". */
const JOB_LABELS: Readonly<Record<string, readonly [inProgress: string, infinitive: string]>> = {
  'vm.create': ['Creating', 'create the VM'],
  'vm.edit': ['Updating', 'update the VM'],
  'vm.start': ['Starting', 'start the VM'],
  'vm.stop': ['Stopping', 'stop the VM'],
  'vm.reboot': ['Rebooting', 'reboot the VM'],
  'vm.reset': ['Resetting', 'reset the VM'],
  'vm.pause': ['Pausing', 'pause the VM'],
  'vm.resume': ['Resuming', 'resume the VM'],
  'vm.grow': ['Resizing a disk', 'resize a disk'],
  'vm.snapshot': ['Creating a snapshot', 'create a snapshot'],
  'vm.revert': ['Reverting to a snapshot', 'revert to a snapshot'],
  'vm.delete-snapshot': ['Deleting a snapshot', 'delete a snapshot'],
  'vm.clone': ['Cloning', 'clone the VM'],
  'vm.restore': ['Restoring', 'restore the VM'],
  'vm.move': ['Migrating', 'migrate the VM'],
  'vm.delete': ['Deleting', 'delete the VM'],
} satisfies Record<TaskKindName, readonly [string, string]>;

const labelsOf = (kind: string) => JOB_LABELS[kind] ?? [kind, `run the job ${kind}`];

/** "vm.start" is "Starting". */
export const doingOf = (kind: string): string => labelsOf(kind)[0];

/** "vm.start" is "Failed to start the VM". */
export const describeFailedJob = (kind: string): string => `Failed to ${labelsOf(kind)[1]}`;

export const isOff = ({ state }: Pick<Vm, 'state'>): boolean =>
  state === 'stopped' || state === 'powered-off' || state === 'crashed';

export type Deed =
  | 'start'
  | 'shutdown'
  | 'reboot'
  | 'stop'
  | 'reset'
  | 'pause'
  | 'resume'
  | 'edit'
  | 'grow'
  | 'snapshot'
  | 'clone'
  | 'move'
  | 'delete';

const among =
  (states: readonly VmState[], why: string) =>
  ({ state }: Pick<Vm, 'state'>): string | null =>
    states.includes(state) ? null : why;

const BY_STATE: Partial<Record<Deed, (vm: Pick<Vm, 'state'>) => string | null>> = {
  start: (vm) => (isOff(vm) ? null : 'The VM has already been started.'),
  stop: (vm) => (isOff(vm) ? 'The VM is not running.' : null),
  shutdown: among(['running'], 'The VM is not running.'),
  reboot: among(['running'], 'The VM is not running.'),
  reset: among(['running', 'paused', 'panicked'], 'The VM is not running.'),
  pause: among(['running'], 'The VM is not running.'),
  resume: among(['paused', 'out-of-space', 'io-error'], 'The VM is not paused.'),
  clone: (vm) => (isOff(vm) ? null : 'Shut down the VM before cloning it.'),
};

/** Why that cannot be done with it now; null: it can. */
export const obstacleOf = (vm: Pick<Vm, 'ha' | 'node' | 'state' | 'task'>, deed: Deed): string | null => {
  // Its plug can be pulled whatever else is under way.
  if (vm.task !== null && deed !== 'stop')
    return `The VM is busy (${doingOf(vm.task.kind).toLowerCase()}). Wait for the job to finish, or cancel it.`;
  if (vm.state === 'unknown')
    return deed === 'delete' || (deed === 'stop' && vm.ha)
      ? null
      : `Node ${vm.node} is not reporting the state of this VM.`;
  return BY_STATE[deed]?.(vm) ?? null;
};

/** What keeps a machine with `ha` from running twice in this pool, and what does not. */
export const describeFencing = (pool: Pick<Pool, 'name' | 'isShared' | 'supportsLocks'> | undefined): string => {
  if (!pool?.isShared)
    return "High availability requires a shared storage pool, so that another node can access the VM's disks.";
  const locks =
    pool.supportsLocks === true
      ? `File locking works between nodes on pool ${pool.name}, which adds a second layer of protection.`
      : pool.supportsLocks === false
        ? `File locking does not work between nodes on pool ${pool.name}, so self-fencing is the only protection.`
        : `File locking between nodes has not been tested on pool ${pool.name}.`;
  return `A node that loses contact with the cluster powers off its HA VMs before another node starts them (self-fencing). HA VMs therefore also stop if the cluster has no quorum for about 20 seconds. ${locks} There is no power or storage fencing, so a node that freezes and then resumes may briefly write to the VM's disks.`;
};
