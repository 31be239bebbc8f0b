'use client';

import type { Host } from '@quorate/core/api/hosts';
import { describeUpdates, hasPendingRelease } from '@quorate/core/hosts/updates';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { LINK_CLASSES } from '../../components/compute-components';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice, ReadFailure } from '../../components/failure-notice';
import { hostPagePath } from '../../components/host-link';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useConflictReason } from '../../components/tasks/task-queries';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { capitalize, capitalizeSentence } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { StartOperationDialog } from './operation-dialogs';

const UpdateState = ({ problem, report, quorateVersion }: Host) => {
  if (problem !== null || report === null)
    return <span className="text-soft">{capitalizeSentence(problem ?? '')}</span>;
  const { updates } = report;
  const error = updates.readOnlyReason ?? updates.checkError;
  const needsAction = updates.security > 0 || updates.rebootReason !== null || updates.checkError !== null;
  const isCurrent =
    updates.pending === 0 &&
    !hasPendingRelease(updates, quorateVersion) &&
    updates.checkedAt !== null &&
    error === null &&
    !updates.isBusy;
  const calmTone = isCurrent ? 'ok' : 'neutral';
  return (
    <>
      <StatusLabel tone={needsAction ? 'warning' : calmTone}>
        {capitalize(describeUpdates(updates, quorateVersion))}
      </StatusLabel>
      {error && <span className="block text-xs text-soft wrap-anywhere">{capitalizeSentence(error)}</span>}
    </>
  );
};

const COLUMNS: Column<Host>[] = [
  {
    header: 'Host',
    cell: ({ name }) => (
      <PageLink
        href={hostPagePath(name, 'system')}
        aria-label={`System of ${name}`}
        className={`whitespace-nowrap ${LINK_CLASSES}`}
      >
        {name}
      </PageLink>
    ),
    sortValue: ({ name }) => name,
  },
  { header: 'Updates', cell: (host) => <UpdateState {...host} />, sortValue: ({ report }) => report?.updates.pending },
  {
    header: 'Last check',
    cell: ({ report }) => report?.updates.checkedAt && <RelativeTime at={report.updates.checkedAt} />,
  },
  { header: 'System', cell: ({ report }) => report?.system.operatingSystem },
  { header: 'Kernel', cell: ({ report }) => report?.system.kernel, sortValue: ({ report }) => report?.system.kernel },
];

/** Lists the pending updates of all hosts, and updates them. Only administrators may render it. */
export const UpdatesPanel = () => {
  const conflictReason = useConflictReason('hosts');
  const api = useApi();
  const trpc = useTRPC();
  const queryClient = useQueryClient();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const [openDialog, setOpenDialog] = useState<'update' | 'upgrade' | null>(null);
  const { data, error } = useQuery(trpc.hosts.list.queryOptions(undefined, LIVE));
  const check = useApiMutation({
    run: (input: { name?: string }, idempotency) => api.hostOperations.checkUpdates.mutate(input, idempotency),
    onSettled: () => queryClient.invalidateQueries(trpc.hosts.pathFilter()),
  });
  if (data === undefined) return <ReadFailure error={error} subject="The updates" hasStaleData={false} />;
  const lockedReason = disabledReason ?? conflictReason;
  const upgradeButton = (
    <Button size="small" disabledReason={lockedReason} onClick={() => setOpenDialog('upgrade')}>
      Upgrade Quorate…
    </Button>
  );
  const dialog = openDialog && (
    <StartOperationDialog target={{ kind: openDialog }} onClose={() => setOpenDialog(null)} />
  );
  if (data.items.every(({ report }) => report === null))
    return (
      <Panel
        title="Updates"
        actions={
          <>
            <DocumentLink to="guides/hosts">Host management guide</DocumentLink>
            {upgradeButton}
          </>
        }
      >
        <p className="text-soft">
          Quorate manages the operating system only on hosts that have its packages. It never changes the host of the
          lab or of a container.
        </p>
        {dialog}
      </Panel>
    );
  const buttons = (
    <>
      <Button size="small" disabledReason={disabledReason} busy={check.isPending} onClick={() => check.mutate({})}>
        Check for updates
      </Button>
      <Button size="small" disabledReason={lockedReason} onClick={() => setOpenDialog('update')}>
        Update all hosts…
      </Button>
      {upgradeButton}
    </>
  );
  return (
    <>
      <ReadFailure error={error} subject="The updates" hasStaleData />
      {check.failure && <FailureNotice failure={check.failure} errorTitle="Failed to check for updates" />}
      <Panel title="Updates" actions={buttons} flush>
        <DataTable label="Updates" rows={data.items} getRowId={({ name }) => name} columns={COLUMNS} />
      </Panel>
      {dialog}
    </>
  );
};
