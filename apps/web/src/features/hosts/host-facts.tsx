// Components that each show one property of a host, on one line. The list of hosts and the page of a host share them.

import type { Host as ManagedHost } from '@quorate/core/api/hosts';
import type { Node } from '@quorate/core/api/nodes';
import type { ReactNode } from 'react';
import { hostPagePath } from '../../components/host-link';
import { PageLink } from '../../components/page-link';
import { formatBytes, formatPlural } from '../../lib/format';
import { ProgressBar } from '../../ui/progress-bar';
import { StatusLabel } from '../../ui/status-label';
import { describeState, type Host } from './join-hosts';
import { listHostProblems } from './list-host-problems';
import type { HostLoad } from './use-hosts';

const Unknown = () => <span className="text-faint">unknown</span>;

/** Shows the state of a host, followed by links to its problems. */
export const HostState = ({ host, managed }: { readonly host: Host; readonly managed: ManagedHost | undefined }) => {
  const { label, tone } = describeState(host);
  const problems = listHostProblems(host.node, managed);
  return (
    <div className="flex items-center gap-x-2 whitespace-nowrap max-md:flex-wrap">
      <StatusLabel tone={tone}>{label}</StatusLabel>
      {problems.length > 0 && (
        <ul aria-label={`Problems of ${host.name}`} className="flex gap-1.5 max-md:flex-wrap md:-my-0.5">
          {problems.map(({ tab, text, isCritical }) => (
            <li key={text}>
              <PageLink href={hostPagePath(host.name, tab)} className="flex min-h-6 items-center">
                <StatusLabel tone={isCritical ? 'critical' : 'warning'} pill>
                  {text}
                </StatusLabel>
              </PageLink>
            </li>
          ))}
        </ul>
      )}
    </div>
  );
};

type UsageBarProps = { readonly label: string; readonly percent: number; readonly children: ReactNode };

const UsageBar = ({ label, percent, children }: UsageBarProps) => (
  <div className="flex items-center gap-x-2 max-md:flex-wrap">
    <div className="w-12 shrink-0">
      <ProgressBar label={label} percent={Math.min(100, percent)} tone={percent > 90 ? 'warning' : 'accent'} />
    </div>
    <span className="whitespace-nowrap tabular-nums">{children}</span>
  </div>
);

type UsageProps = { readonly host: Host; readonly load: HostLoad };

/** Shows the measured CPU usage of the whole host. */
export const CpuUsage = ({ host: { name, node }, load }: UsageProps) => {
  const percent = load?.['cpuPercent'];
  if (percent === undefined) return <Unknown />;
  return (
    <UsageBar label={`CPU usage of ${name}`} percent={percent}>
      {Math.round(percent)}%{node && ` of ${formatPlural(node.status.cpus, 'CPU')}`}
    </UsageBar>
  );
};

/** Shows the measured memory usage of the whole host. */
export const MemoryUsage = ({ host: { name }, load }: UsageProps) => {
  const used = load?.['memoryUsedBytes'];
  const total = load?.['memoryTotalBytes'];
  if (used === undefined || !total) return <Unknown />;
  return (
    <UsageBar label={`Memory usage of ${name}`} percent={(100 * used) / total}>
      {formatBytes(used)} of {formatBytes(total)}
    </UsageBar>
  );
};

export const FreeDisk = ({ freeDiskBytes }: Pick<Node['status'], 'freeDiskBytes'>) =>
  freeDiskBytes === null ? <Unknown /> : <span className="whitespace-nowrap">{formatBytes(freeDiskBytes)} free</span>;

/** Shows whether the host runs VMs with KVM or with emulation (TCG), or has no QEMU. */
export const Virtualization = ({ accel, qemuVersion }: Pick<Node['status'], 'accel' | 'qemuVersion'>) =>
  qemuVersion === null ? 'QEMU not installed' : `${accel === 'kvm' ? 'KVM' : 'Emulation (slow)'}, QEMU ${qemuVersion}`;
