/**
 * The protocol and the rules for HA claims. A claim is an etcd key that allows one QEMU process on one node
 * to run a high-availability VM. Agents use this file to renew claims, and replicas use it to decide when
 * to restart a VM that has no claim.
 */
import * as z from 'zod';
import { agentRequest, nodeCall } from '../nodes/link';
import { ArbiterSchema, CONFIRM_EVERY_MS, CONFIRMATION_MS } from './arbiter';
import { hasTaskTrait } from './task-kinds';
import { hasProcess, type ProcessState, VmIdSchema } from './vm';

/** Identifies a QEMU process: `id` is the VM's ID, and `run` is unique to one process of that VM. */
export const ProcessRefSchema = z.object({ id: VmIdSchema, run: z.string().regex(/^[\w-]{1,80}$/) });
export type ProcessRef = z.infer<typeof ProcessRefSchema>;

/** The most claims in one `claim.renew` request, which must fit in one etcd transaction of 1,024 operations. */
export const MAX_CLAIMS_PER_RENEWAL = 1_000;

/** The most VMs in one `claim.check-takeover` request, which must fit in 16 KiB. */
export const MAX_VMS_PER_TAKEOVER = 300;

/**
 * A confirmation from etcd. `arbitration` is absent for a self-fencing claim. It is `pending` while the claim has an
 * arbiter and still a lease, and `active` once only a release or a takeover can end the claim.
 */
const GrantSchema = z.object({
  ttlSeconds: z.number().int().positive(),
  arbitration: z.enum(['pending', 'active']).optional(),
});
export type Grant = z.infer<typeof GrantSchema>;

/** The requests that an agent sends to a replica about its HA claims. */
export const claimRequests = {
  /**
   * Acquires or renews the claim. `isHeld` means that this process already had the claim. With `hasLapsed`, its
   * deadline has passed, so it cannot get a new claim. Without `arbiter`, the claim is or becomes self-fencing.
   * Throws `VM_BUSY` while another process holds or may hold the claim, and `JOB_LEASE_LOST` if this node is not
   * supposed to run the VM.
   */
  hold: agentRequest(
    'claim.hold',
    ProcessRefSchema.extend({
      isHeld: z.boolean(),
      hasLapsed: z.boolean().optional(),
      arbiter: ArbiterSchema.optional(),
    }),
    GrantSchema,
  ),
  /**
   * Renews the claims of all HA processes of the node, and returns those that are still valid. It never acquires a
   * claim.
   */
  renew: agentRequest(
    'claim.renew',
    z.object({
      processes: z
        .array(ProcessRefSchema)
        .max(MAX_CLAIMS_PER_RENEWAL)
        .refine((all) => new Set(all.map(({ id }) => id)).size === all.length, 'must name each VM only once'),
    }),
    z.object({ renewed: z.array(GrantSchema.extend({ id: VmIdSchema })) }),
  ),
  /**
   * Asks which of the node's HA VMs, whose pool the node has lost, could run on other nodes now. It changes nothing.
   * The agent powers off a VM after every response for `waitMs` has included it. `promptIds` are those of `ids` that
   * need not wait that long if the other nodes have had the pool all along.
   */
  checkTakeover: agentRequest(
    'claim.check-takeover',
    z.object({ ids: z.array(VmIdSchema).max(MAX_VMS_PER_TAKEOVER) }),
    z.object({ ids: z.array(VmIdSchema), promptIds: z.array(VmIdSchema), waitMs: z.number().positive() }),
  ),
  /** Releases the claim. An agent may send this only after the process has exited, or was killed on fencing storage. */
  release: agentRequest('claim.release', ProcessRefSchema, z.object({})),
};

/** Asks a node for the names of all processes that may have a claim. */
export const listClaimedRunsCall = nodeCall('claim.list', z.object({}), z.object({ runs: z.array(z.string()) }));

/** The time that an arbitrated process has to stop, between its deadline and the earliest takeover. */
export const PAUSE_MARGIN_MS = 1_000;

