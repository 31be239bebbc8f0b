/**
 * When this replica saw a quorum: `<data_dir>/quorum-life.json`. It tells a replica that was left behind by a recovery from one whose cluster lives on, also
 * after a restart. Times are wall-clock milliseconds of this host, and only compared with others of this host.
 */
import { join } from 'node:path';
import { type GenerationMark, GenerationMarkSchema, isSameGeneration } from '@quorate/core/recovery/generation';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import { z } from 'zod';

const SpanSchema = z.object({ fromMs: z.number().int(), toMs: z.number().int() });
const LifeSchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  generation: z.number().int().positive(),
  spans: z.array(SpanSchema),
  outlived: z.array(GenerationMarkSchema),
});
type Life = z.output<typeof LifeSchema>;

export type QuorumLife = {
  /** Told each time that somebody looked. */
  readonly note: (hasQuorum: boolean) => void;
  readonly lives: () => boolean;
  readonly livedAt: (atMs: number) => boolean;
  /** Later generations that the quorum lived through the beginning of. */
  readonly outlived: () => readonly GenerationMark[];
  readonly addOutlived: (later: GenerationMark) => Promise<void>;
  /** Writes what changed; never throws, for it is tried again. */
  readonly save: () => Promise<void>;
};

/** An election or a restart of all replicas at once is no end; a recovery takes longer to be allowed. */
const GAP_MS = 10_000;
const KEPT_SPANS = 100;
const KEPT_OUTLIVED = 64;

const fileOf = (dataDir: string): string => join(dataDir, 'quorum-life.json');

/** A file that cannot be read, or is of another cluster, is begun anew. */
export const openQuorumLife = async (
  { dataDir, clock }: { readonly dataDir: string; readonly clock: Pick<Clock, 'now'> },
  of: Pick<Life, 'clusterId' | 'generation'>,
): Promise<QuorumLife> => {
  const found = await readLife(dataDir);
  const known = found?.clusterId === of.clusterId ? found : null;
  let spans: readonly z.output<typeof SpanSchema>[] = known?.spans ?? [];
  let outlived = known?.generation === of.generation ? known.outlived : [];
  let lives = false;
  let isSaved = true;
  const save = async (): Promise<void> => {
    if (isSaved) return;
    isSaved = true;
    const life: Life = { v: 1, ...of, spans: [...spans], outlived: [...outlived] };
    await writeFileAtomic(fileOf(dataDir), `${JSON.stringify(life)}\n`).catch(() => {
      isSaved = false;
    });
  };
  return {
    note: (hasQuorum) => {
      lives = hasQuorum;
      if (!hasQuorum) return;
      const nowMs = clock.now();
      const last = spans.at(-1);
      const isOn = last !== undefined && nowMs >= last.toMs && nowMs - last.toMs <= GAP_MS;
      spans = isOn
        ? [...spans.slice(0, -1), { ...last, toMs: nowMs }]
        : [...spans, { fromMs: nowMs, toMs: nowMs }].slice(-KEPT_SPANS);
      isSaved = false;
    },
    lives: () => lives,
    livedAt: (atMs) =>
      (lives && atMs >= clock.now()) || spans.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs),
    outlived: () => outlived,
    addOutlived: async ({ generation, sinceMs }) => {
      if (outlived.some((one) => isSameGeneration(one, { generation, sinceMs }))) return;
      outlived = [...outlived, { generation, sinceMs }].slice(-KEPT_OUTLIVED);
      isSaved = false;
      await save();
    },
    save,
  };
};

/** The latest generation that this replica outlived: a recovery of it must not take the number of one that runs elsewhere. 0: there is none. */
export const latestOutlived = async (dataDir: string): Promise<number> =>
  Math.max(0, ...((await readLife(dataDir))?.outlived ?? []).map(({ generation }) => generation));

const readLife = async (dataDir: string): Promise<Life | null> => {
  try {
    const text = await readFileIfExists(fileOf(dataDir));
    return text === null ? null : LifeSchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};
