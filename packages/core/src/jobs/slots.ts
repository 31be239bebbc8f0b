/**
 * Represents a set of slots compactly, as ascending half-open ranges `[from, to)`. A slot is the index of a job within
 * a page, which is an etcd record that holds jobs that were enqueued together.
 */
import * as z from 'zod';

export const MAX_JOBS_PER_PAGE = 250;

const SlotSchema = z.number().int().min(0).max(MAX_JOBS_PER_PAGE);
export const SlotsSchema = z.array(z.tuple([SlotSchema, SlotSchema]).refine(([from, to]) => from < to)).min(1);
export type Slots = readonly (readonly [number, number])[];

/** Returns the total number of slots in the ranges. */
export const countSlots = (slots: Slots): number => slots.reduce((sum, [from, to]) => sum + to - from, 0);

/** Expands the ranges into individual slot numbers. */
export const listSlots = (slots: Slots): number[] => {
  const all: number[] = [];
  for (const [from, to] of slots) for (let slot = from; slot < to; slot += 1) all.push(slot);
  return all;
};

/** Merges slot numbers, which must be in ascending order, into ranges. */
export const toSlotRanges = (slots: readonly number[]): [number, number][] => {
  const ranges: [number, number][] = [];
  for (const slot of slots) {
    const last = ranges.at(-1);
    if (last?.[1] === slot) last[1] += 1;
    else ranges.push([slot, slot + 1]);
  }
  return ranges;
};
