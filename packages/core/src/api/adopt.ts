/**
 * API schemas for adopting a host: a replica asks a running host to join the cluster, and the host then runs the same
 * steps as `quorated join`.
 *
 * The `Adopt*` schemas are used between the operator and the cluster. The `HostJoin*` schemas are used between the
 * cluster and the host.
 */

import * as z from 'zod';
import { JoinCheckSchema, JoinProgressSchema } from '../cluster/join-saga';
import { MemberNameSchema } from '../cluster/member';
import { StepsSchema } from '../steps/step-schema';

const UrlInput = z
  .string()
  .trim()
  .max(256)
  .regex(/^https?:\/\/[^\s/?#@]+\/?$/, 'must be https://host:port without a path');
const FingerprintInput = z.string().max(160);

/** An error, with the same fields as an API problem document. */
export const FailureSchema = z.object({
  code: z.string().max(64),
  message: z.string().max(2_000),
  hint: z.string().max(2_000),
  steps: StepsSchema,
});
export type Failure = z.infer<typeof FailureSchema>;

/** `POST /v1/host/join`, sent by the cluster to the new host. */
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
      'Join even if the host belongs to a cluster that has other hosts or data. Its existing data is moved to the set-aside directory.',
    ),
  checkOnly: z
    .boolean()
    .default(false)
    .describe('Run the preflight checks on the host and the cluster without changing anything.'),
});
export type HostJoinInput = z.output<typeof HostJoinInputSchema>;

export const HostJoinOutputSchema = z.object({
  /** True if the host restarts to join the cluster. False if only the checks were run. */
  accepted: z.boolean(),
  /** The name that the host has, or would have, in the cluster. */
  name: z.string(),
  checks: z.array(JoinCheckSchema).max(64),
});
export type HostJoinOutput = z.infer<typeof HostJoinOutputSchema>;

/** `GET /v1/host/join`: the state of the last join that was requested from this host through the API. */
export const HostJoinStateSchema = z.object({
  /**
   * `none`: no join was requested. `pending`: the join is in progress. `joined`: the host is a member. `failed`: the
   * host runs with its previous data.
   */
  phase: z.enum(['none', 'pending', 'joined', 'failed']),
  /** The ID of the join token in the request. */
  tokenId: z.string().nullable(),
  name: z.string().nullable(),
  /** The progress messages of the join, one line per step, oldest first. */
  lines: z.array(z.string().max(2_000)).max(200),
  error: FailureSchema.nullable(),
  /** The time of the request, in ISO 8601 format (UTC). */
  requestedAt: z.string().nullable(),
  endedAt: z.string().nullable(),
});
export type HostJoinState = z.infer<typeof HostJoinStateSchema>;

/** `POST /v1/cluster/replicas`, sent by the operator to the cluster. */
export const AdoptInputSchema = z.object({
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
      'Join even if the host belongs to a cluster that has other hosts or data. Its existing data is moved to the set-aside directory.',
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
export type AdoptInput = z.output<typeof AdoptInputSchema>;

export const AdoptStateInputSchema = z.object({
  tokenId: z
    .string()
    .regex(/^[a-z2-7]{1,32}$/)
    .describe('The `tokenId` returned by `POST /v1/cluster/replicas`.'),
});

/** The progress of an adoption, returned by `POST /v1/cluster/replicas` and `GET /v1/cluster/replicas/{tokenId}`. */
export const AdoptStateSchema = z.object({
  /** The ID of the single-use join token that was created for this host. */
  tokenId: z.string(),
  /**
   * - `checked`: only the preflight checks were run
   * - `accepted`: the host is restarting to join
   * - `joining`: the host has contacted the cluster (see `join`)
   * - `promoted`: the host is a voter
   * - `failed`: the host keeps running as before, and the token is revoked (see `error`)
   */
  phase: z.enum(['checked', 'accepted', 'joining', 'promoted', 'failed']),
  /** The host's name in this cluster, or null while only another replica knows it. */
  name: z.string().nullable(),
  /** The host's URL. Null on replicas other than the one that started the adoption. */
  url: z.string().nullable(),
  /**
   * The preflight checks of the host and the cluster. Replicas that did not start the adoption return only the
   * cluster's checks.
   */
  checks: z.array(JoinCheckSchema),
  /** The progress of the join, while it is running. */
  join: JoinProgressSchema.nullable(),
  /** The error of a failed adoption or, in the phase `checked`, the error that the failed checks would cause. */
  error: FailureSchema.nullable(),
  startedAt: z.string(),
});
export type AdoptState = z.infer<typeof AdoptStateSchema>;
