/**
 * The messages that joining hosts and replicas exchange over the replica listener (port 8443, TLS 1.3, cluster CA).
 *
 * Authenticated with a join token:
 * - `POST /v1/cluster/join/prepare` runs the checks and reserves a place, without using the token.
 * - `POST /v1/cluster/join` uses the token, adds the learner and signs certificates. It is idempotent.
 *
 * Authenticated with a replica certificate:
 * - `POST /v1/cluster/join/:id/progress` reports the joiner's progress and returns its phase.
 * - `POST /v1/cluster/join/:id/undo` rolls back the join. It also accepts the join token.
 * - `GET /v1/replica/status` returns a `ReplicaStatus`.
 * - `GET /v1/replica/certificates` lists the replica's certificates (see `api/certificates.ts`).
 * - `POST /v1/replica/ca-key` returns the CA key. Only voters may call it.
 * - `POST /v1/replica/hand-over` asks the leader to transfer leadership. Only voters may call it.
 */
import * as z from 'zod';
import { DefragmentResultSchema, ReclaimStatusSchema } from '../cluster/defragmentation';
import { DiskSchema } from '../cluster/disk';
import { EtcdDataSchema } from '../cluster/etcd-change';
import { JoinCheckSchema, JoinIdSchema, JoinPhaseSchema } from '../cluster/join-saga';
import { LeaderGapSchema } from '../cluster/leader-gap';
import { PeerLinkSchema } from '../cluster/links';
import { MemberIdSchema, MemberNameSchema } from '../cluster/member';
import { TimersSchema } from '../cluster/timers';
import { KnownMemberSchema } from './known-member';

const UrlSchema = z
  .string()
  .max(256)
  .regex(/^https?:\/\/[^\s]+$/);
const TokenSchema = z.string().min(1).max(256);
const PemSchema = z.string().min(1).max(16_384);

export const VersionsSchema = z.object({ quorate: z.string().max(64), etcd: z.string().max(64) });
export type Versions = z.infer<typeof VersionsSchema>;

/** The joiner's identity, which is the same in every step. */
export const JoinerSchema = z.object({
  joinId: JoinIdSchema,
  name: MemberNameSchema,
  peerUrl: UrlSchema,
  replicaUrl: UrlSchema,
  publicUrl: UrlSchema.nullable(),
  /** The hex SHA-256 hash of the DER SubjectPublicKeyInfo of the joiner's key. The reservation is bound to this key. */
  publicKeySha256: z.string().regex(/^[0-9a-f]{64}$/),
  clusterToken: z.string().max(128),
  versions: VersionsSchema,
  timers: TimersSchema,
});
export type Joiner = z.infer<typeof JoinerSchema>;

/**
 * The nonces for the dial-back test. The joiner listens on its peer and replica addresses and sends the nonce to any
 * connection, so the cluster can verify that it reached this host. A nonce is null if the joiner's daemon already uses
 * the port. The cluster then checks only that the port responds.
 */
export const DialBackSchema = z.object({
  peerNonce: z.string().max(64).nullable(),
  replicaNonce: z.string().max(64).nullable(),
});

/** The body of `POST /v1/cluster/join/prepare`. */
// @stored message/join-prepare
export const PrepareRequestSchema = z.object({
  v: z.literal(1),
  token: TokenSchema,
  joiner: JoinerSchema,
  dialBack: DialBackSchema,
  /** The joiner's CPU architecture as Node.js names it. If it is absent, it is not checked. */
  arch: z.string().max(32).optional(),
  /** The joiner's wall clock when it sent the request, in ISO 8601. */
  sentAt: z.string().max(40),
});
export type PrepareRequest = z.infer<typeof PrepareRequestSchema>;

export const PrepareResponseSchema = z.object({
  checks: z.array(JoinCheckSchema),
  clusterId: z.string(),
  servedBy: z.string(),
  /** The responding replica's wall clock, in ISO 8601. */
  serverTime: z.string(),
  timers: TimersSchema,
  versions: VersionsSchema,
  /** The size of the database that the joiner will copy. */
  dbSizeBytes: z.number().int().nonnegative(),
  /** The cluster's replica listeners. The joiner tries all of them for later requests. */
  replicaUrls: z.array(z.string()),
  /** The peer URLs that the joiner must be able to reach. */
  peerUrls: z.array(z.string()),
});
export type PrepareResponse = z.infer<typeof PrepareResponseSchema>;

