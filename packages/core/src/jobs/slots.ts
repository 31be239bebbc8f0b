/** Some of the slots of a page, as runs in ascending order: each its first slot, and the one behind its last. */
import { z } from 'zod';

/** Jobs in one page, at most. */
export const PAGE_JOBS = 250;

const SlotSchema = z.number().int().min(0).max(PAGE_JOBS);
export const SlotsSchema = z.array(z.tuple([SlotSchema, SlotSchema]).refine(([from, to]) => from < to)).min(1);
export type Slots = readonly (readonly [number, number])[];

export const countSlots = (slots: Slots): number => slots.reduce((sum, [from, to]) => sum + to - from, 0);

/** One by one. */
export const listSlots = (slots: Slots): number[] => {
  const all: number[] = [];
  for (const [from, to] of slots) for (let slot = from; slot < to; slot += 1) all.push(slot);
  return all;
};

/** Of slots in ascending order. */
export const runsOf = (slots: readonly number[]): [number, number][] => {
  const runs: [number, number][] = [];
  for (const slot of slots) {
    const last = runs.at(-1);
    if (last?.[1] === slot) last[1] += 1;
    else runs.push([slot, slot + 1]);
  }
  return runs;
};
