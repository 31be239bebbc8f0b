/**
 * What is said while a machine moves. Both nodes mark it first; a marked machine runs nowhere anew until its node has asked what came of that move. The one
 * write that changes the record decides.
 */
import { z } from 'zod';
import { nodeAsk, nodeCall, nodeStream } from './link';
import { BoardSchema, VmIdSchema, VmSpecSchema, VolumeSchema } from './vm';
import { FencedSchema } from './vm-calls';

const AttemptSchema = z.string().regex(/^[0-9a-f]{8}$/);

/** `both`: it changes its pool only. `volumes`: those of which this node removes what the machine does not have in the end. `generation`: of the cluster. */
export const MoveMarkSchema = z.object({
  attempt: AttemptSchema,
  role: z.enum(['source', 'target', 'both']),
  peer: z.string().max(64),
  generation: z.number().int(),
  volumes: z.array(VolumeSchema).max(256),
  /** The temporary volume, one of `volumes`, that receives the memory of a VM that a failed disk write has paused. */
  savedMemory: VolumeSchema.optional(),
});
export type MoveMark = z.infer<typeof MoveMarkSchema>;

/** What the one node tells the other. `board`: of the process that is moved live; null when there is none. */
const LuggageSchema = z.object({
  isRunning: z.boolean(),
  isPaused: z.boolean(),
  board: BoardSchema.nullable(),
  consoleLog: z.base64().max(65_536),
});

/** Version 2 (Quorate 0.4.0) added `memoryBytes` and `savedMemory`, and a source that pauses the guest when necessary. */
export const MIGRATION_PROTOCOL = 2;

const HostSchema = z.object({
  accel: z.enum(['kvm', 'tcg']),
  version: z.string(),
  processor: z.string(),
  protocol: z.number().int().default(1),
});
export type MoveHost = z.infer<typeof HostSchema>;

/** The actual memory size of the source's process, which the target's process must match. Absent: the size in the spec. */
const MemoryBytesSchema = z.number().int().positive().optional();

const Nothing = z.object({});
const OfMove = FencedSchema.extend({ attempt: AttemptSchema });
/** Places in the spec of the disks that are copied while it runs. */
const WithDisks = OfMove.extend({ disks: z.array(z.number().int().min(0)) });

/** In the order in which they are made. */
export const moveCalls = {
  host: nodeCall('move.host', Nothing, HostSchema),
  /** Target: keeps the spec, marked. */
  expect: nodeCall('move.expect', FencedSchema.extend({ spec: VmSpecSchema, mark: MoveMarkSchema }), Nothing),
  /** Source: marks it; a guest that is not moved live is shut down, and has `waitMs` for that. */
  leave: nodeCall(
    'move.leave',
    FencedSchema.extend({
      mark: MoveMarkSchema,
      isLive: z.boolean(),
      waitMs: z.number().int().positive(),
      memoryBytes: MemoryBytesSchema,
    }),
    LuggageSchema.extend({
      /** The source will pause the guest while it sends the memory (see guest-memory.ts). */
      pausesGuest: z.boolean().default(false),
    }),
  ),
  /** Target: begins the process that takes the memory, if there is any to take. */
  prepare: nodeCall(
    'move.prepare',
    WithDisks.extend({ luggage: LuggageSchema, memoryBytes: MemoryBytesSchema }),
    Nothing,
  ),
  /** Source: answers when the copies have caught up. They are kept so. */
  mirror: nodeCall('move.mirror', WithDisks, Nothing),
  /** Source: answers when the guest stands still, and all of it is sent. */
  send: nodeCall('move.send', WithDisks, Nothing),
  /** Target: answers when it has all of it. The guest still stands. */
  receive: nodeCall('move.receive', WithDisks, Nothing),
  /** Either: asks now what came of the move, and acts on it. It does so by itself as well, now and then. */
  settle: nodeCall('move.settle', z.object({ id: VmIdSchema }), z.object({ isSettled: z.boolean() })),
};

/** `disk` null: the memory. */
const ChannelSchema = z.object({ id: VmIdSchema, attempt: AttemptSchema, disk: z.number().int().min(0).nullable() });
/** A replica joins the two: QEMU's migration stream, or NBD. If the mark names `savedMemory`, `in` writes to that volume. */
export const moveStreams = { out: nodeStream('move.out', ChannelSchema), in: nodeStream('move.in', ChannelSchema) };

const VerdictSchema = z.discriminatedUnion('is', [
  /** The move is under way, or nobody can tell yet. */
  z.object({ is: z.literal('open') }),
  /** `spec`: what it is from now on; null: what the node has. `isStale`: it may have run elsewhere since, so what waits here must not go on. */
  z.object({ is: z.literal('here'), spec: VmSpecSchema.nullable(), isStale: z.boolean().optional() }),
  /** It belongs to the other node, which has not taken it up yet: the process ends, all else stays. */
  z.object({ is: z.literal('promised') }),
  z.object({ is: z.literal('elsewhere'), unused: z.array(VolumeSchema) }),
]);
export type MoveVerdict = z.infer<typeof VerdictSchema>;

export const moveAsks = {
  verdict: nodeAsk('move.verdict', z.object({ id: VmIdSchema, mark: MoveMarkSchema }), VerdictSchema),
};
