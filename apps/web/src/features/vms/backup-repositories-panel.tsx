'use client';

import type { BackupRepository } from '@quorate/core/api/vm-backups';
import { useQuery } from '@tanstack/react-query';
import { Database, KeyRound } from 'lucide-react';
import { useState } from 'react';
import { ColumnHeads, ComputeFailure, JobNotice, RowButton } from '../../components/compute-components';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { ListState } from '../../components/list-state';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { POLL_MS, useComputeMutation } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { useApiMutation } from '../../lib/use-api-mutation';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { describeLocation } from './backup-destinations';

const COLUMNS = ['Repository', 'Backups', 'Size', 'Last prune', 'Last check'];

/** Lists the restic repositories, with actions to check and prune a repository and to export its password. */
export const BackupRepositoriesPanel = () => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const disabledReason = disabledReasonFor('operator');
  const query = useQuery(useTRPC().vmBackupRepositories.list.queryOptions(undefined, { refetchInterval: POLL_MS }));
  const repositories = query.data?.repositories ?? [];
  const [exportId, setExportId] = useState<string | null>(null);
  const [changeId, setChangeId] = useState<string | null>(null);
  const check = useComputeMutation({
    run: (input: { id: string; readData: boolean }, idempotency) =>
      api.vmBackupRepositories.check.mutate(input, idempotency),
  });
  const prune = useComputeMutation({
    run: (id: string, idempotency) => api.vmBackupRepositories.prune.mutate({ id }, idempotency),
  });
  const renderRow = (repository: BackupRepository) => {
    const { id, isReadOnly } = repository;
    const actions = [
      { label: 'Check all data', disabledReason, onSelect: () => check.mutate({ id, readData: true }) },
      {
        label: 'Prune unused data',
        disabledReason: isReadOnly ? 'The repository is read-only.' : disabledReason,
        onSelect: () => prune.mutate(id),
      },
      { label: 'Export password…', disabledReason: disabledReasonFor('admin'), onSelect: () => setExportId(id) },
      {
        label: 'Change password…',
        disabledReason: isReadOnly ? 'The repository is read-only.' : disabledReasonFor('admin'),
        onSelect: () => setChangeId(id),
      },
    ];
    return (
      <tr key={id}>
        <RepositoryCells repository={repository} />
        <ActionsCell>
          <RowButton
            verb="Check"
            name={`repository ${id}`}
            disabledReason={disabledReason}
            onClick={() => check.mutate({ id, readData: false })}
          />
          <ActionMenu name={`repository ${id}`} actions={actions} />
        </ActionsCell>
      </tr>
    );
  };
  const empty = (
    <Empty icon={Database} title="No repositories yet">
      <p className="max-w-prose">Quorate creates a repository when a backup destination is first used.</p>
    </Empty>
  );
  return (
    <>
      {check.data && (
        <JobNotice key={`check-${check.data.jobId}`} jobId={check.data.jobId} title="Checking the repository" />
      )}
      {prune.data && (
        <JobNotice key={`prune-${prune.data.jobId}`} jobId={prune.data.jobId} title="Pruning the repository" />
      )}
      <ChangePassword id={changeId} onClose={() => setChangeId(null)} />
      <ComputeFailure failure={check.failure} errorTitle="Failed to check the repository" />
      <ComputeFailure failure={prune.failure} errorTitle="Failed to prune the repository" />
      <Panel title="Backup repositories" note="Each destination has an encrypted restic repository." flush>
        <ListState query={query} subject="The repositories" isEmpty={repositories.length === 0} empty={empty}>
          <Table label="Repositories" head={<ColumnHeads names={COLUMNS} actions />}>
            {repositories.map(renderRow)}
          </Table>
        </ListState>
      </Panel>
      {exportId !== null && <ExportPasswordDialog id={exportId} onClose={() => setExportId(null)} />}
    </>
  );
};

