/**
 * What joiner and cluster say to each other over the replica listener (:8443, TLS 1.3, cluster CA).
 *
 *   POST /v1/cluster/join/prepare        token           → checks; reserves, spends nothing
 *   POST /v1/cluster/join                token           → spends the token, adds the learner, signs (repeatable)
 *   POST /v1/cluster/join/:id/progress   replica cert    → reports, learns its role
 *   POST /v1/cluster/join/:id/undo       replica cert or token
 *   GET  /v1/replica/status              replica cert    → ReplicaStatus
 *   GET  /v1/replica/certificates        replica cert    → OwnCertificates (core/api/certificates.ts)
 *   POST /v1/replica/ca-key              replica cert of a voter
 *   POST /v1/replica/hand-over           replica cert of a voter; asked of the leader's replica
 */
import { z } from 'zod';
import { DefragmentedSchema, ReclaimStateSchema } from '../api/database';
import { EtcdDataSchema } from '../cluster/etcd-change';
import { PeerLinkSchema } from '../cluster/links';
import { MemberIdSchema, MemberNameSchema } from '../cluster/member';
import { ProgramsNowSchema } from '../cluster/programs';
import { DiskSchema } from '../health/disk';
import { KnownMemberSchema } from './known-member';
import { JoinCheckSchema, JoinIdSchema, JoinPhaseSchema } from './saga';

const UrlSchema = z
  .string()
  .max(256)
  .regex(/^https?:\/\/[^\s]+$/);
const TokenSchema = z.string().min(1).max(256);
const PemSchema = z.string().min(1).max(16_384);

export const TimersSchema = z.object({
  heartbeatMs: z.number().int().positive(),
  electionMs: z.number().int().positive(),
});
export type Timers = z.infer<typeof TimersSchema>;

export const VersionsSchema = z.object({ quorate: z.string().max(64), etcd: z.string().max(64) });
export type Versions = z.infer<typeof VersionsSchema>;

/** Who the joiner is: the same in every step. */
export const JoinerSchema = z.object({
  joinId: JoinIdSchema,
  name: MemberNameSchema,
  peerUrl: UrlSchema,
  replicaUrl: UrlSchema,
  publicUrl: UrlSchema.nullable(),
  /** SHA-256 (hex) of the DER SubjectPublicKeyInfo of the joiner's key: the reservation belongs to this key. */
  publicKeySha256: z.string().regex(/^[0-9a-f]{64}$/),
  clusterToken: z.string().max(128),
  versions: VersionsSchema,
  timers: TimersSchema,
});
export type Joiner = z.infer<typeof JoinerSchema>;

/**
 * Dial-back: the joiner listens on its peer and replica address and answers any connection with the nonce, so that the
 * cluster proves it reached this very host. A null nonce means that the joiner's own daemon holds the port already: the
 * cluster then only checks that the port answers.
 */
export const DialBackSchema = z.object({
  peerNonce: z.string().max(64).nullable(),
  replicaNonce: z.string().max(64).nullable(),
});

export const PrepareRequestSchema = z.object({
  v: z.literal(1),
  token: TokenSchema,
  joiner: JoinerSchema,
  dialBack: DialBackSchema,
  /** The joiner's wall clock when it sent this, ISO 8601. */
  sentAt: z.string().max(40),
});
export type PrepareRequest = z.infer<typeof PrepareRequestSchema>;

export const PrepareResponseSchema = z.object({
  checks: z.array(JoinCheckSchema),
  clusterId: z.string(),
  servedBy: z.string(),
  /** The answering replica's wall clock, ISO 8601. */
  serverTime: z.string(),
  timers: TimersSchema,
  versions: VersionsSchema,
  /** Bytes of the database that the joiner will copy. */
  dbSizeBytes: z.number().int().nonnegative(),
  /** Replica listeners of the cluster; the joiner tries them all from now on. */
  replicaUrls: z.array(z.string()),
  /** Peer URLs that the joiner must reach. */
  peerUrls: z.array(z.string()),
});
export type PrepareResponse = z.infer<typeof PrepareResponseSchema>;

export const CommitRequestSchema = z.object({
  v: z.literal(1),
  token: TokenSchema,
  joiner: JoinerSchema,
  /** PKCS#10 request for the joiner's one key; the cluster issues the three leaves for it. */
  csrPem: PemSchema,
});
export type CommitRequest = z.infer<typeof CommitRequestSchema>;

export const CertificatesSchema = z.object({ peerPem: PemSchema, replicaPem: PemSchema, serverPem: PemSchema });

export const CommitResponseSchema = z.object({
  clusterId: z.string(),
  generation: z.number().int().positive(),
  /** When that began, milliseconds since 1970; null: not known. */
  generationSinceMs: z.number().int().nullable().default(null),
  memberId: z.string(),
  caCertPem: PemSchema,
  certificates: CertificatesSchema,
  /** For etcd's --initial-cluster, the joiner included. */
  initialCluster: z.string(),
  replicaUrls: z.array(z.string()),
  /** As the asked replica knows them: the new one knows its neighbours before it has heard of them. None from an older replica. */
  members: z.array(KnownMemberSchema).default([]),
});
export type CommitResponse = z.infer<typeof CommitResponseSchema>;

