/**
 * Plans the rounds of a rolling upgrade, from the running versions to the versions installed on the hosts. Each round
 * brings all replicas to one version of Quorate or etcd.
 *
 * etcd is upgraded one minor version at a time. An upgrade from 3.5 must start from a release that stores the member
 * records that 3.6 reads.
 */

import { isRecommendedEtcd, toMinorVersion } from '../cluster/etcd-change';
import recommendedEtcd from '../cluster/recommended-etcd.json' with { type: 'json' };
import type { UpgradeRound } from '../cluster/upgrade';
import { compareNatural } from '../text/natural-order';
import { type FeatureGate, hasFeature, RELEASE } from './features';

/** The versions that one replica runs and has installed. */
export type HostVersions = {
  readonly name: string;
  readonly quorate: { readonly running: string; readonly onDisk: string | null; readonly isNew: boolean };
  /** `running` is null if the version is unknown. `found` lists the versions installed on the host. */
  readonly etcd: { readonly running: string | null; readonly found: readonly string[] };
};

export type RoundPlan = {
  readonly rounds: readonly UpgradeRound[];
  /** Messages that explain why no further round is possible, and what to do about it. */
  readonly missing: readonly string[];
};

type RoundOptions = { readonly isDowngrade: boolean; readonly gates?: readonly FeatureGate[] };

/**
 * Plans the upgrade or downgrade. Quorate is changed first, because a newer Quorate release supports newer etcd
 * versions.
 */
export const planRounds = (
  hosts: readonly HostVersions[],
  { isDowngrade, gates = RELEASE.featureGates }: RoundOptions,
): RoundPlan => {
  const quorate = planQuorateRound(hosts, { isDowngrade, gates });
  const etcd = isDowngrade ? planEtcdDowngrade(hosts) : planEtcdUpgrade(hosts);
  return { rounds: [...quorate.rounds, ...etcd.rounds], missing: [...quorate.missing, ...etcd.missing] };
};

const planQuorateRound = (
  hosts: readonly HostVersions[],
  { isDowngrade, gates }: Required<RoundOptions>,
): RoundPlan => {
  const changed = hosts.filter(({ quorate }) => quorate.isNew);
  if (changed.length === 0) return NO_ROUNDS;
  const versions = sortedDistinct(hosts.map(({ quorate }) => quorate.onDisk ?? quorate.running));
  const [version = '', ...others] = versions;
  if (others.length > 0)
    return {
      rounds: [],
      missing: [
        `The installed Quorate version differs between hosts: ${describeHosts(hosts, ({ quorate }) => quorate.onDisk)}. Install ${versions.at(-1)} on every host.`,
      ],
    };
  const isLower = changed.some(({ quorate }) => compareNatural(version, quorate.running) < 0);
  if (isLower !== isDowngrade && isLower)
    return {
      rounds: [],
      missing: [`The installed Quorate ${version} is older than the running version. To downgrade, use --downgrade.`],
    };
  // An enabled feature may already have stored data that a version without the feature cannot handle.
  const lost = gates.find(
    (gate) => !hasFeature(version, gate) && hosts.every(({ quorate }) => hasFeature(quorate.running, gate)),
  );
  if (lost !== undefined) {
    const reason = `Quorate ${version} does not support ${lost.name}, which is already enabled in this cluster.`;
    return { rounds: [], missing: [`${reason} Install ${lost.since} or newer on each host.`] };
  }
  return { rounds: [{ program: 'quorate', version, isDowngrade: isLower }], missing: [] };
};