const RepositoryCells = ({ repository }: { readonly repository: BackupRepository }) => {
  const { id, place, isReadOnly, backupCount, sizeBytes, prunedAt, lastCheck } = repository;
  return (
    <>
      <RowHead>
        {describeLocation(place)}
        <span className="block text-xs text-soft">
          <span className="font-mono">{id}</span>
          {isReadOnly && ', read-only'}
        </span>
      </RowHead>
      <Cell>{backupCount}</Cell>
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>
      </Cell>
      <Cell>{prunedAt === null ? <span className="text-soft">Never</span> : <RelativeTime at={prunedAt} />}</Cell>
      <Cell>
        {lastCheck === null ? <StatusLabel tone="neutral">not checked</StatusLabel> : <CheckResult {...lastCheck} />}
      </Cell>
    </>
  );
};

type LastCheck = NonNullable<BackupRepository['lastCheck']>;

const describeScope = ({ isDaily, readData }: LastCheck): string => {
  if (isDaily) return 'Daily check';
  return readData ? 'All data' : 'Structure only';
};

const CheckResult = (check: LastCheck) => (
  <>
    <StatusLabel tone={check.isIntact ? 'ok' : 'critical'}>{check.isIntact ? 'intact' : 'corrupt'}</StatusLabel>
    <span className="block text-xs text-soft">
      {describeScope(check)}, <RelativeTime at={check.at} />
    </span>
    {!check.isIntact && (
      <details className="mt-1.5 text-xs">
        <summary className="w-fit rounded-sm py-1 text-soft select-none">Report</summary>
        <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{check.output}</pre>
      </details>
    )}
  </>
);

const ExportPasswordDialog = ({ id, onClose }: { readonly id: string; readonly onClose: () => void }) => {
  const api = useApi();
  const { data, failure, isPending, mutate } = useApiMutation({
    run: (_input: undefined, idempotency) => api.vmBackupRepositories.exportPassword.mutate({ id }, idempotency),
  });
  const footer = (
    <>
      <Button onClick={onClose}>{data ? 'Done' : 'Cancel'}</Button>
      {!data && (
        <Button variant="primary" icon={KeyRound} busy={isPending} onClick={() => mutate(undefined)}>
          Show password
        </Button>
      )}
    </>
  );
  return (
    <Dialog open onClose={onClose} title="Export the repository password" footer={footer}>
      <p>
        With this password and access to the destination, anyone can read all backups in the repository with restic. The
        export is recorded in the audit log.
      </p>
      {data && <CopyBlock label="Repository" text={data.url} />}
      {data && <CopyBlock label="Password" text={data.password} />}
      <ComputeFailure failure={failure} errorTitle="Failed to export the password" />
    </Dialog>
  );
};

/** Shows the confirmation dialog while `id` is set, and afterward the progress of the job. */
const ChangePassword = ({ id, onClose }: { readonly id: string | null; readonly onClose: () => void }) => {
  const api = useApi();
  const disabledReason = usePageContext().disabledReasonFor('admin');
  const { data, failure, isPending, mutate } = useComputeMutation({
    run: (input: { id: string }, idempotency) => api.vmBackupRepositories.changePassword.mutate(input, idempotency),
    onSuccess: onClose,
  });
  if (id === null) return data ? <JobNotice key={data.jobId} jobId={data.jobId} title="Changing the password" /> : null;
  return (
    <ConfirmDialog
      title={`Change the password of repository ${id}?`}
      name={null}
      verb="Change password"
      icon={KeyRound}
      variant="primary"
      disabledReason={disabledReason}
      busy={isPending}
      failure={failure}
      errorTitle="Failed to change the password"
      onConfirm={() => mutate({ id })}
      onClose={onClose}
    >
      <p>
        Quorate generates a new password, and all exported passwords stop working. The backups are not encrypted again,
        so anyone who has already opened the repository can keep its master key.
      </p>
    </ConfirmDialog>
  );
};