/**
 * Derives the agent's timing from a grant. `holdsMs` is how long the process may run, measured from just before a
 * renewal was requested. The rest of the lease gives the process time to exit or to stop.
 */
export const claimTimes = ({
  ttlSeconds,
  arbitration,
}: Grant): { readonly holdsMs: number; readonly renewEveryMs: number } => {
  const ttlMs = ttlSeconds * 1_000;
  if (arbitration === undefined) return { holdsMs: ttlMs - Math.max(2_000, ttlMs / 6), renewEveryMs: ttlMs / 6 };
  return { holdsMs: Math.min(ttlMs - PAUSE_MARGIN_MS, CONFIRMATION_MS), renewEveryMs: CONFIRM_EVERY_MS };
};

/** A VM is restarted after at most `maxRestarts` of its own crashes within `withinMs`. Other failures have no limit. */
export const RESTART_LIMIT = { maxRestarts: 5, withinMs: 600_000 } as const;
/**
 * The delay before a restart is this value times 1, 4, 9, and from then on 16. In total, that is longer than a file
 * server keeps the locks of a dead client.
 */
const RESTART_DELAY_MS = 5_000;
const MAX_DELAY_FACTOR = 16;

/** Returns the times within `RESTART_LIMIT.withinMs` of `nowMs`. Times far in the future come from a wrong clock. */
export const listRecentRestarts = (timesMs: readonly number[] | undefined, nowMs: number): number[] =>
  (timesMs ?? []).filter((atMs) => Math.abs(nowMs - atMs) < RESTART_LIMIT.withinMs);

/** The state of an HA VM that should be running but has no claim. */
export type UnclaimedVm = {
  /** The VM's unfinished task, or null if there is none. */
  readonly task: { readonly kind: string; readonly job: 'alive' | 'ended' } | null;
  /**
   * The state that the VM's node reports. `lost` means that the node sends no heartbeats, `silent` that it sends
   * heartbeats but does not respond, and `absent` that it does not know the VM.
   */
  readonly state: ProcessState | 'lost' | 'silent' | 'absent';
  /** True if the VM's disks were created, regardless of how the creating job ended. */
  readonly hasDisks: boolean;
  /**
   * The times of the automatic restarts within the last `RESTART_LIMIT.withinMs`, in Unix milliseconds, oldest first.
   */
  readonly restartsMs: readonly number[];
  /** The number of the VM's own crashes in that time, including the current failure if it is one. */
  readonly crashes: number;
  readonly nowMs: number;
};

/**
 * Decides what the failover loop does with an HA VM that has no claim.
 *
 * - `leave`: do nothing until the VM's record changes.
 * - `wait`: check again later.
 * - `drop`: keep the VM stopped, because the guest powered off.
 * - `give-up`: keep the VM stopped, because its own crashes have exceeded the restart limit.
 * - `start`: restart the VM.
 */
export const decideRestart = ({
  task,
  state,
  hasDisks,
  restartsMs,
  crashes,
  nowMs,
}: UnclaimedVm): 'leave' | 'wait' | 'drop' | 'give-up' | 'start' => {
  const isCreating = task !== null && hasTaskTrait(task.kind, 'createsVm');
  // A creation that fails before the node knows the VM is undone.
  if (isCreating && (!hasDisks || (state === 'absent' && task.job !== 'alive'))) return 'leave';
  // Wait for an active job, unless its node is lost. Some jobs delay failover even then: a stop needs no node, and a
  // snapshot revert may be writing the disks without a claim.
  if (task?.job === 'alive' && (state !== 'lost' || hasTaskTrait(task.kind, 'delaysFailover'))) return 'wait';
  if (state === 'powered-off') return 'drop';
  if (state === 'silent' || (state !== 'lost' && state !== 'absent' && hasProcess(state))) return 'wait';
  if (crashes > RESTART_LIMIT.maxRestarts) return 'give-up';
  const delayMs = RESTART_DELAY_MS * Math.min(restartsMs.length ** 2, MAX_DELAY_FACTOR);
  return Math.abs(nowMs - (restartsMs.at(-1) ?? 0)) < delayMs ? 'wait' : 'start';
};
