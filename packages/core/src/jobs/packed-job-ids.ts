/** Stores a list of job IDs compactly. Jobs that were enqueued together differ only in their slot. */
import * as z from 'zod';
import { getJobSlot, getPageName, idInPage } from './job-id';
import { MAX_JOBS_PER_PAGE } from './slots';

const SlotSchema = z.number().int().min(0).max(MAX_JOBS_PER_PAGE);
export const PackedJobIdsSchema = z.object({
  pages: z.array(z.string()),
  /** One tuple for consecutive IDs: an index into `pages`, and the half-open range of their slots. */
  runs: z.array(z.tuple([z.number().int().nonnegative(), SlotSchema, SlotSchema])),
});
type PackedJobIds = z.infer<typeof PackedJobIdsSchema>;

/** Packs IDs, and preserves their order and their repetitions. */
export const packJobIds = (ids: readonly string[]): PackedJobIds => {
  const indexes = new Map<string, number>();
  const runs: PackedJobIds['runs'] = [];
  for (const id of ids) {
    const page = getPageName(id);
    const slot = getJobSlot(id);
    const index = indexes.get(page) ?? indexes.size;
    indexes.set(page, index);
    const last = runs.at(-1);
    if (last?.[0] === index && last[2] === slot) last[2] += 1;
    else runs.push([index, slot, slot + 1]);
  }
  return { pages: [...indexes.keys()], runs };
};

/** Returns the IDs that were passed to {@link packJobIds}. */
export const unpackJobIds = ({ pages, runs }: PackedJobIds): string[] =>
  runs.flatMap(([index, from, to]) =>
    Array.from({ length: to - from }, (_, offset) => idInPage(pages[index] ?? '', from + offset)),
  );
