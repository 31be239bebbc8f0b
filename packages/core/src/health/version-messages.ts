/** The messages of the health checks about the versions of etcd, Quorate and Node.js. Part of `message-catalog.ts`. */

import recommendedEtcd from '../cluster/recommended-etcd.json' with { type: 'json' };
import { formatList } from './format-list';
import type { HealthCheck } from './health-check';

export type VersionFacts = {
  /** `version` is the installed etcd version, which differs from the version that is still running. */
  ETCD_BINARY_INCOMPATIBLE: {
    readonly name: string;
    readonly version: string;
    readonly reason: string;
    readonly fix: string;
  };
  /**
   * `versions` are the etcd versions with known bugs, and `names` are the replicas that run them. `stale` names the
   * replicas whose databases have outdated membership records because of those bugs.
   */
  ETCD_ADVISORY: {
    readonly versions: readonly string[];
    readonly names: readonly string[];
    readonly stale: readonly string[];
  };
  /** `defects` lists the `versions` with known bugs. */
  VERSION_SKEW: {
    readonly component: 'Quorate' | 'etcd';
    readonly versions: readonly string[];
    readonly defects: readonly string[];
  };
  /** `version` is the Node.js version, and `endOfLife` is a date in the form YYYY-MM-DD. */
  RUNTIME_END_OF_LIFE: { readonly name: string; readonly version: string; readonly endOfLife: string };
};

export const versionMessages: {
  readonly [Code in keyof VersionFacts]: (facts: VersionFacts[Code]) => Omit<HealthCheck, 'code'>;
} = {
  ETCD_BINARY_INCOMPATIBLE: ({ name, version, reason, fix }) => ({
    severity: 'warning',
    title: `etcd ${version} is installed on ${name}, but is incompatible with the existing data.`,
    impact:
      'The previous etcd version is still running. After that process exits, the replica will stay down until a compatible version is installed.',
    evidence: reason,
    remedy: fix,
    subject: name,
  }),
  ETCD_ADVISORY: ({ versions, names, stale }) =>
    names.length === 0
      ? {
          severity: 'info',
          title: 'An older etcd version left outdated membership records.',
          impact: 'etcd 3.6 and newer would fail to start with these records. The records are corrected automatically.',
          evidence: `outdated records found in the database of ${formatList(stale)}`,
          remedy:
            'Do not upgrade to etcd 3.6 until this health check clears, which takes at most a minute. If it does not clear, check that a majority of voters is up.',
          subject: null,
        }
      : {
          severity: 'info',
          title: 'This etcd version has known membership bugs.',
          impact: `Before ${recommendedEtcd.version}, etcd does not record promotions in its database and may keep removed members. etcd 3.6 and newer fail to start with such records.`,
          evidence: `etcd ${formatList(versions)} on ${formatList(names)}`,
          remedy: `Upgrade etcd to ${recommendedEtcd.version} or a newer 3.5 release, one replica at a time. The new version corrects the records. After this health check clears, you can upgrade to 3.6.`,
          subject: null,
        },
  VERSION_SKEW: ({ component, versions, defects }) => ({
    severity: 'info',
    title: `The replicas run different versions of ${component}.`,
    impact: 'Mixed versions are expected during an upgrade, but should be temporary.',
    evidence: `${component} ${formatList(versions)}`,
    remedy: getVersionSkewRemedy({ versions, defects }),
    subject: null,
  }),
  RUNTIME_END_OF_LIFE: ({ name, version, endOfLife }) => ({
    severity: 'warning',
    title: `${name} runs Node.js ${version}, which has reached its end of life.`,
    impact: 'This Node.js version no longer receives security fixes, and the replica uses it for TLS connections.',
    evidence: `support ended on ${endOfLife}`,
    remedy: `Install the latest Quorate release with its Node.js on ${name}, and upgrade the cluster. In a container, use the latest image.`,
    subject: name,
  }),
};

/** Recommends the newest version, unless some replicas need an intermediate upgrade. */
const getVersionSkewRemedy = ({
  versions,

  defects,
}: Omit<VersionFacts['VERSION_SKEW'], 'component'>): string => {
  if (defects.length === 0) return `Upgrade all replicas to ${versions.at(-1)}.`;
  return `First upgrade the replicas that run ${formatList(defects)} to ${recommendedEtcd.version} or a newer 3.5 release. Then upgrade all replicas to ${versions.at(-1)}.`;
};
