/**
 * Which rounds lead from the programs that run to those that are on the hosts. Pure.
 *
 * etcd goes one minor version at a time, and leaves 3.5 only from a release that writes its members down as 3.6 reads them.
 */
import soundEtcd from '../health/sound-etcd.json';
import { features, without } from '../versions/features';
import { isSoundEtcd, minorOf } from './etcd-change';
import { inNaturalOrder } from './natural-order';
import type { UpgradeRound } from './upgrade';

/** What one replica runs, and what lies on its host. */
export type Offer = {
  readonly name: string;
  readonly quorate: { readonly running: string; readonly onDisk: string | null; readonly isNew: boolean };
  /** Versions; `running` null: not known. */
  readonly etcd: { readonly running: string | null; readonly found: readonly string[] };
};

export type Rounds = {
  readonly rounds: readonly UpgradeRound[];
  /** Why they do not lead further: one sentence each, with what would help. */
  readonly missing: readonly string[];
};

/** Quorate first: the newer one knows the newer etcd. */
export const planRounds = (offers: readonly Offer[], { isDowngrade }: { readonly isDowngrade: boolean }): Rounds => {
  const quorate = quorateRound(offers, isDowngrade);
  const etcd = isDowngrade ? roundDown(offers) : roundsUp(offers);
  return { rounds: [...quorate.rounds, ...etcd.rounds], missing: [...quorate.missing, ...etcd.missing] };
};

const quorateRound = (offers: readonly Offer[], isDowngrade: boolean): Rounds => {
  const changed = offers.filter(({ quorate }) => quorate.isNew);
  if (changed.length === 0) return NOTHING;
  const versions = distinct(offers.map(({ quorate }) => quorate.onDisk ?? quorate.running));
  const [version = '', ...others] = versions;
  if (others.length > 0)
    return {
      rounds: [],
      missing: [
        `The installed Quorate version differs between hosts: ${whereIs(offers, ({ quorate }) => quorate.onDisk)}. Install ${versions.at(-1)} on every host.`,
      ],
    };
  const isLower = changed.some(({ quorate }) => inNaturalOrder(version, quorate.running) < 0);
  if (isLower !== isDowngrade && isLower)
    return {
      rounds: [],
      missing: [`The installed Quorate ${version} is older than the running version. To downgrade, use --downgrade.`],
    };
  const hasFenceOffset =
    without(
      'fence-offset',
      offers.map(({ quorate }) => ({ version: quorate.running })),
    ).length === 0;
  if (hasFenceOffset && without('fence-offset', [{ version }]).length > 0) {
    const reason = `Quorate ${version} would issue lower fencing tokens than those already in use, so nodes would reject operations on VMs.`;
    return { rounds: [], missing: [`${reason} Install ${features['fence-offset']} or newer on each host.`] };
  }
  return { rounds: [{ program: 'quorate', version, isDowngrade: isLower }], missing: [] };
};

const roundsUp = (offers: readonly Offer[]): Rounds => {
  const running = distinct(offers.map(({ etcd }) => etcd.running));
  const [lowest] = running;
  if (lowest === undefined) return NOTHING;
  const everywhere = offeredByAll(offers);
  const highest = distinct(offers.flatMap(({ etcd }) => etcd.found)).at(-1) ?? lowest;
  const target = everywhere.at(-1) ?? lowest;
  const missing =
    inNaturalOrder(highest, target) > 0
      ? [
          `etcd ${highest} is not installed on every host: ${whereIs(offers, ({ etcd }) => (etcd.found.includes(highest) ? highest : null))}.`,
        ]
      : [];
  if (inNaturalOrder(target, lowest) <= 0) return { rounds: [], missing };
  const rounds: UpgradeRound[] = [];
  const needs = [
    ...(minorOf(lowest) === SOUND_SERIES && minorOf(target) !== SOUND_SERIES && !isSoundEtcd(lowest)
      ? [SOUND_SERIES]
      : []),
    ...seriesBetween(lowest, target),
  ];
  for (const series of needs.length === 0 ? [minorOf(target)] : needs) {
    const best = everywhere.filter((version) => minorOf(version) === series).at(-1);
    const isSound = series !== SOUND_SERIES || needs.length === 0 || (best !== undefined && isSoundEtcd(best));
    if (best === undefined || !isSound) {
      const wanted =
        series === SOUND_SERIES ? `${soundEtcd.version} or a newer ${series} release` : `${series} (any release)`;
      return {
        rounds,
        missing: [
          ...missing,
          `Upgrading from ${lowest} to ${target} requires an intermediate upgrade to etcd ${wanted}. Install that version on every host, and pass its path with --etcd.`,
        ],
      };
    }
    rounds.push({ program: 'etcd', version: best, isDowngrade: false });
  }
  return { rounds, missing };
};

/** One step at a time: etcd itself goes down one minor version, and has to be asked for each. */
const roundDown = (offers: readonly Offer[]): Rounds => {
  const highest = distinct(offers.map(({ etcd }) => etcd.running)).at(-1);
  if (highest === undefined) return NOTHING;
  const lower = offeredByAll(offers).filter((version) => inNaturalOrder(version, highest) < 0);
  const version = lower.at(-1);
  if (version === undefined)
    return {
      rounds: [],
      missing: [
        `No etcd version older than ${highest} is installed on every host. Install one, and pass its path with --etcd.`,
      ],
    };
  if (numberOf(highest) - numberOf(version) > 1)
    return {
      rounds: [],
      missing: [
        `etcd can be downgraded only one minor version at a time. To go from ${highest} to ${version}, downgrade to 3.${numberOf(highest) - 1} first.`,
      ],
    };
  return { rounds: [{ program: 'etcd', version, isDowngrade: true }], missing: [] };
};

const NOTHING: Rounds = { rounds: [], missing: [] };
const SOUND_SERIES = minorOf(soundEtcd.version);

const numberOf = (version: string): number => Number(version.split('.')[1]);

/** The minor versions behind that of `from`, up to and with that of `to`. */
const seriesBetween = (from: string, to: string): string[] =>
  Array.from(
    { length: Math.max(0, numberOf(to) - numberOf(from)) },
    (_, at) => `${from.split('.')[0]}.${numberOf(from) + at + 1}`,
  );

const offeredByAll = (offers: readonly Offer[]): string[] =>
  distinct(offers.flatMap(({ etcd }) => etcd.found)).filter((version) =>
    offers.every(({ etcd }) => etcd.found.includes(version) || etcd.running === version),
  );

const whereIs = (offers: readonly Offer[], versionOf: (offer: Offer) => string | null): string =>
  offers.map((offer) => `${offer.name} has ${versionOf(offer) ?? 'none'}`).join(', ');

const distinct = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(inNaturalOrder);
