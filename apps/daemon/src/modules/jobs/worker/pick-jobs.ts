/** Which jobs are claimed next: by priority, then by age. So that workers do not meet, each goes first for its part of the entries, and for others a moment later. */
import { lotOf, rankOf } from '@quorate/core/jobs/job-id';
import { countSlots } from '@quorate/core/jobs/slots';
import type { Entry } from '../store/open-store';
import type { Offer, Offers } from './offers';

/** So long an entry is left to the worker whose lot it is. */
export const HEAD_START_MS = 25;
/** In one transaction: an entry takes two operations, a class a count and a guard. */
const ENTRIES_MAX = 45;
const CLASSES_MAX = 8;
/** Jobs in one claim: each end writes it anew. */
const JOBS_MAX = 500;

export type PickWish = {
  /** `room`: jobs that may still begin of its queue. `isShared`: other workers run its jobs too. */
  readonly classes: readonly {
    readonly queueId: string;
    readonly queue: string;
    readonly room: number;
    readonly isShared: boolean;
  }[];
  readonly max: number;
  readonly roomOfKind: (kind: string) => number;
  /** This worker is number `at` of so many. */
  readonly turn: { readonly at: number; readonly of: number };
  readonly nowMs: number;
};
/** The first `count` jobs of an entry, as it was when it was picked. */
export type Picked = {
  readonly offer: Offer;
  readonly entry: Entry;
  readonly queueId: string;
  readonly queue: string;
  readonly count: number;
};
/** `isLater`: more may be picked when a head start is over. `isWhole`: all that waits in these classes is known. */
export type Picking = { readonly picked: readonly Picked[]; readonly isLater: boolean; readonly isWhole: boolean };

type Candidate = Omit<Picked, 'count'> & { readonly order: string; readonly sort: string };

/** What may be claimed in one transaction; asks for more where what is known runs out. Kinds that have no room are looked past. */
export const pickJobs = (sources: readonly Pick<Offers, 'of' | 'more'>[], wish: PickWish): Picking => {
  const candidates: Candidate[] = [];
  let isLater = false;
  let isWhole = true;
  for (const one of wish.classes) {
    if (one.room <= 0 || wish.max <= 0) continue;
    for (const source of sources) {
      const known = source.of(one.queueId);
      const found = candidatesIn(known.offers, one, wish);
      if (!found.isEnough) source.more(one.queueId);
      candidates.push(...found.candidates);
      isLater ||= found.isLater;
      isWhole &&= known.isWhole;
    }
  }
  candidates.sort((one, other) => (one.order < other.order ? -1 : 1));
  return { picked: within(candidates, wish), isLater, isWhole };
};

const candidatesIn = (
  offers: readonly Offer[],
  { queueId, queue, room, isShared }: PickWish['classes'][number],
  { max, roomOfKind, turn, nowMs }: PickWish,
) => {
  const candidates: Candidate[] = [];
  let jobs = 0;
  let ours = 0;
  let others = 0;
  let isLater = false;
  for (const offer of offers) {
    const { entry } = offer;
    if (offer.isBusy || roomOfKind(entry.kind) <= 0) continue;
    const isOurs = !isShared || entry.home === 'live' || lotOf(entry.id) % turn.of === turn.at;
    const isEarly = !isOurs && nowMs - offer.sinceMs < HEAD_START_MS;
    isLater ||= isEarly;
    if (isEarly || (!isOurs && others >= ENTRIES_MAX)) continue;
    // In `live/` what only some may run goes before all else, and by itself: a claim of what anybody may run is refused for as long as others are faster.
    const rank = rankOf(entry.id);
    const isApart = entry.home === 'live' && !isShared;
    candidates.push({
      offer,
      entry,
      queueId,
      queue,
      order: `${isApart ? '-' : ''}${rank[0]}${isOurs ? 0 : 1}${rank}`,
      sort: `${isOurs}${entry.home === 'live'}${isApart}`,
    });
    if (isOurs) {
      jobs += countSlots(entry.slots);
      ours += 1;
    } else others += 1;
    if (jobs >= Math.min(max, room) || ours >= ENTRIES_MAX) return { candidates, isLater, isEnough: true };
  }
  return { candidates, isLater, isEnough: false };
};

/** As many as there is room for, and only of the sort of the first: what others may be after must not cost a claim that would have held. */
const within = (candidates: readonly Candidate[], { classes, max, roomOfKind }: PickWish): readonly Picked[] => {
  const picked: Picked[] = [];
  const byQueue = new Map(classes.map(({ queue, room }) => [queue, room]));
  const byKind = new Map<string, number>();
  const used = new Set<string>();
  let left = Math.min(max, JOBS_MAX);
  for (const { offer, entry, queueId, queue, sort } of candidates) {
    const ofQueue = byQueue.get(queue) ?? 0;
    const ofKind = byKind.get(entry.kind) ?? roomOfKind(entry.kind);
    const count = Math.min(left, ofQueue, ofKind, countSlots(entry.slots));
    if (count <= 0) continue;
    if (sort !== candidates[0]?.sort || picked.length >= ENTRIES_MAX || used.add(queueId).size > CLASSES_MAX) break;
    picked.push({ offer, entry, queueId, queue, count });
    byQueue.set(queue, ofQueue - count);
    byKind.set(entry.kind, ofKind - count);
    left -= count;
  }
  return picked;
};