/** The body of `POST /v1/cluster/join`. */
// @stored message/join-commit
export const CommitRequestSchema = z.object({
  v: z.literal(1),
  token: TokenSchema,
  joiner: JoinerSchema,
  /** A PKCS#10 request for the joiner's key. The cluster issues all three leaf certificates for this key. */
  csrPem: PemSchema,
});
export type CommitRequest = z.infer<typeof CommitRequestSchema>;

export const CertificatesSchema = z.object({ peerPem: PemSchema, replicaPem: PemSchema, serverPem: PemSchema });

/** Everything that the joiner needs to start its etcd as a learner. */
export const CommitResponseSchema = z.object({
  clusterId: z.string(),
  generation: z.number().int().positive(),
  /** When the generation started, in Unix milliseconds, or null if unknown. */
  generationSinceMs: z.number().int().nullable().default(null),
  memberId: z.string(),
  caCertPem: PemSchema,
  certificates: CertificatesSchema,
  /** The value for etcd's --initial-cluster flag, including the joiner. */
  initialCluster: z.string(),
  replicaUrls: z.array(z.string()),
  /** The members that the responding replica knows, so that the new replica knows its peers from the start. */
  members: z.array(KnownMemberSchema).default([]),
});
export type CommitResponse = z.infer<typeof CommitResponseSchema>;

/** The body of `POST /v1/cluster/join/:id/progress`. */
export const ProgressRequestSchema = z.object({
  phase: z.enum(['started', 'catching-up']),
  /** The Raft applied index as a decimal string, or null while the joiner's etcd does not respond yet. */
  appliedIndex: z.string().regex(/^\d+$/).nullable(),
  dbSizeBytes: z.number().int().nonnegative().nullable(),
});
export type ProgressRequest = z.infer<typeof ProgressRequestSchema>;

export const ProgressResponseSchema = z.object({
  phase: JoinPhaseSchema,
  leaderIndex: z.string().nullable(),
  percent: z.number().nullable(),
  etaSeconds: z.number().nullable(),
  stallReason: z.string().nullable(),
  /** The reason for the rollback, or null if the join was not rolled back. */
  undoneReason: z.string().nullable(),
  /** True if the replica joins as a standby. */
  standby: z.boolean().optional(),
});
export type ProgressResponse = z.infer<typeof ProgressResponseSchema>;

/** The body of `POST /v1/cluster/join/:id/undo`. */
export const UndoRequestSchema = z.object({ token: TokenSchema.nullable(), reason: z.string().max(500) });
export const UndoResponseSchema = z.object({ phase: JoinPhaseSchema });

/** The status that a replica reports to the other replicas. */
export const ReplicaStatusSchema = z.object({
  memberId: z.string(),
  name: z.string(),
  clusterId: z.string(),
  generation: z.number().int().positive(),
  isLearner: z.boolean(),
  leaderId: z.string().nullable(),
  raftTerm: z.string(),
  raftIndex: z.string(),
  raftAppliedIndex: z.string(),
  dbSizeBytes: z.number().int().nonnegative(),
  dbInUseBytes: z.number().int().nonnegative(),
  versions: VersionsSchema,
  publicUrl: z.string().nullable(),
  replicaUrl: z.string(),
  hasCaKey: z.boolean(),
  /** The Raft connections of the replica's etcd. */
  links: z.array(PeerLinkSchema).max(64),
  /** The latest defragmentation that this replica ran, or null if there is none to report. */
  reclaim: ReclaimStatusSchema.nullable(),
  /** The disks that store the replica's data and backups. */
  disks: z.array(DiskSchema).max(8),
  /** The versions and stale member records in its database, or null if the database cannot be read. */
  etcdData: EtcdDataSchema.nullable(),
  /** `isServing` is true if the replica has finished starting and accepts credentials. */
  programs: z.object({ isServing: z.boolean() }),
  /** The latest time in which the replica had no leader, or null if there was none. A replica of 0.6.0 omits it. */
  leaderGap: LeaderGapSchema.nullable().optional(),
  /** The host's wall clock, in ISO 8601. */
  time: z.string(),
  /** The cluster time that the replica uses. Null until it has compared its clock with a majority. */
  clusterTime: z.string().nullable(),
});
export type ReplicaStatus = z.infer<typeof ReplicaStatusSchema>;

