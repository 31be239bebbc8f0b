/** A node: a host that runs machines, as its agent describes it and as the cluster sees it. */
import { z } from 'zod';

const Word = z.string().max(64);
export const MAX_NODE_ADDRESSES = 256;

/** What changes only when the host does. `qemuVersion` and `accel` null: it has no QEMU. */
export const NodeFactsSchema = z.object({
  cpus: z.number().int().min(0),
  memoryBytes: z.number().min(0),
  /** As Node.js names it: x64, arm64. */
  arch: Word,
  /** `tcg`: emulated in software, many times slower. */
  accel: z.enum(['kvm', 'tcg']).nullable(),
  qemuVersion: Word.nullable(),
  quorateVersion: Word,
  /** The host's IPv4 addresses, each with a prefix length. Nodes older than 0.4.0 do not report them. */
  addresses: z.array(Word).max(MAX_NODE_ADDRESSES).optional(),
  /** VMs run as the daemon's user, and `node.allow_shared_user` is not set. Nodes older than 0.4.0 do not report this. */
  hasUnexpectedSharedUser: z.boolean().optional(),
});
export type NodeFacts = z.infer<typeof NodeFactsSchema>;

/**
 * - `not-ready`: the node has missed two heartbeats.
 * - `cordoned`: the node is reachable and keeps its VMs, but no other VM is placed on it.
 * - `maintenance`: the node was drained. No VM is placed or started on it, whether or not it is reachable.
 */
export const NodeStateSchema = z.enum(['ready', 'not-ready', 'cordoned', 'maintenance']);
export type NodeState = z.infer<typeof NodeStateSchema>;

export const NodeInfoSchema = NodeFactsSchema.extend({
  name: z.string(),
  state: NodeStateSchema,
  /** Present while the node is cordoned, even if its state is `not-ready` or `maintenance`. */
  isCordoned: z.boolean().optional(),
  /** Its heartbeats come, also under maintenance. */
  isAlive: z.boolean(),
  /** Since when they do, or do not; ISO 8601. */
  since: z.string(),
  /** Its agent runs within the replica of this name. */
  isReplica: z.boolean(),
  joinedAt: z.string(),
});
export type NodeInfo = z.infer<typeof NodeInfoSchema>;

/** Returns true if the node is reachable and not drained. Cordoning only affects the placement of VMs, so a cordoned node is in service. */
export const isInService = ({ state }: { readonly state: NodeState }): boolean =>
  state === 'ready' || state === 'cordoned';
