/**
 * Whether a cluster acts outside of itself, and as which line of descent. One record in its data, absent in a cluster that was never restored or recovered:
 * such a one is the original. A cluster that begins with the data of another one begins a lineage of its own, and is held until somebody says that it takes
 * the place of that other one. Pure.
 */
import { z } from 'zod';

/** `restored`: its data came out of a snapshot. `cloned`: another cluster of the same identity runs, and has for longer. */
export const HOLD_REASONS = ['restored', 'cloned'] as const;

const LineageSchema = z.string().regex(/^[a-z0-9-]{0,40}$/);

export const OutwardRowSchema = z.object({
  v: z.literal(1),
  /** Of what it brings elsewhere: the folder of its copies. Empty: the first one of this cluster. */
  lineage: LineageSchema,
  /** Those that it descends from, the first one first: what they brought is read, and never touched. */
  former: z.array(LineageSchema),
  /** Null: it acts. */
  hold: z.object({ why: z.enum(HOLD_REASONS), what: z.string(), sinceMs: z.number() }).nullable(),
  /** Somebody else writes where its copies lie: there it does nothing more. */
  contested: z.object({ place: z.string(), what: z.string(), sinceMs: z.number() }).nullable(),
  /** Who said last that it takes the place of the one that its data are from. */
  said: z.object({ by: z.string(), atMs: z.number() }).nullable(),
});
export type OutwardRow = z.output<typeof OutwardRowSchema>;
export type Hold = NonNullable<OutwardRow['hold']>;

export const ORIGINAL: OutwardRow = { v: 1, lineage: '', former: [], hold: null, contested: null, said: null };

/** "g3-1f0a9c": two that come out of the same snapshot must not be one; `random` is hexadecimal. */
export const lineageOf = (generation: number, random: string): string => `g${generation}-${random}`;

/** What begins with these data is another line of descent. It keeps what somebody said about it, in the place of what was said before. */
export const begun = (
  before: OutwardRow,
  { lineage, hold, said }: Pick<OutwardRow, 'lineage' | 'hold' | 'said'>,
): OutwardRow => ({
  ...before,
  lineage,
  former: [...before.former, before.lineage],
  hold,
  contested: null,
  said,
});

/** After the word. Where somebody else writes in its place it begins another one. */
export const takenOver = (
  before: OutwardRow,
  { lineage, said }: { readonly lineage: string; readonly said: OutwardRow['said'] },
): OutwardRow =>
  before.contested !== null || before.hold?.why === 'cloned'
    ? begun(before, { lineage, hold: null, said })
    : { ...before, hold: null, said };

/** A recovery leaves others behind, who may live on somewhere: what follows it is another line, and acts at once. */
export const recovered = (
  before: OutwardRow,
  { generation, random }: { readonly generation: number; readonly random: string },
): OutwardRow | undefined =>
  before.lineage.startsWith(lineageOf(generation, ''))
    ? undefined
    : begun(before, { ...before, lineage: lineageOf(generation, random) });
