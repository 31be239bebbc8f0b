/**
 * Replacing the whole state of a cluster as one operation, or taking that back. While it goes on etcd is down, so it is not kept in etcd: every
 * replica keeps what it knows of the newest operation in a file of its own, and they ask each other.
 */
import { z } from 'zod';
import { AuditEntrySchema } from '../api/audit';
import { MemberNameSchema } from '../cluster/member';
import { RestoreCountsSchema } from './counts';

export const OperationIdSchema = z
  .string()
  .regex(/^[0-9a-f]{16}$/, 'a restore ID must be 16 hex digits, as shown by "quorate restore status"');

export const RestoreVoterSchema = z.object({
  name: MemberNameSchema,
  peerUrl: z.string().max(255),
  replicaUrl: z.string().max(255),
});
export type RestoreVoter = z.output<typeof RestoreVoterSchema>;

/** The snapshot that is restored. */
export const RestoreSourceSchema = z.object({
  name: z.string().max(255),
  sha256: z.string().regex(/^[0-9a-f]{64}$/),
  sizeBytes: z.number().int().nonnegative(),
  /** What it was taken with; null: not known. */
  revision: z.string().nullable(),
  keys: z.record(z.string(), z.number().int().nonnegative()).nullable(),
});
export type RestoreSource = z.output<typeof RestoreSourceSchema>;

/** Who asked, and from where, as the audit log tells it. */
export const RestoreAskerSchema = AuditEntrySchema.pick({ actor: true, from: true, requestId: true });
export type RestoreAsker = z.output<typeof RestoreAskerSchema>;

export const RestoreOperationSchema = z.object({
  id: OperationIdSchema,
  /** `undo` puts back what the operation `undoes` set aside. */
  kind: z.enum(['restore', 'undo']),
  undoes: OperationIdSchema.nullable(),
  /** The replica that was asked: it alone decides whether the operation is committed. */
  coordinator: MemberNameSchema,
  /** Who asked. */
  by: z.string().max(200),
  /** Null: an earlier version did not say. */
  asker: RestoreAskerSchema.nullable().default(null),
  beganAtMs: z.number(),
  source: RestoreSourceSchema.nullable(),
  /** All voters of the cluster, the coordinator among them. */
  voters: z.array(RestoreVoterSchema).min(1).max(9),
  /** Of the restored cluster: members of the old one and of this one never take each other for their own. */
  clusterToken: z.string().max(255),
  fromGeneration: z.number().int().positive(),
  toGeneration: z.number().int().positive(),
  /** The highest revision that the cluster is known to have had: the restored data begin far beyond it. Absent: a replica is too old for that. */
  reachedRevision: z
    .string()
    .regex(/^\d{1,19}$/)
    .optional(),
});
export type RestoreOperation = z.output<typeof RestoreOperationSchema>;

/**
 * How far one replica is with an operation; each is on disk before the next step begins.
 * - `preparing`, `prepared`: nothing has changed; the data to come lie beside the present ones
 * - `committed`: it will be done here, whatever happens in between
 * - `switched`: the data have changed places, the next generation is written down
 * - `failed`: etcd does not serve them here; what the others say tells whether all go back
 * - `done`: it has served with them
 * - `returning`: it will be taken back here, because the others gave it up
 * - `aborted`: as before it
 */
export const RESTORE_PHASES = [
  'preparing',
  'prepared',
  'committed',
  'switched',
  'failed',
  'done',
  'returning',
  'aborted',
] as const;
export const RestorePhaseSchema = z.enum(RESTORE_PHASES);
export type RestorePhase = z.output<typeof RestorePhaseSchema>;

export const MAX_EARLIER = 50;

/** The state file of one replica: the newest operation that it took part in. */
export const RestoreRecordSchema = z.object({
  v: z.literal(1),
  operation: RestoreOperationSchema,
  phase: RestorePhaseSchema,
  /** Why it was given up; null otherwise. */
  reason: z.string().nullable(),
  /** When each phase was reached. */
  steps: z.array(z.object({ atMs: z.number(), text: z.string() })).max(200),
  /** The end of it stands in the audit log and among the events of the data that are served now. */
  isTold: z.boolean().default(true),
  /** Who gave it up by hand; null: nobody did. */
  endedBy: RestoreAskerSchema.nullable().default(null),
  /** What was restored, counted before anybody wrote; null: not counted, or not restored. */
  counts: RestoreCountsSchema.nullable().default(null),
  /** How often etcd could not serve the data that were put in place. */
  failures: z.number().int().nonnegative().default(0),
  /** Ids of operations before this one, the newest last: an order for one of them that comes late begins nothing. */
  earlier: z.array(OperationIdSchema).max(MAX_EARLIER).default([]),
});
export type RestoreRecord = z.output<typeof RestoreRecordSchema>;

/** The operation is neither done nor given up here. */
export const isUnderWay = ({ phase }: Pick<RestoreRecord, 'phase'>): boolean => phase !== 'done' && phase !== 'aborted';
/** It will be, or has been, done here. */
export const isCommitted = (phase: RestorePhase): boolean =>
  phase === 'committed' || phase === 'switched' || phase === 'failed' || phase === 'done';
