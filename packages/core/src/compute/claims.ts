/** A *claim* is the right to run a machine that has `ha`: of one process on one node, under a lease. Its times, and when a machine without one is started. Pure. */
import { z } from 'zod';
import { nodeAsk } from './link';
import { hasTaskTrait } from './task-kinds';
import { hasProcess, type ProcessState, VmIdSchema } from './vm';

/** `run`: names one process of the machine, and never another. */
const OfRun = z.object({ id: VmIdSchema, run: z.string().regex(/^[\w-]{1,80}$/) });

export const claimAsks = {
  /**
   * Takes it, or renews it. `isHeld`: this run had it, and its time is not over. Refused with VM_BUSY while another run has it or may have, and with
   * JOB_LEASE_LOST when the machine is not this node's to run.
   */
  hold: nodeAsk(
    'claim.hold',
    OfRun.extend({ isHeld: z.boolean() }),
    z.object({ ttlSeconds: z.number().int().positive() }),
  ),
  /** Only when the process is gone. */
  release: nodeAsk('claim.release', OfRun, z.object({})),
};

/** `holdsMs` counts from before a renewal was asked for: the rest of the lease is for the process to die. */
export const claimTimes = (ttlSeconds: number): { readonly holdsMs: number; readonly renewEveryMs: number } => {
  const sixthMs = (ttlSeconds * 1_000) / 6;
  return { holdsMs: ttlSeconds * 1_000 - Math.max(2_000, sixthMs), renewEveryMs: sixthMs };
};

export const RESTARTS = { most: 5, withinMs: 600_000 } as const;
/** Times 1, 4, 9, 16: together longer than a file server keeps the locks of a client that has died. */
const PAUSE_MS = 5_000;

/** A machine with `ha` that is to run, and of which nobody has a claim. */
export type Unclaimed = {
  /** The task that has not done its work; null: there is none. */
  readonly task: { readonly kind: string; readonly job: 'alive' | 'cancelled' | 'over' } | null;
  /** What its node says of it. `lost`: that has no heartbeat; `silent`: it has one, but does not answer; `absent`: it does not know the machine. */
  readonly state: ProcessState | 'lost' | 'silent' | 'absent';
  /** Its disks were made, whatever has become of the job that did it. */
  readonly isMade: boolean;
  /** Those of the last `RESTARTS.withinMs`, oldest first. */
  readonly restartsMs: readonly number[];
  readonly nowMs: number;
};

/** `leave`: nothing is to be done until its record changes. `wait`: look again. `drop` and `give-up`: it is to stay stopped. */
export const decideRestart = ({
  task,
  state,
  isMade,
  restartsMs,
  nowMs,
}: Unclaimed): 'leave' | 'wait' | 'drop' | 'give-up' | 'start' => {
  const isMaking = task !== null && hasTaskTrait(task.kind, 'createsVm');
  // One that its node has never heard of is taken out again.
  if (isMaking && (!isMade || (state === 'absent' && task.job !== 'alive'))) return 'leave';
  // A stop needs no node, and going back to a snapshot may be writing the disks without a claim; all else would wait for a lost one in vain.
  if (task?.job === 'alive' && (state !== 'lost' || hasTaskTrait(task.kind, 'delaysFailover'))) return 'wait';
  if (
    state === 'powered-off' ||
    (state === 'stopped' && (isMaking || task?.kind === 'vm.start') && task?.job === 'cancelled')
  )
    return 'drop';
  if (state === 'silent' || (state !== 'lost' && state !== 'absent' && hasProcess(state))) return 'wait';
  if (restartsMs.length >= RESTARTS.most) return 'give-up';
  return nowMs < (restartsMs.at(-1) ?? 0) + PAUSE_MS * restartsMs.length ** 2 ? 'wait' : 'start';
};
