/**
 * The messages and the rule for when replicas of one cluster find that they belong to different generations.
 *
 * A quorum recovery or a restore starts a new generation. Voters that had no quorum at that moment were left behind,
 * and must not form a quorum with each other. If the old generation did have a quorum, a second cluster was restored
 * next to it, and the old cluster keeps running until an administrator chooses between them.
 */
import * as z from 'zod';
import { tryParseJson } from '../../text/json';

/** Identifies a generation. The number alone is not unique, because the same cluster can be restored twice. */
export const GenerationMarkSchema = z.object({
  generation: z.number().int().positive(),
  /**
   * When the generation started, by the clock of the host that started it. All its replicas have the same value. Null
   * if the time is unknown.
   */
  sinceMs: z.number().int().nullable(),
});
export type GenerationMark = z.output<typeof GenerationMarkSchema>;
/** Returns true if two generations have the same number and start time. */
export const isSameGeneration = (a: GenerationMark, b: GenerationMark): boolean =>
  a.generation === b.generation && a.sinceMs === b.sinceMs;

/** Says that a replica has verified a certificate of a newer generation. */
const GenerationReportSchema = z.object({
  /** The name of the node, or the URL of the replica, that presented the certificate. */
  holder: z.string().max(256),
  generation: z.number().int().positive(),
  /** See `GenerationMark`. */
  sinceMs: z.number().int(),
  /** When the node's certificate was issued, or when the replica's generation started. */
  issuedAtMs: z.number().int(),
  /** True if any replica of the older generation had quorum at that time. Only replicas set this field. */
  isOutlived: z.boolean().optional(),
  /** The start of the reporter's own generation. It is set if the newer generation does not have a higher number. */
  replacedSinceMs: z.number().int().optional(),
});
export type GenerationReport = z.output<typeof GenerationReportSchema>;

/**
 * The generations that were rolled back or dismissed together: those that started from `fromMs` to `toMs`,
 * inclusive, and whose number is at most `generation`.
 */
const AbandonedGenerationsSchema = z.object({
  generation: z.number().int().positive(),
  fromMs: z.number().int(),
  toMs: z.number().int(),
});
export type AbandonedGenerations = z.output<typeof AbandonedGenerationsSchema>;

/** These limits keep the evidence within the size limit of a request's URL. */
export const MAX_REPORTS = 8;
export const MAX_ABANDONED = 32;

/** What the replicas of one generation know about newer generations. They pass it on in both directions. */
export const GenerationEvidenceSchema = z.object({
  /** One report for each generation that is not abandoned. */
  reports: z.array(GenerationReportSchema).max(MAX_REPORTS),
  abandoned: z.array(AbandonedGenerationsSchema).max(MAX_ABANDONED),
});
export type GenerationEvidence = z.output<typeof GenerationEvidenceSchema>;

/** Returns true if the reports and announcements of a generation must be ignored. */
export const isAbandoned = (
  { generation, sinceMs }: GenerationMark,
  abandoned: readonly AbandonedGenerations[],
): boolean =>
  sinceMs !== null &&
  abandoned.some((range) => generation <= range.generation && range.fromMs <= sinceMs && sinceMs <= range.toMs);

/** Returns the entry that abandons only the given generation. */
export const toAbandoned = ({
  generation,
  sinceMs,
}: Pick<GenerationReport, 'generation' | 'sinceMs'>): AbandonedGenerations => ({
  generation,
  fromMs: sinceMs,
  toMs: sinceMs,
});

/** What a replica with quorum sends to former members, which may be unable to request it. `url` is its own URL. */
const AnnouncementSchema = z.object({
  url: z.string().max(256),
  sinceMs: z.number().int().nullable(),
  ageMs: z.number().int().nonnegative().nullable(),
});
export type Announcement = z.output<typeof AnnouncementSchema>;

export const MAX_FORMER_URLS = 64;

/**
 * The response of `GET /v1/replica/generation`. Any replica with a certificate from the cluster CA may call it,
 * regardless of its generation.
 */
