/**
 * The protocol with which a node disarms and re-arms its self-fencing while HA is suspended. The invariants are in
 * apps/daemon/src/modules/vms/ha-suspension/DESIGN.md.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { agentRequest, nodeCall } from '../nodes/link';
import { MAX_CLAIMS_PER_RENEWAL, ProcessRefSchema } from './claims';
import { VmIdSchema } from './vm';

const IdSchema = z.string().regex(/^[\w-]{1,64}$/);

/** A report contains the roster and the processes, and must fit in 160 KiB. */
export const MAX_ROSTER_NODES = 300;

/** The nodes that may be disarmed. Every disarmed node stores this list, because restored data can lack some of them. */
export const RosterSchema = z.object({
  clusterId: z.string().max(64),
  nodes: z.array(z.object({ name: MemberNameSchema, agentId: IdSchema.nullable() })).max(MAX_ROSTER_NODES),
});
export type Roster = z.infer<typeof RosterSchema>;

const FencingReportSchema = z.object({
  /** A random ID that is stored with the claim files. It distinguishes hosts that have used the same node name. */
  agentId: IdSchema,
  /** The roster of the last order to disarm, or null. */
  roster: RosterSchema.nullable(),
  /** The token of the last response, or null. A report with another token is outdated, and changes nothing. */
  token: IdSchema.nullable(),
  /** The suspension that the node follows, or null if the node is armed. */
  suspensionId: IdSchema.nullable(),
  /** True if no process has a deadline or is acquiring its claim, and the watchdog device is not armed. */
  isDisarmed: z.boolean(),
  /** The node's HA processes. The list contains every process that has no deadline. */
  processes: z
    .array(ProcessRefSchema.extend({ isDisarmed: z.boolean() }))
    .max(MAX_CLAIMS_PER_RENEWAL)
    .refine((all) => new Set(all.map(({ id }) => id)).size === all.length, 'must name each VM only once'),
});
export type FencingReport = z.infer<typeof FencingReportSchema>;

const token = IdSchema.nullable();
const FencingOrderSchema = z.discriminatedUnion('action', [
  /** The node must send a new report with this token. */
  z.object({ action: z.literal('retry'), token }),
  /** HA is suspended. The processes of `pinnedIds` may lose their deadlines. */
  z.object({
    action: z.literal('disarm'),
    token,
    suspensionId: IdSchema,
    pinnedIds: z.array(VmIdSchema),
    roster: RosterSchema,
  }),
  /** The node must be armed. Each process must get a deadline from its next renewal. */
  z.object({ action: z.literal('rearm'), token }),
  /** An administrator has confirmed that the node is off, so its disarmed processes must be killed. */
  z.object({ action: z.literal('power-off'), token }),
]);
export type FencingOrder = z.infer<typeof FencingOrderSchema>;

/** Reports the state of a node's self-fencing, and returns what the node must do. */
export const fencingSyncRequest = agentRequest('fencing.sync', FencingReportSchema, FencingOrderSchema);

/** Makes the agent send `fencing.sync`. The call has no content, so a late or repeated call is harmless. */
export const fencingWakeCall = nodeCall('fencing.wake', z.object({}), z.object({}));