export const ProgressRequestSchema = z.object({
  phase: z.enum(['started', 'catching-up']),
  /** Raft applied index, decimal; null while the joiner's etcd does not answer yet. */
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
  /** Why it was undone; null otherwise. */
  undoneReason: z.string().nullable(),
  /** It gets no vote. */
  standby: z.boolean().optional(),
});
export type ProgressResponse = z.infer<typeof ProgressResponseSchema>;

export const UndoRequestSchema = z.object({ token: TokenSchema.nullable(), reason: z.string().max(500) });
export type UndoRequest = z.infer<typeof UndoRequestSchema>;
export const UndoResponseSchema = z.object({ phase: JoinPhaseSchema });

/** What a replica tells its peers about itself. */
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
  /** Its Raft connections, as its etcd counts them. */
  links: z.array(PeerLinkSchema).max(64).default([]),
  /** The newest reclaiming of space that it did itself; null when there is none to tell of. */
  reclaim: ReclaimStateSchema.nullable().default(null),
  /** That its data and its backups lie on. */
  disks: z.array(DiskSchema).max(8).default([]),
  /** What its database says of versions and members; null when it cannot be read. */
  etcdData: EtcdDataSchema.nullable().default(null),
  /** Null from a replica that cannot be led through an upgrade. */
  programs: ProgramsNowSchema.nullable().default(null),
  /** The wall clock of its host, ISO 8601. */
  time: z.string(),
  /** The time it goes by, once it has compared clocks with a majority; null before. */
  clusterTime: z.string().nullable().default(null),
});
export type ReplicaStatus = z.infer<typeof ReplicaStatusSchema>;

/** Asks the leader to hand leadership over. `to` is null for the best successor; `reason` is told in the event. */
export const HandOverRequestSchema = z.object({ to: MemberIdSchema.nullable(), reason: z.string().max(200) });
export type HandOverRequest = z.infer<typeof HandOverRequestSchema>;
/** Who leads now. */
export const HandOverResponseSchema = z.object({ leaderId: MemberIdSchema, name: z.string() });
export type HandOverResponse = z.infer<typeof HandOverResponseSchema>;

/** Asks a replica to defragment its member. The same `run` goes on waiting for what it began; `done` is null while it goes on. */
export const DefragmentRequestSchema = z.object({ run: z.string().regex(/^[0-9a-f]{16}$/) });
export type DefragmentRequest = z.infer<typeof DefragmentRequestSchema>;
export const DefragmentResponseSchema = z.object({ done: DefragmentedSchema.nullable() });
export type DefragmentResponse = z.infer<typeof DefragmentResponseSchema>;

/** Asks a replica for the hash of its member's records at a revision. */
export const HashRequestSchema = z.object({ revision: z.string().regex(/^\d{1,19}$/) });
export type HashRequest = z.infer<typeof HashRequestSchema>;
export const HashResponseSchema = z.object({
  hash: z.number().int().nonnegative(),
  compactRevision: z.string().regex(/^-?\d{1,19}$/),
});
export type HashResponse = z.infer<typeof HashResponseSchema>;

/** Asks a fenced replica to set its data aside and join again; without a ticket only whether it would. */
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

/** Asked for by what everybody may know of a key: the fingerprint of the CA, or the id of the cluster key. */
export const RotationKeyRequestSchema = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('ca'), fingerprint: z.string().regex(/^sha256:[0-9a-f]{64}$/) }),
  z.object({ kind: z.literal('cluster-key'), keyId: z.string().regex(/^[0-9a-f]{16}$/) }),
]);
export type RotationKeyRequest = z.infer<typeof RotationKeyRequestSchema>;
/** The private key of the CA in PEM, or the line of the cluster key. */
export const RotationKeyResponseSchema = z.object({ key: z.string().min(1).max(16_384).nullable() });
export type RotationKeyResponse = z.infer<typeof RotationKeyResponseSchema>;

/** `clusterKey` is the text of cluster.key; null when the replica that answers does not hold it (yet), or is of a version without one. */
export const CaKeyResponseSchema = z.object({
  keyPem: PemSchema,
  clusterKey: z.string().min(1).max(16_384).nullable().default(null),
});
export type CaKeyResponse = z.infer<typeof CaKeyResponseSchema>;

/** Where a standby asks for a connection to the leader's etcd, and what it is upgraded to (RFC 9110, 7.8). */
export const TUNNEL_PATH = '/v1/replica/etcd';
export const TUNNEL_PROTOCOL = 'quorate-etcd';

/** One replica asks another which connections to the asker's etcd peer port come from the other's etcd. */
export const PEER_CONNECTIONS_PATH = '/v1/replica/peer-connections';
export const PeerConnectionsSchema = z.object({
  sourcePorts: z.array(z.number().int().min(0).max(65_535)).max(10_000),
});
export type PeerConnections = z.infer<typeof PeerConnectionsSchema>;
