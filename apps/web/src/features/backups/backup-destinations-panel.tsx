// Shows where cluster backups are stored: the object store, and the directory of each host.

import { isUp } from '@quorate/core/cluster/member';
import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { describeObjectLock } from '@quorate/core/descriptions/object-lock';
import { useQuery } from '@tanstack/react-query';
import { ReadFailure } from '../../components/failure-notice';
import { Help } from '../../components/help';
import { usePageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { capitalizeSentence, formatBytes, formatSpan } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { type Column, DataTable } from '../../ui/data-table';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { WarningText } from '../../ui/warning-text';
import { backupStatusQuery } from './backup-queries';
import { describeRetention } from './describe-retention';
import { OperationsPanel } from './operations-panel';
import { TakeSnapshotButton } from './take-snapshot-button';

type Host = BackupStatus['replicas'][number];

const renderTime = (at: string | null) => (at === null ? 'Never' : <RelativeTime at={at} />);

/** Shows the result of a step that runs after a backup: the upload to the object store, or the heartbeat. */
const renderFollowUp = (status: Host['ping']) => {
  if (!status) return null;
  return status.lastFailure ? <StatusLabel tone="warning">Failed</StatusLabel> : renderTime(status.lastSuccessAt);
};

const renderState = ({ enabled, lastFailure, intervalMs }: Host, isDown: boolean) => {
  if (isDown) return <StatusLabel tone="critical">Host is down</StatusLabel>;
  if (!enabled) return <StatusLabel tone="neutral">Stores only copies</StatusLabel>;
  if (lastFailure) return <StatusLabel tone="critical">Last backup failed</StatusLabel>;
  return <StatusLabel tone="ok">Every {formatSpan(intervalMs)}</StatusLabel>;
};

const listColumns = (hosts: readonly Host[], isDown: (host: Host) => boolean): (Column<Host> | false)[] => [
  { header: 'Host', truncate: 'narrow', cell: ({ replica }) => replica },
  { header: 'Schedule', cell: (host) => renderState(host, isDown(host)) },
  { header: 'Directory', truncate: 'narrow', cell: ({ dir }) => dir },
  { header: 'Free', align: 'right', cell: ({ freeBytes }) => freeBytes !== null && formatBytes(freeBytes) },
  { header: 'Retention', truncate: 'narrow', cell: ({ retention }) => describeRetention(retention) },
  { header: 'Last backup', cell: ({ lastSuccessAt }) => renderTime(lastSuccessAt) },
  { header: 'Next backup', cell: ({ nextAt }) => nextAt !== null && <RelativeTime at={nextAt} isDeadline /> },
  hosts.some(({ offSite }) => offSite) && { header: 'Last upload', cell: ({ offSite }) => renderFollowUp(offSite) },
  hosts.some(({ ping }) => ping) && { header: 'Heartbeat', cell: ({ ping }) => renderFollowUp(ping) },
];

const listFailures = ({ replica, lastFailure, offSite, ping }: Host): string[] =>
  Object.entries({ backup: lastFailure, upload: offSite?.lastFailure, heartbeat: ping?.lastFailure }).flatMap(
    ([step, failure]) => (failure ? `The last ${step} of ${replica} failed: ${failure.message} (${failure.code})` : []),
  );

export const ClusterBackupDestinations = () => {
  const [params, updateParams] = useQueryParams();
  const query = useQuery(backupStatusQuery(useTRPC()));
  const { members } = usePageContext().status;
  const isDown = ({ replica }: Host) => members.some((member) => member.name === replica && !isUp(member));
  const status = query.data?.status;
  const failure = <ReadFailure error={query.error} subject="The backup status" hasStaleData={status !== undefined} />;
  if (!status) return query.error ? failure : <Skeleton className="h-40" />;
  const hosts = status.replicas;
  return (
    <>
      {failure}
      <ObjectStorePanel status={status} />
      <Panel title="Cluster backups by host" flush>
        <DataTable
          label="Cluster backups by host"
          rows={hosts}
          getRowId={({ replica }) => replica}
          columns={listColumns(hosts, isDown)}
          actions={(host) => !isDown(host) && <TakeSnapshotButton replica={host.replica} size="small" />}
        />
        {hosts.flatMap(listFailures).map((text) => (
          <p key={text} className="border-t border-line px-4 py-2">
            <WarningText>{text}</WarningText>
          </p>
        ))}
      </Panel>
      <OperationsPanel
        trackedJobId={params.get('job')}
        onDismiss={() => updateParams({ job: null })}
        onOpen={(name) => navigate(pageLink('/backups', { name }))}
      />
    </>
  );
};

const ObjectStorePanel = ({ status: { replicas, continuous, objectLock } }: { readonly status: BackupStatus }) => {
  const [, updateParams] = useQueryParams();
  const places = new Set([...replicas.map(({ offSite }) => offSite?.place), continuous?.place, objectLock?.place]);
  const text = 'Only the backups in an S3 bucket survive the loss of all hosts. It stores VM and cluster backups.';
  return (
    <Panel
      title="Object store"
      note={<Help topic="the object store" text={text} to="guides/off-site-backups" />}
      actions={
        <Button size="small" onClick={() => updateParams({ policy: 'edit' })}>
          Configure…
        </Button>
      }
    >
      <dl className="grid gap-x-6 gap-y-3 wrap-anywhere sm:grid-cols-3">
        <Fact name="Bucket">{[...places].filter(Boolean).join(', ') || 'None'}</Fact>
        <Fact name="Continuous backup">{continuous ? <Continuous copy={continuous} /> : 'Off'}</Fact>
        <Fact name="Object Lock">{objectLock ? <ObjectLock status={objectLock} /> : 'Off'}</Fact>
      </dl>
    </Panel>
  );
};

/** The lag is the maximum data loss if all hosts were lost now. */
const Continuous = ({ copy }: { readonly copy: NonNullable<BackupStatus['continuous']> }) => {
  const { lagMs, isBehind, problem, replica, base } = copy;
  const tone = problem === null ? 'ok' : 'info';
  return (
    <>
      <StatusLabel tone={isBehind ? 'warning' : tone}>
        {formatSpan(Math.ceil(lagMs / 1_000) * 1_000)} maximum lag
      </StatusLabel>
      <Help topic="continuous backup" text={`Uploaded by ${replica}. Base backup: ${base ?? 'none yet'}.`} />
      {problem !== null && <WarningText>{capitalizeSentence(problem)}</WarningText>}
    </>
  );
};

const ObjectLock = ({ status }: { readonly status: NonNullable<BackupStatus['objectLock']> }) => {
  const { rule, locks, problems } = describeObjectLock(status);
  const state =
    locks === null ? ({ tone: 'info', label: 'Locking' } as const) : ({ tone: 'ok', label: 'Locked' } as const);
  const { tone, label } = problems.length > 0 ? ({ tone: 'warning', label: 'Needs attention' } as const) : state;
  return (
    <>
      <StatusLabel tone={tone}>{label}</StatusLabel>
      <span className="block text-soft">{rule}</span>
      {locks !== null && <span className="block text-soft">{locks}</span>}
      {problems.length > 0 && <WarningText>{problems.join(' ')}</WarningText>}
    </>
  );
};