/**
 * Asks the leader to transfer leadership. If `to` is null, the best successor is chosen. `reason` appears in the event.
 */
export const HandOverRequestSchema = z.object({ to: MemberIdSchema.nullable(), reason: z.string().max(200) });
export type HandOverRequest = z.infer<typeof HandOverRequestSchema>;
/** The new leader. */
export const HandOverResponseSchema = z.object({ leaderId: MemberIdSchema, name: z.string() });
export type HandOverResponse = z.infer<typeof HandOverResponseSchema>;

/**
 * Asks a replica to defragment its member. Repeating the request with the same `run` ID waits for the same
 * defragmentation. In the response, `done` is null while the defragmentation is running.
 */
export const DefragmentRequestSchema = z.object({ run: z.string().regex(/^[0-9a-f]{16}$/) });
export type DefragmentRequest = z.infer<typeof DefragmentRequestSchema>;
export const DefragmentResponseSchema = z.object({ done: DefragmentResultSchema.nullable() });
export type DefragmentResponse = z.infer<typeof DefragmentResponseSchema>;

/** Asks a replica for the hash of its member's key-value store at a revision. */
export const HashRequestSchema = z.object({ revision: z.string().regex(/^\d{1,19}$/) });
export type HashRequest = z.infer<typeof HashRequestSchema>;
export const HashResponseSchema = z.object({
  hash: z.number().int().nonnegative(),
  compactRevision: z.string().regex(/^-?\d{1,19}$/),
});
export type HashResponse = z.infer<typeof HashResponseSchema>;

/**
 * Asks a fenced replica to set its data aside and rejoin. Without a ticket, the request only checks whether the replica
 * would do so.
 */
export const RebuildRequestSchema = z.object({
  ticket: z
    .object({
      token: TokenSchema,
      tokenId: z.string().max(64),
      cpUrls: z.array(z.string().max(256)).min(1).max(32),
      caFingerprint: z.string().max(160),
    })
    .nullable(),
});
export type RebuildRequest = z.infer<typeof RebuildRequestSchema>;
export const RebuildResponseSchema = z.object({ name: z.string() });
export type RebuildResponse = z.infer<typeof RebuildResponseSchema>;

/** Requests a secret key during a rotation, by its public identifier: the CA fingerprint or the cluster key ID. */
export const RotationKeyRequestSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('ca'), fingerprint: z.string().regex(/^sha256:[0-9a-f]{64}$/) }),
  z.object({ kind: z.literal('cluster-key'), keyId: z.string().regex(/^[0-9a-f]{16}$/) }),
]);
export type RotationKeyRequest = z.infer<typeof RotationKeyRequestSchema>;
/** The CA's private key in PEM format, or the cluster key as one line of cluster.key. */
export const RotationKeyResponseSchema = z.object({ key: z.string().min(1).max(16_384).nullable() });
export type RotationKeyResponse = z.infer<typeof RotationKeyResponseSchema>;

/**
 * `clusterKey` is the content of cluster.key. Null if the responding replica does not have it yet, or runs a version
 * without a cluster key.
 */
export const CaKeyResponseSchema = z.object({
  keyPem: PemSchema,
  clusterKey: z.string().min(1).max(16_384).nullable().default(null),
});
export type CaKeyResponse = z.infer<typeof CaKeyResponseSchema>;

/**
 * The path at which a standby requests a tunnel to the leader's etcd. The connection is upgraded to `TUNNEL_PROTOCOL`
 * (RFC 9110, section 7.8).
 */
export const TUNNEL_PATH = '/v1/replica/etcd';
export const TUNNEL_PROTOCOL = 'quorate-etcd';

/** One replica asks another which connections to the caller's etcd peer port come from the other replica's etcd. */
export const PEER_CONNECTIONS_PATH = '/v1/replica/peer-connections';
export const PeerConnectionsSchema = z.object({
  sourcePorts: z.array(z.number().int().min(0).max(65_535)).max(10_000),
});
export type PeerConnections = z.infer<typeof PeerConnectionsSchema>;
