'use client';

import type { Host } from '@quorate/core/api/hosts';
import { listMirrors } from '@quorate/core/hosts/disks';
import { findNetworkProblems } from '@quorate/core/hosts/network/drift';
import { useQuery } from '@tanstack/react-query';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { LIVE } from '../../lib/query-options';
import { StatusLabel } from '../../ui/status-label';

/** Lists the problems in a host's last report, with the severities of the corresponding health checks. */
const listProblems = ({ report, isOnline }: Host) => {
  if (report === null || !isOnline) return [];
  const mirrors = listMirrors(report.disks).filter(({ state }) => state !== 'healthy' && state !== 'syncing');
  const isRebuilding = mirrors.every(({ state }) => state === 'rebuilding');
  const disks = report.disks.disks.filter(({ smart }) => smart.reasons.length > 0);
  const isFailing = disks.some(({ smart }) => smart.status === 'failing');
  const network = findNetworkProblems(report.network);
  return [
    {
      items: mirrors,
      tab: 'disks',
      text: `Mirror ${isRebuilding ? 'rebuilding' : 'degraded'}`,
      isCritical: !isRebuilding,
    },
    { items: disks, tab: 'disks', text: isFailing ? 'Disk failing' : 'Disk warning', isCritical: isFailing },
    { items: network, tab: 'network', text: 'Network degraded', isCritical: false },
  ].filter(({ items }) => items.length > 0);
};

/**
 * Returns a function that renders links to the problems of a host's disks and network, which do not change the state of
 * its replica or node. It renders nothing unless the user is an administrator, because others cannot read the reports.
 */
export const useHostProblems = () => {
  const enabled = usePageContext().currentUser.role === 'admin';
  const { data } = useQuery(useTRPC().hosts.list.queryOptions(undefined, { enabled, ...LIVE }));
  return (name: string) => {
    const problems = data?.items.filter((host) => host.name === name).flatMap(listProblems) ?? [];
    if (problems.length === 0) return null;
    return (
      <ul aria-label={`Problems of ${name}`} className="flex flex-wrap gap-1.5 py-1">
        {problems.map(({ tab, text, isCritical }) => (
          <li key={text}>
            <PageLink href={hostPagePath(name, tab)} className="flex min-h-6 items-center">
              <StatusLabel tone={isCritical ? 'critical' : 'warning'} pill>
                {text}
              </StatusLabel>
            </PageLink>
          </li>
        ))}
      </ul>
    );
  };
};
