// The health checks for upgrades and for the etcd and Quorate versions of the members. `evaluate.ts` runs them.
import { blocksUpgrade, isRecommendedEtcd } from '../cluster/etcd-change';
import { compareNatural } from '../text/natural-order';
import type { HealthCheck } from './health-check';
import { type HealthView, memberLabel } from './health-view';
import { buildHealthCheck } from './message-catalog';

/**
 * Reports a running upgrade. Mixed versions are expected during an upgrade, so the version checks run only otherwise.
 */
export const evaluateUpgrade = (view: HealthView): HealthCheck[] =>
  view.upgrade === null ? evaluateVersions(view) : [buildHealthCheck('UPGRADE_RUNNING', view.upgrade)];

const evaluateVersions = ({ members, etcdData }: HealthView): HealthCheck[] => {
  const checks: HealthCheck[] = [];
  const defective = members.filter(({ etcdVersion }) => etcdVersion !== null && !isRecommendedEtcd(etcdVersion));
  const stale = etcdData.filter(({ data }) => blocksUpgrade(data)).map(({ name }) => name);
  const buggyVersions = uniqueVersions(defective.map(({ etcdVersion }) => etcdVersion));
  if (defective.length + stale.length > 0)
    checks.push(
      buildHealthCheck('ETCD_ADVISORY', { versions: buggyVersions, names: defective.map(memberLabel), stale }),
    );
  const etcd = uniqueVersions(members.map(({ etcdVersion }) => etcdVersion));
  const quorate = uniqueVersions(members.map(({ quorateVersion }) => quorateVersion));
  if (quorate.length > 1)
    checks.push(buildHealthCheck('VERSION_SKEW', { component: 'Quorate', versions: quorate, defects: [] }));
  if (etcd.length > 1)
    checks.push(buildHealthCheck('VERSION_SKEW', { component: 'etcd', versions: etcd, defects: buggyVersions }));
  return checks;
};

/** Returns the known versions without duplicates, oldest first. */
const uniqueVersions = (versions: readonly (string | null)[]): string[] =>
  [...new Set(versions.filter((version) => version !== null))].sort(compareNatural);
