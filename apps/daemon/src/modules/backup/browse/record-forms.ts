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
import type { KeyValue } from '@quorate/etcd/api';
import { channelCodec } from '../../cluster/alerts/store';
import { apiTokenCodec } from '../../access/api-tokens/store';
import { DeletionSchema } from '../snapshots/store';
import { CaRowSchema } from '../../cluster/certificates/ca-store';
import { ClusterKeyRowSchema } from '../../cluster/certificates/cluster-key-store';
import { CorruptRowSchema } from '../../cluster/corruption/store';
import { EndedSchema } from '../../cluster/certificates/ended-certificates-store';
import { fileCodec } from '../../data/files/store';
import { logChunkCodec } from '../../jobs/store/log-plan';
import { checkPage } from '../../jobs/store/pages';
import { claimCodec, decodeJob, decodeOver, endsCodec, openCodec, queueCodec, workerCodec } from '../../jobs/store/records';
import { JoinTokenRowSchema } from '../../cluster/join/tokens-store';
import { kvCodec } from '../../data/kv/store';
import { networkRulesCodec } from '../../compute/networks/rules-store';
import { networkCodec } from '../../compute/networks/store';
import { nodeCodec } from '../../compute/nodes/store';
import { imageCodec, poolCodec } from '../../compute/pools/store';
import { createCodec } from '../../../platform/store/records';
import { RecoveryKitRowSchema } from '../../cluster/certificates/recovery-kit-store';
import { ReplicaRowSchema } from '../../cluster/membership/replicas-store';
import { RestoredSchema } from '../restore/store';
import { ScheduleRowSchema } from '../../jobs/schedules/store';
import { sessionCodec } from '../../access/sessions/store';
import { SetupRowSchema } from '../../access/users/setup-store';
import { accountPauseCodec } from '../../access/sessions/throttle-store';
import { adminsCodec, credentialsCodec, idCodec, userCodec } from '../../access/users/store';
import { vmBackupCodec } from '../../compute/backups/store';
import { vmCodec } from '../../compute/vms/store';
import { pathOf } from '../../../platform/store/walk-records';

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
