import type { BackupRepository } from '@quorate/core/api/vm-backups';
import { useQuery } from '@tanstack/react-query';
import { Database, KeyRound } from 'lucide-react';
import { useState } from 'react';
import { CellLine } from '../../../components/cell-parts';
import { ComputeFailure, JobNotice, RowButton } from '../../../components/compute-components';
import { ConfirmDialog } from '../../../components/confirm-dialog';
import { Help } from '../../../components/help';
import { ListState } from '../../../components/list-state';
import { usePageContext } from '../../../components/page-context';
import { RelativeTime } from '../../../components/time-text';
import { useApi, useTRPC } from '../../../lib/api-context';
import { useComputeMutation } from '../../../lib/compute-queries';
import { formatBytes } from '../../../lib/format';
import { LIVE } from '../../../lib/query-options';
import { ActionMenu } from '../../../ui/action-menu';
import { Button } from '../../../ui/button';
import { CopyBlock } from '../../../ui/copy-block';
import { type Column, DataTable } from '../../../ui/data-table';
import { Dialog } from '../../../ui/dialog';
import { Empty } from '../../../ui/empty';
import { Panel } from '../../../ui/panel';
import { StatusLabel } from '../../../ui/status-label';
import { describeLocation } from './backup-destinations';

const COLUMNS: readonly Column<BackupRepository>[] = [
  {
    header: 'Repository',
    truncate: 'wide',
    cell: ({ place, isReadOnly }) => `${describeLocation(place)}${isReadOnly ? ' (read-only)' : ''}`,
    sortValue: ({ place }) => describeLocation(place),
  },
  { header: 'ID', truncate: 'normal', cell: ({ id }) => id },
  {
    header: 'Backups',
    cell: ({ backupCount }) => backupCount,
    sortValue: ({ backupCount }) => backupCount,
    isDescendingFirst: true,
  },
  {
    header: 'Size',
    cell: ({ sizeBytes }) => <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>,
    sortValue: ({ sizeBytes }) => sizeBytes,
    isDescendingFirst: true,
  },
  {
    header: 'Last prune',
    cell: ({ prunedAt }) =>
      prunedAt === null ? <span className="text-soft">Never</span> : <RelativeTime at={prunedAt} />,
    sortValue: ({ prunedAt }) => prunedAt,
    isDescendingFirst: true,
  },
  {
    header: 'Last check',
    cell: ({ lastCheck }) =>
      lastCheck === null ? <StatusLabel tone="neutral">not checked</StatusLabel> : <CheckResult {...lastCheck} />,
    sortValue: ({ lastCheck }) => lastCheck?.at,
    isDescendingFirst: true,
  },
];

/** Lists the restic repositories, with actions to check and prune a repository and to export its password. */
export const BackupRepositoriesPanel = () => {
  const api = useApi();
  const { disabledReasonFor } = usePageContext();
  const disabledReason = disabledReasonFor('operator');
  const query = useQuery(useTRPC().vmBackupRepositories.list.queryOptions(undefined, LIVE));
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
  const renderActions = (repository: BackupRepository) => {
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
      <>
        <RowButton
          verb="Check"
          name={`repository ${id}`}
          disabledReason={disabledReason}
          onClick={() => check.mutate({ id, readData: false })}
        />
        <ActionMenu name={`repository ${id}`} actions={actions} />
      </>
    );
  };
  const empty = <Empty icon={Database} title="No repositories yet" />;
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
      <Panel
        title="VM backup repositories"
        note={
          <Help
            topic="repositories"
            text="Quorate creates an encrypted restic repository when a destination is first used."
            to="guides/vm-backup-repositories"
          />
        }
        flush
      >
        <ListState query={query} subject="The repositories" isEmpty={repositories.length === 0} empty={empty}>
          <DataTable
            label="Repositories"
            rows={repositories}
            getRowId={({ id }) => id}
            columns={COLUMNS}
            actions={renderActions}
          />
          {repositories.map((repository) => (
            <Report key={repository.id} repository={repository} />
          ))}
        </ListState>
      </Panel>
      {exportId !== null && <ExportPasswordDialog id={exportId} onClose={() => setExportId(null)} />}
    </>
  );
};

type LastCheck = NonNullable<BackupRepository['lastCheck']>;

const describeScope = ({ isDaily, readData }: LastCheck): string => {
  if (isDaily) return 'Daily check';
  return readData ? 'All data' : 'Structure only';
};

const CheckResult = (check: LastCheck) => (
  <CellLine>
    <StatusLabel tone={check.isIntact ? 'ok' : 'critical'}>{check.isIntact ? 'intact' : 'corrupt'}</StatusLabel>
    <span className="text-soft">
      {describeScope(check)}, <RelativeTime at={check.at} />
    </span>
  </CellLine>
);

const Report = ({ repository: { id, lastCheck } }: { readonly repository: BackupRepository }) =>
  lastCheck?.isIntact === false && (
    <details className="border-t border-line px-4 py-1">
      <summary className="w-fit rounded-sm py-1 text-critical select-none">Report of repository {id}</summary>
      <pre className="pb-1 font-mono text-xs whitespace-pre-wrap wrap-anywhere">{lastCheck.output}</pre>
    </details>
  );

const ExportPasswordDialog = ({ id, onClose }: { readonly id: string; readonly onClose: () => void }) => {
  const [secret, setSecret] = useState<{ readonly url: string; readonly password: string } | null>(null);
  const title = 'Export the repository password';
  const warning = (
    <p>
      With this password and access to the destination, anyone can read all backups in the repository with restic. The
      export is recorded in the audit log.
    </p>
  );
  if (secret)
    return (
      <Dialog open onClose={onClose} title={title} footer={<Button onClick={onClose}>Done</Button>}>
        {warning}
        <CopyBlock label="Repository" text={secret.url} />
        <CopyBlock label="Password" text={secret.password} />
      </Dialog>
    );
  return (
    <ConfirmDialog
      title={title}
      alert={false}
      verb="Show password"
      icon={KeyRound}
      variant="primary"
      request={(api) => api.vmBackupRepositories.exportPassword.mutate}
      input={{ id }}
      errorTitle="Failed to export the password"
      onDone={(exported) => setSecret(exported)}
      onClose={onClose}
    >
      {warning}
    </ConfirmDialog>
  );
};

/** Shows the confirmation dialog while `id` is set, and afterward the progress of the job. */
const ChangePassword = ({ id, onClose }: { readonly id: string | null; readonly onClose: () => void }) => {
  const [jobId, setJobId] = useState<string | null>(null);
  if (id === null) return jobId && <JobNotice key={jobId} jobId={jobId} title="Changing the password" />;
  return (
    <ConfirmDialog
      title={`Change the password of repository ${id}?`}
      verb="Change password"
      icon={KeyRound}
      variant="primary"
      rule="admin"
      request={(api) => api.vmBackupRepositories.changePassword.mutate}
      input={{ id }}
      refresh="compute"
      errorTitle="Failed to change the password"
      onDone={(job) => {
        setJobId(job.jobId);
        onClose();
      }}
      onClose={onClose}
    >
      <p>
        Quorate generates a new password, and all exported passwords stop working. The backups are not encrypted again,
        so anyone who has already opened the repository can keep its master key.
      </p>
    </ConfirmDialog>
  );
};
