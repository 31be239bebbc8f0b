/** Whether a record found anywhere (in a snapshot, in the store) has the form that this version reads, by its kind. */
import { AuditEntrySchema } from '@quorate/core/api/audit';
import { BackupPolicyRowSchema, BackupStateSchema, CatalogueRecordSchema } from '@quorate/core/backup/catalogue';
import { isStoredKind, kindOf, type ReadableKind, type StoredKind } from '@quorate/core/browse/kinds';
import { CaRotationSchema } from '@quorate/core/cluster/ca-rotation';
import { DutiesSchema } from '@quorate/core/cluster/duties';
import { KeyRotationSchema } from '@quorate/core/cluster/key-rotation';
import { GivenProgramSchema } from '@quorate/core/cluster/programs';
import { UpgradeSchema } from '@quorate/core/cluster/upgrade';
import { AppError } from '@quorate/core/errors/app-error';
import { EventSchema } from '@quorate/core/events/event';
import { JoinRecordSchema } from '@quorate/core/join/join-record';
import { RejoinRowSchema } from '@quorate/core/join/rejoin';
import { OutwardRowSchema } from '@quorate/core/outward/lineage';
import type { z } from 'zod';
import type { KeyValue } from '../etcd/api';
import { channelCodec } from './alerts-store';
import { apiTokenCodec } from './api-tokens-store';
import { DeletionSchema } from './backups-store';
import { CaRowSchema } from './ca-store';
import { ClusterKeyRowSchema } from './cluster-key-store';
import { CorruptRowSchema } from './corrupt-store';
import { EndedSchema } from './ended-certificates-store';
import { fileCodec } from './files-store';
import { logChunkCodec } from './jobs-log-plan';
import { checkPage } from './jobs-pages';
import { claimCodec, decodeJob, decodeOver, endsCodec, openCodec, queueCodec, workerCodec } from './jobs-records';
import { JoinTokenRowSchema } from './join-tokens-store';
import { kvCodec } from './kv-store';
import { networkRulesCodec } from './network-rules-store';
import { networkCodec } from './networks-store';
import { nodeCodec } from './nodes-store';
import { imageCodec, poolCodec } from './pools-store';
import { createCodec } from './records';
import { RecoveryKitRowSchema } from './recovery-kit-store';
import { ReplicaRowSchema } from './replicas-store';
import { RestoredSchema } from './restore-store';
import { ScheduleRowSchema } from './schedules-store';
import { sessionCodec } from './sessions-store';
import { SetupRowSchema } from './setup-store';
import { accountPauseCodec } from './throttle-store';
import { adminsCodec, credentialsCodec, idCodec, userCodec } from './users-store';
import { vmBackupCodec } from './vm-backups-store';
import { vmCodec } from './vms-store';
import { pathOf } from './walk-records';

type Form = (kv: KeyValue) => unknown;
const formOf = (schema: z.ZodType): Form => createCodec(schema).decode;

/** Of all that is not the daemon's own affair, and of some that is. */
const FORMS: Readonly<Record<ReadableKind, Form> & Partial<Record<StoredKind, Form>>> = {
  ca: formOf(CaRowSchema),
  'ca-rotation': formOf(CaRotationSchema),
  'cluster-key': formOf(ClusterKeyRowSchema),
  'cluster-key-rotation': formOf(KeyRotationSchema),
  'ended-certificates': formOf(EndedSchema),
  'recovery-kit': formOf(RecoveryKitRowSchema),
  upgrade: formOf(UpgradeSchema),
  'upgrade-program': formOf(GivenProgramSchema),
  restored: formOf(RestoredSchema),
  'outward/state': formOf(OutwardRowSchema),
  'access/users': userCodec.decode,
  'access/credentials': credentialsCodec.decode,
  'access/user-names': idCodec.decode,
  'access/oidc-subjects': idCodec.decode,
  'access/admins': adminsCodec.decode,
  'access/setup': formOf(SetupRowSchema),
  'access/sessions': sessionCodec.decode,
  'access/api-tokens': apiTokenCodec.decode,
  'access/account-pauses': accountPauseCodec.decode,
  replicas: formOf(ReplicaRowSchema),
  duties: formOf(DutiesSchema),
  rejoins: formOf(RejoinRowSchema),
  'join-tokens': formOf(JoinTokenRowSchema),
  joins: formOf(JoinRecordSchema),
  'maintenance/corrupt': formOf(CorruptRowSchema),
  'alerts/channels': channelCodec.decode,
  events: formOf(EventSchema),
  audit: formOf(AuditEntrySchema),
  'compute/networks': networkCodec.decode,
  'compute/network-rules': networkRulesCodec.decode,
  'compute/pools': poolCodec.decode,
  'compute/vm-backups': vmBackupCodec.decode,
  'compute/images': imageCodec.decode,
  'compute/nodes': nodeCodec.decode,
  'compute/vms': vmCodec.decode,
  'files/names': fileCodec.decode,
  'kv/keys': kvCodec.decode,
  schedules: formOf(ScheduleRowSchema),
  'backups/snapshots': formOf(CatalogueRecordSchema),
  'backups/policy': formOf(BackupPolicyRowSchema),
  'backups/deletions': formOf(DeletionSchema),
  'backups/states': formOf(BackupStateSchema),
  'jobs/pages': checkPage,
  'jobs/ends': endsCodec.decode,
  'jobs/own': decodeJob,
  'jobs/live': decodeJob,
  'jobs/waiting': decodeJob,
  'jobs/quarantined': decodeJob,
  'jobs/over': decodeOver,
  'jobs/log': logChunkCodec.decode,
  'jobs/queues': queueCodec.decode,
  'jobs/workers': workerCodec.decode,
  'jobs/claims': claimCodec.decode,
  'jobs/claimed': claimCodec.decode,
  'jobs/open': openCodec.decode,
};

/** Why this version cannot read it; null: it can, or nothing is known of the form of this kind. */
export const formProblemOf = (kv: KeyValue): string | null => {
  const kind = kindOf(pathOf(kv.key));
  try {
    if (isStoredKind(kind)) FORMS[kind]?.(kv);
    return null;
  } catch (error) {
    if (error instanceof AppError) return error.message;
    throw error;
  }
};