export const GenerationResponseSchema = z.object({
  clusterId: z.string(),
  generation: z.number().int().positive(),
  /** Whether the responder's etcd responds. */
  isEtcdRunning: z.boolean(),
  /** See `GenerationMark`. */
  sinceMs: z.number().int().nullable(),
  /** The age of the generation by the responder's clock, or null if unknown. */
  ageMs: z.number().int().nonnegative().nullable(),
  /** Whether the responder sees a leader and a majority of the voters. */
  hasQuorum: z.boolean(),
  /**
   * False while the cluster restore that started this generation can still be rolled back, and while the cluster may be
   * a suspended copy, such as a restore with `--drill`.
   */
  isFinal: z.boolean().optional(),
  /** The name of the responder's lineage, which changes when a backup is restored on a host. */
  lineage: z.string().max(256).optional(),
  /** The revoked certificates that the responder knows, as a base64 list signed by the cluster CA. */
  revocationList: z.string().max(1_000_000).optional(),
  /** True if the caller's certificate is revoked, which means that its member was removed. */
  hasLeft: z.boolean().optional(),
  evidence: GenerationEvidenceSchema.optional(),
  /** The replica URLs of the members of earlier generations. */
  formerUrls: z.array(z.string().max(256)).max(MAX_FORMER_URLS).optional(),
  /** The newer generations that started while the responder's cluster had quorum. */
  outlived: z.array(GenerationMarkSchema).max(64),
});
export type GenerationResponse = z.output<typeof GenerationResponseSchema>;

/**
 * With `isCompeting`, the caller reports that it keeps running next to a newer generation, so both sides know of the
 * conflict. `evidence` and `announcement` are JSON.
 */
export const GenerationQuerySchema = z.object({
  isCompeting: z.stringbool().default(false),
  evidence: z.string().transform(tryParseJson).pipe(GenerationEvidenceSchema).optional(),
  announcement: z.string().transform(tryParseJson).pipe(AnnouncementSchema).optional(),
});

/** Another replica that checks this replica's generation, and what it reports in its request. */
export type GenerationCaller = {
  readonly name: string;
  readonly generation: number;
  /** Whether the caller has quorum and has outlived a newer generation. */
  readonly isCompeting: boolean;
  readonly evidence?: GenerationEvidence | undefined;
  readonly announcement?: Announcement | undefined;
};

/** Says what root can do after a node or a replica has presented a certificate of a newer generation. */
export const describeNewerGenerationRemedy = (): string =>
  'To keep the newer cluster, run "quorated join --invite qri_… --force" on each control plane host of this cluster. If the newer cluster is permanently gone, stop quorated on one host, run "quorated recover dismiss" as root, start quorated, and repeat the revocations.';

/**
 * Warns of disarmed hosts that restored or recovered data does not know. Every confirmation of an operation that can lose
 * such data shows this text first. `target` is what the hosts must reach, such as the name of a replica.
 */
export const describeDisarmedHostRisk = (target: string): string =>
  `If HA may be suspended, first power off every host that cannot reach ${target}. Such a host keeps running its HA VMs, and Quorate cannot always detect that. The VMs could then run twice and corrupt their disks.`;

/** Warns of the old replicas that a recovery on the replica `name` cannot fence, and says what to do with them. */
export const describeOldQuorumRisk = (name: string): string =>
  `If a majority of the old voters starts and cannot reach ${name}, it forms a separate cluster that accepts credentials that you revoke after the recovery. Keep the old hosts stopped until they can reach ${name}, or wipe their data.`;

type GenerationView = {
  readonly generation: number;
  readonly nowMs: number;
  readonly responses: readonly GenerationResponse[];
  /** Returns whether this replica had quorum at the given time, by its own clock. */
  readonly hadQuorumAt: (atMs: number) => boolean;
  /** The newer generations that this replica is already known to have outlived. */
  readonly outlived: readonly GenerationMark[];
};

/**
 * Returns true if this replica's cluster had quorum when the `later` generation started, according to this replica or a
 * peer of its generation. If the start time is unknown, having quorum now counts.
 */
export const hasOutlived = (
  later: Pick<GenerationResponse, 'generation' | 'sinceMs' | 'ageMs'>,
  { generation, nowMs, responses, hadQuorumAt: livedAt, outlived }: GenerationView,
): boolean =>
  outlived.some((entry) => isSameGeneration(entry, later)) ||
  livedAt(nowMs - (later.ageMs ?? 0)) ||
  responses.some(
    (entry) =>
      entry.generation === generation &&
      entry.hasQuorum &&
      entry.outlived.some((known) => isSameGeneration(known, later)),
  );
