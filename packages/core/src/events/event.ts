import { z } from 'zod';

/** All types of cluster events. A type consists of a category and what happened, in the past tense. */
export const EVENT_TYPES = [
  'cluster.created',
  'cluster.restored',
  'cluster.restore-undone',
  'cluster.restore-aborted',
  'cluster.restore-accepted',
  'cluster.recovered',
  // Only version 0.5.0 has written this type.
  'cluster.recovery-undone',
  'cluster.taken-over',
  'settings.changed',
  'cluster.shutdown-started',
  'cluster.powered-off',
  'cluster.resumed',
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
  'backup.deleted',
  'backup.undeleted',
  'backup.purged',
  'backup.verification-failed',
  'records.restored',
  'records.restore-undone',
  'database.defragmented',
  'member.corrupt',
  'certificates.rotated',
  'certificates.acme-issued',
  'ca.rotation-started',
  'ca.rotation-aborted',
  'ca.rotated',
  'cluster-key.rotated',
  'job.failed',
  'job.stuck',
  'project.created',
  'project.changed',
  'project.deleted',
  'network.created',
  'network.deleted',
  'network.rules-changed',
  'network.updated',
  'vm.created',
  'vm.started',
  'vm.stopped',
  'vm.rebooted',
  'vm.restored',
  'vm.restore-completed',
  'vm.restore-undone',
  'vm.failed',
  'vm.restarted',
  'vm.adopted',
  'vm.migrated',
  'vm.renamed',
  'vm.moved',
  'vm.deleted',
  'vm.backed-up',
  'vm.backup-failed',
  'vm.backup-deleted',
  'vm.backup-undeleted',
  'vm.backup-purged',
  'vm.backup-retention-failed',
  'vm.backup-corrupt',
  // Only 0.5.0 recorded the three events of an upgrade.
  'upgrade.started',
  'upgrade.stopped',
  'upgrade.completed',
  'host.operation-started',
  'host.reboot-started',
  'host.operation-failed',
  'host.operation-ended',
  'host.disk-replaced',
  'pool.created',
  'pool.changed',
  'pool.deleted',
  'pool.disk-replaced',
  'pool.volumes-discovered',
  'pool.volumes-missing',
  'image.added',
  'image.rejected',
  'image.deleted',
  'node.joined',
  'node.ready',
  'node.not-ready',
  'node.cordoned',
  'node.uncordoned',
  'node.trusted',
  'node.untrusted',
  'node.drained',
  'node.removed',
  'node.disarmed',
  'node.rearmed',
  'node.confirmed-off',
  'ha.suspended',
  'ha.released',
  'host.replacement-started',
  'host.replacement-canceled',
  'host.replaced',
  'storage.enabled',
  'storage.attached',
  'storage.disk-added',
  'storage.disk-removed',
  'storage.monitor-added',
  'storage.monitor-removed',
  'storage.address-changed',
] as const;
export const EventTypeSchema = z.enum(EVENT_TYPES);
export type EventType = z.infer<typeof EventTypeSchema>;

/** An entry in the cluster's event log. */
// @stored etcd/events
export const EventSchema = z.object({
  v: z.literal(1),
  /** A hex ID that sorts by time: a 48-bit timestamp in milliseconds, followed by random bits. */
  id: z.string(),
  type: EventTypeSchema,
  /** The name of the replica that recorded the event. */
  event_src_id: z.string(),
  /** When the event happened, in ISO 8601 (UTC). */
  at: z.string(),
  /** The resource that the event is about, such as a member name or a token ID. */
  subject: z.string(),
  /** The ID of the VM that the event is about, which a rename or a move does not change. Null for other subjects. */
  subjectId: z.string().nullable().default(null),
  /** The project that the subject was in at the time of the event. Null if the event belongs to the cluster. */
  project: z.string().nullable().default(null),
  detail: z.string(),
});
export type QuorateEvent = z.infer<typeof EventSchema>;

/** An event before it is recorded. Without `project`, it belongs to the cluster, and members do not see it. */
export type NewEvent = Pick<QuorateEvent, 'type' | 'subject' | 'detail'> &
  Partial<Pick<QuorateEvent, 'subjectId' | 'project'>>;

/** Records an event. Never throws, and never blocks the operation that it reports. */
export type RecordEvent = (event: NewEvent) => void;

/** Returns the fields that make an event part of a VM's history. Every `vm.*` event must have them. */
export const toVmSubject = ({ id, name, project }: Readonly<Record<'id' | 'name' | 'project', string>>) => ({
  subject: name,
  subjectId: id,
  project,
});
