import { z } from 'zod';
import { currentEventType } from '../versions/legacy-names';

/** Things that happened, past tense. */
export const EVENT_TYPES = [
  'cluster.created',
  'cluster.restored',
  'cluster.restore-undone',
  'cluster.restore-aborted',
  'cluster.recovered',
  'cluster.recovery-undone',
  'cluster.taken-over',
  'token.created',
  'token.revoked',
  'join.admitted',
  'join.rolled-back',
  'member.promoted',
  'member.standby-ready',
  'member.removed',
  'member.lost',
  'member.returned',
  'quorum.lost',
  'quorum.regained',
  'member.changed',
  'member.maintenance-started',
  'member.maintenance-ended',
  'learner.evicted',
  'leader.changed',
  'leader.transferred',
  'replica.started',
  'replica.activated',
  'user.created',
  'backup.created',
  'backup.failed',
  'backup.verification-failed',
  'records.restored',
  'records.restore-undone',
  'database.defragmented',
  'member.corrupt',
  'certificates.rotated',
  'ca.rotation-started',
  'ca.rotation-aborted',
  'ca.rotated',
  'cluster-key.rotated',
  'network.created',
  'network.deleted',
  'network.rules-changed',
  'vm.created',
  'vm.started',
  'vm.stopped',
  'vm.rebooted',
  'vm.failed',
  'vm.restarted',
  'vm.adopted',
  'vm.migrated',
  'vm.deleted',
  'vm.backed-up',
  'vm.backup-failed',
  'vm.backup-deleted',
  'upgrade.started',
  'upgrade.stopped',
  'upgrade.completed',
  'pool.created',
  'pool.changed',
  'pool.deleted',
  'pool.volumes-appeared',
  'pool.volumes-missing',
  'image.added',
  'image.rejected',
  'image.deleted',
  'node.joined',
  'node.ready',
  'node.not-ready',
  'node.cordoned',
  'node.uncordoned',
  'node.drained',
  'node.removed',
] as const;
export const EventTypeSchema = z.enum(EVENT_TYPES);
export type EventType = z.infer<typeof EventTypeSchema>;

export const EventSchema = z.object({
  v: z.literal(1),
  /** Sorts by time: 48-bit milliseconds and random bits, hex. */
  id: z.string(),
  type: z.preprocess(currentEventType, EventTypeSchema),
  /** Name of the replica that emitted it. */
  event_src_id: z.string(),
  /** ISO 8601, UTC. */
  at: z.string(),
  /** Member name, token id, … */
  subject: z.string(),
  detail: z.string(),
});
export type QuorateEvent = z.infer<typeof EventSchema>;

/** Writes one event; never throws and never blocks what it reports. */
export type RecordEvent = (event: { type: EventType; subject: string; detail: string }) => void;
