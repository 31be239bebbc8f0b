/**
 * Push: a replica of a running cluster asks a fresh host to join it. The host runs the same saga as `quorated join`; these are the words
 * between an operator and the cluster (pull-in), and between the cluster and the host (host join).
 */

import { z } from 'zod';
import { MemberNameSchema } from '../cluster/member';
import { JoinCheckSchema, JoinProgressSchema } from '../join/saga';
import { currentErrorCode } from '../versions/legacy-names';

const UrlInput = z
  .string()
  .trim()
  .max(256)
  .regex(/^https?:\/\/[^\s/?#@]+\/?$/, 'must be https://host:port without a path');
const FingerprintInput = z.string().max(160);

/** Why something failed, as a problem document says it. */
export const FailureSchema = z.object({
  code: z.string().max(64).overwrite(currentErrorCode),
  message: z.string().max(2_000),
  hint: z.string().max(2_000),
});
export type Failure = z.infer<typeof FailureSchema>;

/** `POST /v1/host/join`, asked of the fresh host. */
export const HostJoinInputSchema = z.object({
  cpUrls: z.array(UrlInput).min(1).max(32).describe("URLs of the cluster's replica listeners (https://host:8443)."),
  token: z.string().min(1).max(256).describe('Join token issued by the cluster.').meta({ secret: true }),
  caFingerprint: FingerprintInput.describe('Fingerprint of the cluster CA.'),
  clusterToken: z
    .string()
    .min(1)
    .max(128)
    .optional()
    .describe("The cluster's etcd.cluster_token, if it differs from the default."),
  name: MemberNameSchema.optional().describe("Name of the new replica. Default: the host's etcd.name."),
  force: z
    .boolean()
    .default(false)
    .describe(
      'Join even if the host already belongs to a cluster with other members. Its existing data is moved to the set-aside directory.',
    ),
  checkOnly: z
    .boolean()
    .default(false)
    .describe('Run the preflight checks on the host and the cluster without changing anything.'),
});
export type HostJoinInput = z.output<typeof HostJoinInputSchema>;

export const HostJoinOutputSchema = z.object({
  /** True: the host restarts into the join. False: it was only checked. */
  accepted: z.boolean(),
  /** Name that the host has, or would have, in the cluster. */
  name: z.string(),
  checks: z.array(JoinCheckSchema).max(64),
});
export type HostJoinOutput = z.infer<typeof HostJoinOutputSchema>;

/** `GET /v1/host/join`: what became of the last join that was asked of this host over the API. */
export const HostJoinStateSchema = z.object({
  /** `none`: never asked · `pending`: under way · `joined`: it is a member now · `failed`: it runs on the data it had. */
  phase: z.enum(['none', 'pending', 'joined', 'failed']),
  /** Public id of the token it was asked with. */
  tokenId: z.string().nullable(),
  name: z.string().nullable(),
  /** What the run of the join reported, one line per step, oldest first. */
  lines: z.array(z.string().max(2_000)).max(200),
  error: FailureSchema.nullable(),
  /** ISO 8601, UTC. */
  askedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
});
export type HostJoinState = z.infer<typeof HostJoinStateSchema>;

/** `POST /v1/cluster/replicas`, asked of the cluster. */
export const PullInInputSchema = z.object({
  url: UrlInput.describe(
    'Public URL of the new host (https://host:8080). Plain HTTP is allowed only for loopback addresses.',
  ),
  credential: z
    .string()
    .trim()
    .min(1)
    .max(512)
    .regex(/^[\x21-\x7e]+$/, 'must contain only printable ASCII characters and no spaces')
    .describe(
      "An administrator's bearer token for the new host. It is sent only to that host, after the host's CA fingerprint is verified, and is never stored.",
    )
    .meta({ secret: true }),
  hostCaFingerprint: FingerprintInput.optional().describe(
    'CA fingerprint of the new host, as printed by "quorated ca fingerprint" on that host. Required for HTTPS.',
  ),
  name: MemberNameSchema.optional().describe(
    "Name of the new replica. Default: the host's etcd.name, or the next free name if that name is taken.",
  ),
  force: z
    .boolean()
    .default(false)
    .describe(
      'Join even if the host already belongs to a cluster with other members. Its existing data is moved to the set-aside directory.',
    ),
  standby: z
    .boolean()
    .optional()
    .describe('Add the host as a standby, which replicates all data but does not vote. Requires etcd 3.6 or later.'),
  checkOnly: z
    .boolean()
    .default(false)
    .describe('Run the preflight checks on the host and the cluster without changing anything.'),
});
export type PullInInput = z.output<typeof PullInInputSchema>;

export const PullInStateInputSchema = z.object({
  tokenId: z
    .string()
    .regex(/^[a-z2-7]{1,32}$/)
    .describe('The `tokenId` returned by `POST /v1/cluster/replicas`.'),
});

/** `GET /v1/cluster/replicas/{tokenId}`, and the answer to the request itself. */
export const PullInStateSchema = z.object({
  /** Id of the single-use join token that was minted for this host. */
  tokenId: z.string(),
  /**
   * `checked`: only looked at · `accepted`: the host restarts into the join · `joining`: the cluster hears from it, see `join` ·
   * `promoted`: a voter · `failed`: see `error`; the host runs on as it was and the token is revoked.
   */
  phase: z.enum(['checked', 'accepted', 'joining', 'promoted', 'failed']),
  /** Name of the host in this cluster; null while only another replica knows it. */
  name: z.string().nullable(),
  /** Null on a replica that did not push it. */
  url: z.string().nullable(),
  /** Of both sides, from before the host changed anything; on a replica that did not push it those of the cluster's side alone. */
  checks: z.array(JoinCheckSchema),
  /** While it joins. */
  join: JoinProgressSchema.nullable(),
  /** With phase `checked`: what the failed checks stand for. */
  error: FailureSchema.nullable(),
  startedAt: z.string(),
});
export type PullInState = z.infer<typeof PullInStateSchema>;
