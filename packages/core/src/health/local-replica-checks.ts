// The health checks that a replica evaluates about itself, such as those for its address, etcd process, certificates
// and keys. `evaluate.ts` combines them with the cluster-wide checks.

import { evaluateAcme } from './acme-checks';
import { evaluateCaDates } from './ca-checks';
import type { HealthCheck } from './health-check';
import { type HealthView, memberLabel } from './health-view';
import { buildHealthCheck } from './message-catalog';
import { evaluateNodes } from './node-checks';
import { evaluateRuntime } from './runtime-end-of-life';

/**
 * Quorate renews a certificate after two thirds of its lifetime (one year by default). If it is this close to expiring,
 * the renewal has been failing for months.
 */
export const CERTIFICATE_WARN_MS = 30 * 86_400_000;
/**
 * External tools typically renew a 90-day certificate 30 days before it expires, so a certificate with this little time
 * left has missed its renewal.
 */
export const CUSTOM_CERTIFICATE_WARN_MS = 14 * 86_400_000;
/** Returns the failing checks about this replica, and about the CA and the nodes as this replica sees them. */
export const evaluateLocalReplica = (view: HealthView): HealthCheck[] => {
  const self = view.members.find(({ isSelf }) => isSelf);
  const name = self ? memberLabel(self) : 'this replica';
  const checks: HealthCheck[] = [];
  if (view.recovered !== null && view.quorum.voters === 1)
    checks.push(
      buildHealthCheck('RECOVERED_SINGLE_REPLICA', {
        name,
        at: new Date(view.recovered.atMs).toISOString(),
        fromGeneration: view.recovered.fromGeneration,
      }),
    );
  if (view.reportedGeneration)
    checks.push(
      buildHealthCheck('NEWER_GENERATION_REPORTED', { generation: view.generation, ...view.reportedGeneration }),
    );
  checks.push(...evaluateAddress(view, name));
  if (view.virtualIpProblem !== null)
    checks.push(buildHealthCheck('VIRTUAL_IP_FAILING', { name, reason: view.virtualIpProblem }));
  checks.push(...evaluateSettings(view));
  if (view.etcdRestarting) checks.push(buildHealthCheck('ETCD_RESTARTING', { name, ...view.etcdRestarting }));
  if (view.incompatibleEtcd)
    checks.push(buildHealthCheck('ETCD_BINARY_INCOMPATIBLE', { name, ...view.incompatibleEtcd }));
  const caDates = evaluateCaDates(view);
  checks.push(...caDates);
  for (const { file, notAfterMs, isRenewed } of view.certificates) {
    const leftMs = notAfterMs - view.nowMs;
    // These certificates expire with the CA, and only a CA rotation fixes that.
    if (isRenewed && caDates.length > 0) continue;
    if (leftMs < (isRenewed ? CERTIFICATE_WARN_MS : CUSTOM_CERTIFICATE_WARN_MS))
      checks.push(
        buildHealthCheck('CERTIFICATE_EXPIRING', {
          name,
          file,
          leftMs,
          notAfter: new Date(notAfterMs).toISOString(),
          isRenewed,
        }),
      );
  }
  if (view.tlsFilesProblem !== null)
    checks.push(buildHealthCheck('TLS_FILES_INVALID', { name, reason: view.tlsFilesProblem }));
  checks.push(...evaluateAcme(view, name));
  if (view.permissionProblems?.length)
    checks.push(buildHealthCheck('FILE_PERMISSIONS_UNSAFE', { name, problems: view.permissionProblems }));
  checks.push(...evaluateRuntime(view, name));
  checks.push(...evaluateNodes(view));
  if (view.missingFiles?.length)
    checks.push(buildHealthCheck('FILES_UNDER_REPLICATED', { name, files: view.missingFiles }));
  if (self?.role === 'voter' && !view.hasCaKey) checks.push(buildHealthCheck('CA_KEY_MISSING', { name }));
  if (self?.role === 'voter' && !view.hasClusterKey) checks.push(buildHealthCheck('CLUSTER_KEY_MISSING', { name }));
  if (view.modeIgnored) checks.push(buildHealthCheck('MODE_IGNORED', { name }));
  return checks;
};

const evaluateSettings = ({ settings }: HealthView): HealthCheck[] => [
  ...(settings?.SETTINGS_DIFFER ?? []).map((facts) => buildHealthCheck('SETTINGS_DIFFER', facts)),
  ...(settings?.SETTINGS_NOT_APPLIED ?? []).map((facts) => buildHealthCheck('SETTINGS_NOT_APPLIED', facts)),
];

const evaluateAddress = ({ address, members }: HealthView, name: string): HealthCheck[] => {
  const others = members.filter(({ isSelf }) => !isSelf).map(memberLabel);
  switch (address?.state) {
    case undefined:
      return [];
    case 'missing':
      return [
        buildHealthCheck('ADDRESS_MISSING', { name, formerUrl: address.formerUrl, isAlone: others.length === 0 }),
      ];
    case 'moved':
      return others.length === 0
        ? []
        : [buildHealthCheck('ADDRESS_CHANGED', { name, from: address.from, to: address.to, others })];
    case 'refused':
      return [buildHealthCheck('ADDRESS_REFUSED', { name, url: address.url, reason: address.reason })];
  }
};
