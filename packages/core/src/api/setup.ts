/**
 * API schemas for the alternatives to creating a cluster on a new replica: joining a cluster and recovering a site. The
 * setup secret authorizes these requests.
 */
import * as z from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { S3ConfigSchema } from '../config/off-site-schema';
import { checkBucket } from '../config/rules-off-site';
import { INVITATION_MAX_LENGTH } from '../join/invitation';
import { FailureSchema } from './adopt';
import { addIssues } from './backup-policy';
import { SetupInputSchema } from './session';

/** The longest recovery kit that fits into a request. A typical kit is about 10 KiB. */
export const SETUP_KIT_LIMIT_BYTES = 48 * 1024;

/** `POST /v1/setup/status`. */
export const SetupSecretInputSchema = z.object({ secret: SetupInputSchema.shape.secret.meta({ secret: true }) });

/** `POST /v1/setup/join`. */
export const SetupJoinInputSchema = SetupSecretInputSchema.extend({
  invitation: z
    .string()
    .min(1)
    .max(2 * INVITATION_MAX_LENGTH)
    .describe('Invitation for a replica or a node, which starts with qri_.')
    .meta({ secret: true }),
  name: MemberNameSchema.optional().describe(
    'Name of this host in the cluster. Default: the name of the host that the invitation replaces, or else `etcd.name` if it is set, or else the hostname.',
  ),
});
export type SetupJoinInput = z.output<typeof SetupJoinInputSchema>;

export const SetupJoinOutputSchema = z.object({
  name: z.string(),
  role: z.enum(['replica', 'node']),
  /** The dashboard of the replica that created the invitation, if that replica uses the same port as this host. */
  clusterUrl: z.string(),
});
export type SetupJoinOutput = z.infer<typeof SetupJoinOutputSchema>;

const BucketSchema = S3ConfigSchema.pick({
  endpoint: true,
  bucket: true,
  region: true,
  prefix: true,
  access_key_id: true,
  path_style: true,
})
  .extend({ secret_access_key: z.string().min(1).max(1_024).describe('S3 secret access key.').meta({ secret: true }) })
  .superRefine((s3, context) => addIssues(checkBucket(s3), context, 'workers.backup.s3'));

/** `POST /v1/setup/recover`. */
export const SetupRecoverInputSchema = SetupSecretInputSchema.extend({
  s3: BucketSchema.describe('Object store (S3) that contains the backups. It is saved in the backup policy.'),
  kit: z.string().min(1).max(SETUP_KIT_LIMIT_BYTES).describe('Content of the recovery kit.').meta({ secret: true }),
  passphrase: z.string().min(1).max(1_024).describe('Passphrase of the recovery kit.').meta({ secret: true }),
  backup: z.string().min(1).max(256).optional().describe('Name of the cluster backup to restore. Default: the latest.'),
  confirm: z.literal('old-hosts-are-off').describe('Confirms that all hosts of the lost cluster are permanently off.'),
});
export type SetupRecoverInput = z.output<typeof SetupRecoverInputSchema>;

/**
 * The state of the latest join or recovery. After either has succeeded, the request fails with SETUP_DONE, or with
 * SETUP_SECRET_INVALID if the new cluster has no administrator.
 */
export const SetupStatusSchema = z.object({
  /** `restarting`: the host restarts as part of the cluster. `failed`: the host is unchanged. */
  phase: z.enum(['idle', 'running', 'restarting', 'failed']),
  /** The progress messages, oldest first. */
  lines: z.array(z.string()),
  error: FailureSchema.extend({ message: z.string() }).nullable(),
});
export type SetupStatus = z.infer<typeof SetupStatusSchema>;