const planEtcdUpgrade = (hosts: readonly HostVersions[]): RoundPlan => {
  const running = sortedDistinct(hosts.map(({ etcd }) => etcd.running));
  const [lowest] = running;
  if (lowest === undefined) return NO_ROUNDS;
  const onAllHosts = installedOnAllHosts(hosts);
  const highest = sortedDistinct(hosts.flatMap(({ etcd }) => etcd.found)).at(-1) ?? lowest;
  const target = onAllHosts.at(-1) ?? lowest;
  const missing =
    compareNatural(highest, target) > 0
      ? [
          `etcd ${highest} is not installed on every host: ${describeHosts(hosts, ({ etcd }) => (etcd.found.includes(highest) ? highest : null))}.`,
        ]
      : [];
  if (compareNatural(target, lowest) <= 0) return { rounds: [], missing };
  const rounds: UpgradeRound[] = [];
  const requiredSeries = [
    ...(toMinorVersion(lowest) === BUGGY_MEMBERSHIP_SERIES &&
    toMinorVersion(target) !== BUGGY_MEMBERSHIP_SERIES &&
    !isRecommendedEtcd(lowest)
      ? [BUGGY_MEMBERSHIP_SERIES]
      : []),
    ...seriesBetween(lowest, target),
  ];
  for (const series of requiredSeries.length === 0 ? [toMinorVersion(target)] : requiredSeries) {
    const best = onAllHosts.filter((version) => toMinorVersion(version) === series).at(-1);
    const isUsable =
      series !== BUGGY_MEMBERSHIP_SERIES ||
      requiredSeries.length === 0 ||
      (best !== undefined && isRecommendedEtcd(best));
    if (best === undefined || !isUsable) {
      const intermediateVersion =
        series === BUGGY_MEMBERSHIP_SERIES
          ? `${recommendedEtcd.version} or a newer ${series} release`
          : `${series} (any release)`;
      return {
        rounds,
        missing: [
          ...missing,
          `Upgrading from ${lowest} to ${target} requires an intermediate upgrade to etcd ${intermediateVersion}. Install that version on every host, and pass its path with --etcd.`,
        ],
      };
    }
    rounds.push({ program: 'etcd', version: best, isDowngrade: false });
  }
  return { rounds, missing };
};

/** Plans at most one round, because etcd downgrades one minor version at a time and each step must be requested. */
const planEtcdDowngrade = (hosts: readonly HostVersions[]): RoundPlan => {
  const highest = sortedDistinct(hosts.map(({ etcd }) => etcd.running)).at(-1);
  if (highest === undefined) return NO_ROUNDS;
  const lower = installedOnAllHosts(hosts).filter((version) => compareNatural(version, highest) < 0);
  const version = lower.at(-1);
  if (version === undefined)
    return {
      rounds: [],
      missing: [
        `No etcd version older than ${highest} is installed on every host. Install one, and pass its path with --etcd.`,
      ],
    };
  if (minorNumber(highest) - minorNumber(version) > 1)
    return {
      rounds: [],
      missing: [
        `etcd can be downgraded only one minor version at a time. To go from ${highest} to ${version}, downgrade to 3.${minorNumber(highest) - 1} first.`,
      ],
    };
  return { rounds: [{ program: 'etcd', version, isDowngrade: true }], missing: [] };
};

const NO_ROUNDS: RoundPlan = { rounds: [], missing: [] };
/** The minor version (3.5) whose early releases have membership bugs. */
const BUGGY_MEMBERSHIP_SERIES = toMinorVersion(recommendedEtcd.version);

const minorNumber = (version: string): number => Number(version.split('.')[1]);

/** Returns the minor versions after that of `from`, up to and including that of `to`. */
const seriesBetween = (from: string, to: string): string[] =>
  Array.from(
    { length: Math.max(0, minorNumber(to) - minorNumber(from)) },
    (_, index) => `${from.split('.')[0]}.${minorNumber(from) + index + 1}`,
  );

const installedOnAllHosts = (hosts: readonly HostVersions[]): string[] =>
  sortedDistinct(hosts.flatMap(({ etcd }) => etcd.found)).filter((version) =>
    hosts.every(({ etcd }) => etcd.found.includes(version) || etcd.running === version),
  );

const describeHosts = (hosts: readonly HostVersions[], getVersion: (host: HostVersions) => string | null): string =>
  hosts.map((host) => `${host.name} has ${getVersion(host) ?? 'none'}`).join(', ');

const sortedDistinct = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(compareNatural);
