// The health checks about upgrades and the versions of etcd, Quorate and Node.js.

import { blocksUpgrade, isRecommendedEtcd } from '../../cluster/etcd-change';
import recommendedEtcd from '../../cluster/recommended-etcd.json' with { type: 'json' };
import { advice, step } from '../../steps/advice';
import { compareNatural } from '../../text/natural-order';
import { DAY_MS } from '../../units';
import { defineCheck } from '../declaration';
import { formatList } from '../format-list';
import { type HealthView, memberLabel, selfName } from '../health-view';

/**
 * The end-of-life date (UTC) of each major version of Node.js.
 * Source: the Node.js release schedule, https://github.com/nodejs/Release/blob/main/schedule.json.
 */
const END_OF_LIFE: Readonly<Record<number, string>> = {
  26: '2029-04-30',
  27: '2030-04-30',
};

export const versionChecks = {
  /** `version` is the installed etcd version, which differs from the version that is still running. */
  ETCD_BINARY_INCOMPATIBLE: defineCheck<{
    readonly name: string;
    readonly version: string;
    readonly reason: string;
    readonly fix: string;
  }>({
    guide: 'guides/upgrade#upgrade-etcd',
    example: {
      name: 'quorate-1',
      version: '3.7.4',
      reason: 'w',
      fix: 'Upgrade all control plane hosts to etcd 3.6 first, then upgrade to 3.7.',
    },
    find: (view) => (view.incompatibleEtcd ? [{ name: selfName(view), ...view.incompatibleEtcd }] : []),
    describe: ({ name, version, reason, fix }) => ({
      severity: 'warning',
      title: `etcd ${version} is installed on ${name}, but is incompatible with the existing data.`,
      impact:
        'The previous etcd version is still running. After that process exits, quorated will stay down until a compatible version is installed.',
      evidence: reason,
      remedy: fix,
      subject: name,
    }),
  }),
  /**
   * `versions` are the etcd versions with known bugs, and `names` are the replicas that run them. `stale` names the
   * replicas whose databases have outdated membership records because of those bugs.
   */
  ETCD_ADVISORY: defineCheck<{
    readonly versions: readonly string[];
    readonly names: readonly string[];
    readonly stale: readonly string[];
  }>({
    guide: 'guides/upgrade#upgrade-etcd',
    example: { versions: ['3.5.1'], names: ['quorate-1'], stale: [] },
    find: (view) => {
      const defective = listDefective(view);
      const stale = view.etcdData.filter(({ data }) => blocksUpgrade(data)).map(({ name }) => name);
      if (view.upgrade !== null || defective.length + stale.length === 0) return [];
      return [
        {
          versions: uniqueVersions(defective.map(({ etcdVersion }) => etcdVersion)),
          names: defective.map(memberLabel),
          stale,
        },
      ];
    },
    describe: ({ versions, names, stale }) =>
      names.length === 0
        ? {
            severity: 'info',
            title: 'An older etcd version left outdated membership records.',
            impact:
              'etcd 3.6 and newer would fail to start with these records. The records are corrected automatically.',
            evidence: `outdated records found in the database of ${formatList(stale)}`,
            remedy:
              'Do not upgrade to etcd 3.6 until this health check clears, which takes at most a minute. If it does not clear, check that a majority of voters is up.',
          }
        : {
            severity: 'info',
            title: 'This etcd version has known membership bugs.',
            impact: `Before ${recommendedEtcd.version}, etcd does not record promotions in its database and may keep removed members. etcd 3.6 and newer fail to start with such records.`,
            evidence: `etcd ${formatList(versions)} on ${formatList(names)}`,
            remedy: `Upgrade etcd to ${recommendedEtcd.version} or a newer 3.5 release, one host at a time. The new version corrects the records. After this health check clears, you can upgrade to 3.6.`,
          },
  }),
  UPGRADE_RUNNING: defineCheck<{ readonly version: string }>({
    guide: 'guides/upgrade',
    example: { version: '0.7.0' },
    find: ({ upgrade }) => (upgrade ? [upgrade] : []),
    describe: ({ version }) => ({
      severity: 'info',
      title: 'An upgrade is in progress.',
      impact:
        'Quorate restarts on one host at a time, and the hosts run different versions until the upgrade finishes.',
      evidence: `the target is Quorate ${version} with the installed etcd`,
      remedy: advice`No action is needed. Run ${step('show-task', 'host.upgrade')} to see the progress.`,
    }),
  }),
  /** `defects` lists the `versions` with known bugs. */
  VERSION_SKEW: defineCheck<{
    readonly component: 'Quorate' | 'etcd';
    readonly versions: readonly string[];
    readonly defects: readonly string[];
  }>({
    guide: 'guides/upgrade',
    example: { component: 'etcd', versions: ['3.5.1', '3.6.0'], defects: ['3.5.1'] },
    find: (view) => {
      if (view.upgrade !== null) return [];
      const etcd = uniqueVersions(view.members.map(({ etcdVersion }) => etcdVersion));
      const quorate = uniqueVersions(view.members.map(({ quorateVersion }) => quorateVersion));
      return [
        { component: 'Quorate' as const, versions: quorate, defects: [] },
        { component: 'etcd' as const, versions: etcd, defects: etcd.filter((version) => !isRecommendedEtcd(version)) },
      ].filter(({ versions }) => versions.length > 1);
    },
    describe: ({ component, versions, defects }) => ({
      severity: 'info',
      title: `The hosts run different versions of ${component}.`,
      impact: 'Mixed versions are expected during an upgrade, but should be temporary.',
      evidence: `${component} ${formatList(versions)}`,
      remedy: getVersionSkewRemedy({ versions, defects }),
    }),
  }),
  /** `version` is the Node.js version, and `endOfLife` is a date in the form YYYY-MM-DD. */
  RUNTIME_END_OF_LIFE: defineCheck<{ readonly name: string; readonly version: string; readonly endOfLife: string }>({
    guide: 'guides/upgrade#upgrade-nodejs',
    example: { name: 'quorate-1', version: '26.15.1', endOfLife: '2029-04-30' },
    find: (view) => {
      const { nodeVersion: version = '', nowMs } = view;
      const endOfLife = END_OF_LIFE[Number.parseInt(version, 10)];
      if (endOfLife === undefined || nowMs < Date.parse(endOfLife) + DAY_MS) return [];
      return [{ name: selfName(view), version, endOfLife }];
    },
    describe: ({ name, version, endOfLife }) => ({
      severity: 'info',
      title: `${name} runs Node.js ${version}, which has reached its end of life.`,
      impact: 'This Node.js version no longer receives security fixes, and the host uses it for TLS connections.',
      evidence: `support ended on ${endOfLife}`,
      remedy: `Install the latest Quorate release with its Node.js on ${name}, and upgrade the cluster. In a container, use the latest image.`,
      subject: name,
    }),
  }),
};

/** Returns the known versions without duplicates, oldest first. */
const uniqueVersions = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(compareNatural);

/** Recommends the newest version, unless some replicas need an intermediate upgrade. */
const getVersionSkewRemedy = ({
  versions,
  defects,
}: Readonly<Record<'versions' | 'defects', readonly string[]>>): string => {
  if (defects.length === 0) return `Upgrade all control plane hosts to ${versions.at(-1)}.`;
  return `First upgrade the hosts that run ${formatList(defects)} to ${recommendedEtcd.version} or a newer 3.5 release. Then upgrade all control plane hosts to ${versions.at(-1)}.`;
};

const listDefective = ({ members }: HealthView) =>
  members.filter(({ etcdVersion }) => etcdVersion !== null && !isRecommendedEtcd(etcdVersion));
