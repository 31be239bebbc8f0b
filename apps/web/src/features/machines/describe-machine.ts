/** What state a machine is in, what can be done with it then, and what would happen were its host lost: in words. Pure. */
import type { Pool } from '@quorate/core/api/pools';
import type { Vm } from '@quorate/core/api/vms';
import type { VmState } from '@quorate/core/compute/vm';
import type { Tone } from '../../ui/tone';

type StateWords = { readonly word: string; readonly tone: Tone /** Where somebody has to act: what it means, and what to do. */; readonly meaning?: string };

export const STATES: Readonly<Record<VmState, StateWords>> = {
  running: { word: 'running', tone: 'ok' },
  starting: { word: 'starting', tone: 'info' },
  migrating: { word: 'moving', tone: 'info' },
  paused: { word: 'paused', tone: 'info' },
  stopped: { word: 'stopped', tone: 'neutral' },
  'powered-off': { word: 'powered off', tone: 'neutral' },
  crashed: { word: 'crashed', tone: 'critical', meaning: 'Its process ended without being asked to. Start it again; its disks are as after a power cut.' },
  panicked: { word: 'panicked', tone: 'critical', meaning: 'The kernel of the guest has given up. Its console may tell why; a reset starts it anew.' },
  'out-of-space': {
    word: 'out of space',
    tone: 'critical',
    meaning: 'The VM is paused because its pool is full. No data is lost. Free up space and resume the VM, or move the VM to another pool.',
  },
  'io-error': { word: 'disk error', tone: 'critical', meaning: 'Its disk cannot be read or written, so it is held. Mend the storage, then resume it.' },
  unresponsive: { word: 'unresponsive', tone: 'warning', meaning: 'Its process is there and does not answer. If that lasts, stop it by pulling its plug.' },
  unknown: {
    word: 'unknown',
    tone: 'warning',
    meaning: 'The machine may well run: machines go on while the daemon of their host is away.',
  },
};

const DOINGS: Readonly<Record<string, string>> = {
  create: 'Creating',
  edit: 'Changing',
  start: 'Starting',
  stop: 'Stopping',
  reset: 'Resetting',
  pause: 'Pausing',
  resume: 'Resuming',
  grow: 'Growing a disk',
  snapshot: 'Taking a snapshot',
  revert: 'Going back to a snapshot',
  'delete-snapshot': 'Deleting a snapshot',
  clone: 'Cloning',
  restore: 'Restoring',
  move: 'Moving',
  delete: 'Deleting',
};

/** "vm.start" is "Starting". */
export const doingOf = (kind: string): string => DOINGS[kind.replace(/^vm\./, '')] ?? kind;

export const isOff = ({ state }: Pick<Vm, 'state'>): boolean => state === 'stopped' || state === 'powered-off' || state === 'crashed';

export type Deed = 'start' | 'stop' | 'reset' | 'pause' | 'resume' | 'edit' | 'grow' | 'snapshot' | 'clone' | 'move' | 'delete';

const among =
  (states: readonly VmState[], why: string) =>
  ({ state }: Pick<Vm, 'state'>): string | null =>
    states.includes(state) ? null : why;

const BY_STATE: Partial<Record<Deed, (vm: Pick<Vm, 'state'>) => string | null>> = {
  start: (vm) => (isOff(vm) ? null : 'It has been started already.'),
  stop: (vm) => (isOff(vm) ? 'It does not run.' : null),
  reset: among(['running', 'paused', 'panicked'], 'It does not run.'),
  pause: among(['running'], 'It does not run.'),
  resume: among(['paused', 'out-of-space', 'io-error'], 'It is not paused.'),
  clone: (vm) => (isOff(vm) ? null : 'Stop it first: its disks are copied.'),
};

/** Why that cannot be done with it now; null: it can. */
export const obstacleOf = (vm: Pick<Vm, 'ha' | 'node' | 'state' | 'task'>, deed: Deed): string | null => {
  // Its plug can be pulled whatever else is under way.
  if (vm.task !== null && deed !== 'stop') return `A job works on it: ${doingOf(vm.task.kind).toLowerCase()}. Wait for that, or cancel it.`;
  if (vm.state === 'unknown') return deed === 'delete' || (deed === 'stop' && vm.ha) ? null : `Its host ${vm.node} tells nothing of it.`;
  return BY_STATE[deed]?.(vm) ?? null;
};

/** What keeps a machine with `ha` from running twice in this pool, and what does not. */
export const describeFencing = (pool: Pick<Pool, 'name' | 'isShared' | 'locksHold'> | undefined): string => {
  if (!pool?.isShared) return 'That takes a shared pool: another host must reach its disks.';
  const locks =
    pool.locksHold === true
      ? `In a trial the locks of ${pool.name} held between hosts, which is a second guard.`
      : pool.locksHold === false
        ? `The locks of ${pool.name} do not hold between hosts: there is no second guard.`
        : `Whether the locks of ${pool.name} hold between hosts has not been tried.`;
  return `A host that loses the cluster ends the machine by itself before another starts it; so it also stops when the cluster has had no quorum for some 20 seconds. ${locks} Nothing cuts off power or storage: a host that freezes as a whole and wakes up may write for a moment.`;
};
