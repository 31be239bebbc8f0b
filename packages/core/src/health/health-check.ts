// The schema of a failing health check, as the API reports it. `evaluate.ts` decides which checks fail, and
// `catalog.ts` provides their messages.

import { z } from 'zod';
import { currentHealthCode } from '../versions/legacy-names';

/** The codes of all health checks. */
export const HEALTH_CHECK_CODES = [
  'NO_QUORUM',
  'NO_LEADER',
  'TOLERANCE_ZERO',
  'EVEN_VOTERS',
  'RECOVERED_SINGLE_REPLICA',
  'GENERATIONS_DIVERGED',
  'MEMBER_UNREACHABLE',
  'REPLICAS_SLOW',
  'MEMBER_IN_MAINTENANCE',
  'ADDRESS_CHANGED',
  'ADDRESS_MISSING',
  'ADDRESS_REFUSED',
  'VIRTUAL_IP_FAILING',
  'LEARNER_STALLED',
  'LEARNER_DANGLING',
  'JOIN_ROLLED_BACK',
  'DATABASE_NEARLY_FULL',
  'ALARM_NOSPACE',
  'DISK_NEARLY_FULL',
  'DISK_READ_ONLY',
  'ALARM_CORRUPT',
  'MEMBER_CORRUPT',
  'BACKUP_CORRUPT',
  'ETCD_RESTARTING',
  'ETCD_BINARY_INCOMPATIBLE',
  'ETCD_ADVISORY',
  'CA_VALIDITY',
  'CERTIFICATE_EXPIRING',
  'TLS_FILES_INVALID',
  'CA_KEY_MISSING',
  'FILES_UNDER_REPLICATED',
  'NODE_NOT_READY',
  'NODE_SHARED_USER',
  'CLUSTER_KEY_MISSING',
  'CA_ROTATION_RUNNING',
  'UPGRADE_RUNNING',
  'VERSION_SKEW',
  'RUNTIME_END_OF_LIFE',
  'CLOCK_SKEW',
  'CLOCK_BEHIND_DATA',
  'MODE_IGNORED',
  'FILE_PERMISSIONS_UNSAFE',
  'REJOIN_WAITING',
  'JOBS_WITHOUT_WORKER',
  'RECORD_UNREADABLE',
  'RESTORE_RUNNING',
  'CLONE_SUSPENDED',
  'BACKUP_LOCATION_CONFLICT',
  'BACKUP_FAILING',
  'BACKUP_STALE',
  'BACKUP_ON_ONE_DISK',
  'BACKUP_ON_REMOVED_REPLICAS',
  'BACKUP_RETENTION_SUSPENDED',
  'RECOVERY_KIT_MISSING',
  'RECOVERY_KIT_OUTDATED',
  'BACKUP_OFF_SITE_FAILING',
  'BACKUP_PING_FAILING',
  'CONTINUOUS_BACKUP_LAGGING',
  'ALERTS_FAILING',
] as const;
export const HealthCheckCodeSchema = z.enum(HEALTH_CHECK_CODES);
export type HealthCheckCode = z.infer<typeof HealthCheckCodeSchema>;

export const SeveritySchema = z.enum(['info', 'warning', 'critical']);
export type Severity = z.infer<typeof SeveritySchema>;

export const HealthCheckSchema = z.object({
  code: z.preprocess(currentHealthCode, HealthCheckCodeSchema),
  severity: SeveritySchema,
  /** A one-sentence summary of the problem. `why` explains its impact, and `remedy` explains how to fix it. */
  title: z.string(),
  why: z.string(),
  /** The measurements and names that show the problem. */
  evidence: z.string(),
  remedy: z.string(),
  /** The name of the affected replica or other resource, or null if the check is about the whole cluster. */
  subject: z.string().nullable(),
});
export type HealthCheck = z.infer<typeof HealthCheckSchema>;
