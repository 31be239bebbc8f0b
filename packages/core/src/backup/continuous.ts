/** The continuous copy: every change of the cluster, in segments, in the object store. How it stands, how its segments are named, and which of them are needed. Pure. */
import { z } from 'zod';

const RevisionSchema = z.string().regex(/^\d{1,19}$/);

/** Written by the replica whose turn it is, every few seconds. */
export const ContinuousRowSchema = z.object({
  v: z.literal(1),
  replica: z.string(),
  /** Revisions of another place or generation say nothing of this one. */
  place: z.string(),
  generation: z.number(),
  /** Every revision behind the one and up to the other lies there. */
  after: RevisionSchema,
  upTo: RevisionSchema,
  /** The newest snapshot there that they lead on from; null: none yet. */
  base: z.string().nullable(),
  /** What was acknowledged before then can be had from there; null: nothing yet, since `sinceMs`. */
  completeAtMs: z.number().nullable(),
  sinceMs: z.number(),
  /** The most that would have been lost, since the record before. */
  lagMs: z.number(),
  atMs: z.number(),
  problem: z.string().nullable(),
});
export type ContinuousRow = z.output<typeof ContinuousRowSchema>;

export const ContinuousStatusSchema = ContinuousRowSchema.pick({
  replica: true,
  place: true,
  base: true,
  lagMs: true,
  problem: true,
}).extend({
  /** So far behind that it is a finding. */
  isBehind: z.boolean(),
});
export type ContinuousStatus = z.output<typeof ContinuousStatusSchema>;

export const TELL_EVERY_MS = 10_000;
const BEHIND_MS = 30_000;

/** Where nobody has told of it lately, or it does not work, it is as far behind as its last complete moment. */
export const continuousStatusOf = (row: ContinuousRow, nowMs: number): ContinuousStatus => {
  const { replica, place, base } = row;
  const isSilent = nowMs - row.atMs > 2 * TELL_EVERY_MS;
  const problem =
    row.problem ??
    (base === null
      ? 'the object store does not contain a base backup yet'
      : isSilent
        ? 'no replica is uploading changes'
        : null);
  const lagMs = Math.round(problem === null ? row.lagMs : Math.max(0, nowMs - (row.completeAtMs ?? row.sinceMs)));
  return { replica, place, base, lagMs, problem, isBehind: lagMs > BEHIND_MS };
};

/** Whole revisions from one up to and with another. */
export type Segment = { readonly generation: number; readonly first: bigint; readonly last: bigint };

/** Beside the folder of the snapshots, which is listed often and must stay small: "prod/4f0c…/g2-1f0a9c/" has "prod/4f0c….changes/g2-1f0a9c/". */
export const changesFolderOf = (folder: string, clusterFolder: string): string =>
  `${clusterFolder.slice(0, -1)}.changes/${folder.slice(clusterFolder.length)}`;

const padded = (revision: bigint): string => String(revision).padStart(19, '0');
export const segmentName = ({ generation, first, last }: Segment): string =>
  `${generation}-${padded(first)}-${padded(last)}.seg`;

/** Null: it is none, or lies in a folder below. */
export const parseSegmentName = (name: string): Segment | null => {
  const [, generation, first = '', last = ''] = /^(\d{1,9})-(\d{19})-(\d{19})\.seg$/.exec(name) ?? [];
  return generation === undefined ? null : { generation: Number(generation), first: BigInt(first), last: BigInt(last) };
};

/** Changes are kept behind so many of the newest snapshots of a generation: the newest may turn out damaged. */
const BASES_KEPT = 2;

/** Tells the segments that no snapshot needs any more. Of the present generation none goes while it has no snapshot there. */
export const createSuperfluousTest = (
  snapshots: readonly { readonly generation: number; readonly revision: bigint }[],
  present: number,
) => {
  const newestFirst = snapshots.toSorted((one, other) => Number(other.revision - one.revision));
  return ({ generation, last }: Segment): boolean => {
    const oldestKept = newestFirst
      .filter((one) => one.generation === generation)
      .slice(0, BASES_KEPT)
      .at(-1);
    return oldestKept === undefined ? generation < present : last <= oldestKept.revision;
  };
};
