/** Decides from the recent pings of each address which links are faulty. DESIGN.md explains the thresholds. */
import type { LinkFaultKind } from '@quorate/core/nodes/node';
import type { PingCounts } from './ping';

/** The small and the full-size pings of about two seconds. `small.sent` is never 0. */
export type Sample = {
  readonly small: PingCounts;
  readonly large: PingCounts;
  /** True if a connection to one of Ceph's ports got no response. */
  readonly isFiltered?: boolean;
  /** True if the link was reported as down soon afterward, or at that time. */
  readonly isNearOutage?: boolean;
};
/** The replicas know a link that is `flapping` as one that loses packets. */
type Fault = LinkFaultKind | 'flapping';
/** `samples` starts with the latest one. */
export type LinkHistory = { samples: readonly Sample[]; readonly faults: Set<Fault> };

/** A fault starts or ends when `count` reaches `sure`, or when it reaches `likely` while another link is sure. */
type Threshold = {
  readonly count: (samples: readonly Sample[]) => number;
  readonly likely: number;
  readonly sure: number;
};

const MAX_SAMPLES = 30;
const WORST_FIRST = ['flapping', 'down', 'loss', 'large-frames'] as const satisfies Fault[];
/** An outage of 1.4 seconds takes this many packets from one sample. A busy host only delays one or two. */
const INTERRUPTION_PACKETS = 4;
/** A flapping link that has been silent for this many samples is down. */
const LASTING_OUTAGE_SAMPLES = 15;

const countLatest = (matches: (sample: Sample) => boolean) => (samples: readonly Sample[]) => {
  const index = samples.findIndex((sample) => !matches(sample));
  return index === -1 ? samples.length : index;
};
/** A complete outage, however long, has only two such samples per size. */
const isLossy = ({ small, large, isNearOutage }: Sample): boolean =>
  !isNearOutage && [small, large].some((it) => it.lost > 0 && it.received > 0);
const isInterrupted = ({ small }: Sample): boolean => small.sent - small.received >= INTERRUPTION_PACKETS;
const isSilent = ({ small }: Sample): boolean => small.received === 0;

/** Counts the separate outages while one is recent. A return that is shorter than a sample also separates two. */
const countOutages = (allSamples: readonly Sample[]): number => {
  // While an address does not resolve, `ping` sends only two packets in some samples. They show no return of the link.
  const samples = allSamples.filter((sample) => isInterrupted(sample) || !isSilent(sample));
  const countRuns = (matches: (sample: Sample) => boolean): number =>
    samples.map(matches).filter((isMatch, index, all) => isMatch && !all[index + 1]).length;
  return samples.slice(0, 2).some(isInterrupted) ? Math.max(countRuns(isInterrupted), countRuns(isSilent)) : 0;
};
const lacksLargeReplies = ({ small, large }: Sample): boolean =>
  large.sent > 0 && large.received === 0 && small.received > 0 && small.lost === 0;

/** A connection can also fail on a lossy link, so it counts only while all pings get replies. */
const isBlocked = ({ small, isFiltered }: Sample): boolean => isFiltered === true && small.lost === 0;

const RULES: Record<Fault, { readonly start: Threshold; readonly end: Threshold }> = {
  flapping: {
    start: { count: countOutages, likely: 2, sure: 2 },
    end: { count: countLatest((sample) => !isInterrupted(sample)), likely: 15, sure: MAX_SAMPLES },
  },
  down: {
    start: { count: countLatest((it) => it.small.received === 0 || isBlocked(it)), likely: 2, sure: 3 },
    end: { count: countLatest((it) => it.small.received > it.small.sent / 2 && !isBlocked(it)), likely: 3, sure: 5 },
  },
  loss: {
    start: { count: (samples) => samples.filter(isLossy).length, likely: 2, sure: 5 },
    end: { count: countLatest((sample) => !isLossy(sample)), likely: 15, sure: MAX_SAMPLES },
  },
  'large-frames': {
    start: { count: countLatest(lacksLargeReplies), likely: 2, sure: 4 },
    end: { count: countLatest(({ large }) => large.received > 0), likely: 3, sure: 5 },
  },
};

export const createLinkHistory = (): LinkHistory => ({ samples: [], faults: new Set() });

export const addSample = (history: LinkHistory, sample: Sample): void => {
  // The packets that are lost around an outage do not make a lossy link.
  const keptCount = history.faults.has('down') ? RULES.down.end.sure : MAX_SAMPLES;
  history.samples = [sample, ...history.samples]
    .slice(0, MAX_SAMPLES)
    .map((it, index) => (index < keptCount ? it : { ...it, isNearOutage: true }));
};

/**
 * Starts and ends the faults of all links of this host together, so that a faulty port is never reported as one link.
 *
 * @param isProbed - False if the other hosts do not ping this one. No one confirms its reports, so it reports a fault
 *   later than they do, and ends the fault sooner.
 */
export const updateFaults = (links: readonly LinkHistory[], isProbed: boolean): void => {
  for (const kind of WORST_FIRST) {
    const { start, end } = RULES[kind];
    const working = links.filter(({ faults }) => !faults.has(kind));
    const faulty = links.filter(({ faults }) => faults.has(kind));
    for (const link of select(working, isProbed ? start : { ...start, sure: 2 * start.sure })) link.faults.add(kind);
    for (const link of select(faulty, isProbed ? end : { ...end, sure: end.likely })) link.faults.delete(kind);
  }
};

const select = (links: readonly LinkHistory[], { count, likely, sure }: Threshold): readonly LinkHistory[] =>
  links.some(({ samples }) => count(samples) >= sure) ? links.filter(({ samples }) => count(samples) >= likely) : [];

/** Returns the worst fault of a link, `ok`, or null if the link has had neither a reply nor a fault. */
export const getLinkResult = ({ samples, faults }: LinkHistory): LinkFaultKind | 'ok' | null => {
  const fault = WORST_FIRST.find((kind) => faults.has(kind));
  if (fault === 'flapping') return countLatest(isSilent)(samples) < LASTING_OUTAGE_SAMPLES ? 'loss' : 'down';
  return fault ?? (samples.some(({ small }) => small.received > 0) ? 'ok' : null);
};
