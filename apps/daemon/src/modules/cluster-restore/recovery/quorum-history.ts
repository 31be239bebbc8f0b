/**
 * Records the periods in which this replica saw a quorum, in `<data_dir>/quorum-history.json`. The generation check
 * uses this history, also after a restart, to distinguish a replica that missed a recovery from a replica whose cluster
 * kept running. Times are Unix milliseconds of this host, and are compared only with other times of this host.
 */
import { join } from 'node:path';
import {
  type GenerationMark,
  GenerationMarkSchema,
  isSameGeneration,
} from '@quorate/core/cluster-restore/recovery/generation';
import { readFileIfExists, writeFileAtomic } from '@quorate/kit/atomic-file';
import type { Clock } from '@quorate/kit/clock';
import * as z from 'zod';

const SpanSchema = z.object({ fromMs: z.number().int(), toMs: z.number().int() });
// @stored data/quorum-history.json
export const HistorySchema = z.object({
  v: z.literal(1),
  clusterId: z.string(),
  generation: z.number().int().positive(),
  spans: z.array(SpanSchema),
  outlived: z.array(GenerationMarkSchema),
});
type History = z.output<typeof HistorySchema>;

export type QuorumHistory = {
  /** Records one observation of the quorum state. */
  readonly note: (hasQuorum: boolean) => void;
  readonly hasQuorum: () => boolean;
  readonly hadQuorumAt: (atMs: number) => boolean;
  /** Returns the newer generations that started while this replica's cluster still had quorum. */
  readonly outlived: () => readonly GenerationMark[];
  readonly addOutlived: (later: GenerationMark) => Promise<void>;
  /** Writes the history if it has changed. Never throws, because the next call retries. */
  readonly save: () => Promise<void>;
};

/**
 * A gap up to this length does not end a period. It covers an election or a restart of all replicas, and is shorter
 * than the wait before a recovery is allowed.
 */
const MAX_GAP_MS = 10_000;
const MAX_SPANS = 100;
const MAX_OUTLIVED = 64;

const historyFilePath = (dataDir: string): string => join(dataDir, 'quorum-history.json');

/** Loads the quorum history. It starts empty if the file is unreadable or belongs to another cluster. */
export const openQuorumHistory = async (
  { dataDir, clock }: { readonly dataDir: string; readonly clock: Pick<Clock, 'now'> },
  identity: Pick<History, 'clusterId' | 'generation'>,
): Promise<QuorumHistory> => {
  const stored = await readHistory(dataDir);
  const previous = stored?.clusterId === identity.clusterId ? stored : null;
  let spans: readonly z.output<typeof SpanSchema>[] = previous?.spans ?? [];
  let outlived = previous?.generation === identity.generation ? previous.outlived : [];
  let hasQuorumNow = false;
  let isSaved = true;
  const save = async (): Promise<void> => {
    if (isSaved) return;
    isSaved = true;
    const history: History = { v: 1, ...identity, spans: [...spans], outlived: [...outlived] };
    await writeFileAtomic(historyFilePath(dataDir), `${JSON.stringify(history)}\n`).catch(() => {
      isSaved = false;
    });
  };
  return {
    note: (hasQuorum) => {
      hasQuorumNow = hasQuorum;
      if (!hasQuorum) return;
      const nowMs = clock.now();
      const last = spans.at(-1);
      const continuesLastSpan = last !== undefined && nowMs >= last.toMs && nowMs - last.toMs <= MAX_GAP_MS;
      spans = continuesLastSpan
        ? [...spans.slice(0, -1), { ...last, toMs: nowMs }]
        : [...spans, { fromMs: nowMs, toMs: nowMs }].slice(-MAX_SPANS);
      isSaved = false;
    },
    hasQuorum: () => hasQuorumNow,
    hadQuorumAt: (atMs) => {
      const nowMs = clock.now();
      const lastSeenMs = spans.at(-1)?.toMs ?? nowMs;
      // An unchanged quorum is observed only every few seconds, so the current period extends to the present. After a
      // longer gap, such as in a process that was frozen, the last observation says nothing about that time.
      const currentSinceMs = nowMs - lastSeenMs <= MAX_GAP_MS ? Math.min(lastSeenMs, nowMs) : nowMs;
      if (hasQuorumNow && atMs >= currentSinceMs) return true;
      return spans.some(({ fromMs, toMs }) => fromMs <= atMs && atMs <= toMs);
    },
    outlived: () => outlived,
    addOutlived: async ({ generation, sinceMs }) => {
      if (outlived.some((mark) => isSameGeneration(mark, { generation, sinceMs }))) return;
      outlived = [...outlived, { generation, sinceMs }].slice(-MAX_OUTLIVED);
      isSaved = false;
      await save();
    },
    save,
  };
};

/**
 * Returns the highest generation that this replica has outlived, or 0 if there is none. A recovery must not reuse the
 * number of a generation that runs elsewhere.
 */
export const readLatestOutlivedGeneration = async (dataDir: string): Promise<number> =>
  Math.max(0, ...((await readHistory(dataDir))?.outlived ?? []).map(({ generation }) => generation));

const readHistory = async (dataDir: string): Promise<History | null> => {
  try {
    const text = await readFileIfExists(historyFilePath(dataDir));
    return text === null ? null : HistorySchema.parse(JSON.parse(text));
  } catch {
    return null;
  }
};
