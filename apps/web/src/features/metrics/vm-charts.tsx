import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { hostPagePath } from '../../components/host-link';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { useIsMember } from '../../lib/project-context';
import { HistoryPanel } from './history-panel';
import { buildHistoryCharts, VM_CHARTS } from './history-series';
import { toPeriodInput, withPeriod } from './period';
import { useMarks } from './use-marks';
import { PERIOD_QUERY, usePeriod } from './use-period';

/** Charts the history of a VM, and links to the charts of its hosts for the same period. */
export const VmCharts = ({ vm }: { readonly vm: Vm }) => {
  const { id, fullName: name } = vm.metadata;
  const { period, setPeriod } = usePeriod();
  const query = useQuery(useTRPC().history.vm.queryOptions({ name, ...toPeriodInput(period) }, PERIOD_QUERY));
  const charts = useMemo(() => buildHistoryCharts(VM_CHARTS, query.data), [query.data]);
  const marks = useMarks({ kind: 'vm', id, name }, period);
  const isMember = useIsMember();
  const hosts = query.data?.hosts ?? [];
  const hostLinks = hosts.map((host) => (
    <PageLink key={host} href={withPeriod(hostPagePath(host), period)} className={LINK_CLASSES}>
      Load of {host}
    </PageLink>
  ));
  return (
    <HistoryPanel
      title="Metrics"
      note={!isMember && hostLinks}
      emptyText="The first values appear two minutes after the VM starts."
      {...{ query, charts, marks, period, setPeriod }}
    />
  );
};
