/**
 * Replicas of one cluster that are of different generations meet: what they say to each other, and who goes on.
 *
 * A recovery and a restore begin a later generation. Voters that had no quorum at that moment were left behind and must not become one for each other. A
 * quorum that lived through it was not: somebody restored a second cluster beside it, and it goes on until a person chooses.
 */
import { z } from 'zod';

/** One generation among others of the same number: two people may restore the same cluster. */
export const GenerationMarkSchema = z.object({
  generation: z.number().int().positive(),
  /** When it began, by the clock of whoever began it: the same at all its replicas. Null: an older version did, or nobody knows. */
  sinceMs: z.number().int().nullable(),
});
export type GenerationMark = z.output<typeof GenerationMarkSchema>;
export const isSameGeneration = (one: GenerationMark, other: GenerationMark): boolean =>
  one.generation === other.generation && one.sinceMs === other.sinceMs;

/** `GET /v1/replica/generation` of the replica listener: for replicas of the same cluster CA, whatever their own generation. */
export const GenerationAnswerSchema = z.object({
  clusterId: z.string(),
  generation: z.number().int().positive(),
  /** Whether its etcd answers; absent: an older version does not tell. */
  isEtcdRunning: z.boolean().optional(),
  /** See `GenerationMark`. */
  sinceMs: z.number().int().nullable().default(null),
  /** How long ago that was, by its own clock; null: it does not know. */
  ageMs: z.number().int().nonnegative().nullable().default(null),
  /** It sees a leader and a majority of the voters. */
  hasQuorum: z.boolean().optional(),
  /** The certificates that it knows to have ended before their time: a list signed by the cluster's CA, base64. */
  ended: z.string().max(1_000_000).optional(),
  /** The certificate that asks is one of them: its member was removed. */
  hasLeft: z.boolean().optional(),
  /** Later generations that its quorum lived through the beginning of. */
  outlived: z.array(GenerationMarkSchema).max(64).default([]),
});
export type GenerationAnswer = z.output<typeof GenerationAnswerSchema>;

/** Whoever asks says whether it goes on beside a later generation, so that both sides know of each other. */
export const GenerationQuerySchema = z.object({ goesOn: z.stringbool().default(false) });

type Meeting = {
  readonly generation: number;
  readonly nowMs: number;
  readonly answers: readonly GenerationAnswer[];
  /** Whether this replica saw a quorum at that moment, by its own clock. */
  readonly livedAt: (atMs: number) => boolean;
  /** Later generations that this was found out about before. */
  readonly outlived: readonly GenerationMark[];
};

/** Whether the quorum of this replica lived through the beginning of that later generation. Where nobody knows when that was, a quorum that lives now counts. */
export const hasOutlived = (
  later: GenerationAnswer,
  { generation, nowMs, answers, livedAt, outlived }: Meeting,
): boolean =>
  outlived.some((one) => isSameGeneration(one, later)) ||
  livedAt(nowMs - (later.ageMs ?? 0)) ||
  answers.some(
    (one) =>
      one.generation === generation &&
      one.hasQuorum === true &&
      one.outlived.some((known) => isSameGeneration(known, later)),
  );
