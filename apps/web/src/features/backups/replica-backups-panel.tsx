// The side panels of the Backups page that show the status of each replica, continuous backup and Object Lock.

import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import { describeObjectLock } from '@quorate/core/descriptions/object-lock';
import type { ReactNode } from 'react';
import { TimeText } from '../../components/time-text';
import { formatBytes, formatSpan } from '../../lib/format';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeRetention } from './describe-retention';
import { TakeSnapshotButton } from './take-snapshot-button';

type Replica = BackupStatus['replicas'][number];

/** Shows each replica's backup settings and the result of its last backup. */
export const ReplicaBackupsPanel = ({ replicas }: { readonly replicas: readonly Replica[] }) => (
  <Panel title="Status by replica" flush>
    <ul aria-label="Status by replica" className="divide-y divide-line">
      {replicas.map((replica) => (
        <ReplicaItem key={replica.replica} replica={replica} />
      ))}
    </ul>
  </Panel>
);

/** Shows the status of continuous backup. The lag is the maximum data loss if all replicas were lost now. */
export const ContinuousPanel = ({
  copy: { lagMs, isBehind, problem, replica, place, base },
}: {
  readonly copy: NonNullable<BackupStatus['continuous']>;
}) => (
  <Panel title="Continuous backup">
    <div className="flex flex-col gap-2">
      <StatusLabel tone={isBehind ? 'warning' : problem === null ? 'ok' : 'info'}>
        {formatSpan(Math.ceil(lagMs / 1_000) * 1_000)} maximum lag
      </StatusLabel>
      <dl className="grid grid-cols-[auto_minmax(0,1fr)] gap-x-3 gap-y-1 text-xs wrap-anywhere">
        {problem !== null && <DetailRow name="Error">{problem}</DetailRow>}
        <DetailRow name="Uploaded by">{replica}</DetailRow>
        <DetailRow name="Destination">{place}</DetailRow>
        {base !== null && <DetailRow name="Base backup">{base}</DetailRow>}
      </dl>
    </div>
  </Panel>
);

/** Shows how long the objects in the bucket are locked, and why the protection is incomplete. */
export const ObjectLockPanel = ({ status }: { readonly status: NonNullable<BackupStatus['objectLock']> }) => {
  const { rule, locks, problems } = describeObjectLock(status);
  return (
    <Panel title="Object Lock">
      <div className="flex flex-col gap-2">
        {problems.length > 0 ? (
          <StatusLabel tone="warning">Needs attention</StatusLabel>
        ) : (
          <StatusLabel tone={locks === null ? 'info' : 'ok'}>{locks === null ? 'Locking' : 'Locked'}</StatusLabel>
        )}
        <dl className="grid grid-cols-[auto_minmax(0,1fr)] gap-x-3 gap-y-1 text-xs wrap-anywhere">
          {problems.length > 0 && <DetailRow name="Problem">{problems.join(' ')}</DetailRow>}
          <DetailRow name="Setting">{rule}</DetailRow>
          {locks !== null && <DetailRow name="Locks">{locks}</DetailRow>}
          {status.place !== null && <DetailRow name="Destination">{status.place}</DetailRow>}
        </dl>
      </div>
    </Panel>
  );
};

const ReplicaItem = ({ replica }: { readonly replica: Replica }) => (
  <li aria-label={replica.replica} className="flex flex-col gap-2 px-4 py-3">
    <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
      <h3 className="font-medium">{replica.replica}</h3>
      <StateMark replica={replica} />
      <div className="ml-auto">
        <TakeSnapshotButton replica={replica.replica} size="small" />
      </div>
    </div>
    <dl className="grid grid-cols-[auto_minmax(0,1fr)] gap-x-3 gap-y-1 text-xs">
      <DetailRow name="Directory">
        <code className="font-mono wrap-anywhere">{replica.dir}</code>
        {replica.freeBytes !== null && <span className="text-soft">, {formatBytes(replica.freeBytes)} free</span>}
      </DetailRow>
      {replica.enabled && <DetailRow name="Interval">{formatSpan(replica.intervalMs)}</DetailRow>}
      <DetailRow name="Retention">{describeRetention(replica.retention)}</DetailRow>
      <DetailRow name="Last backup">
        {replica.lastSuccessAt === null ? 'Never' : <TimeText at={replica.lastSuccessAt} />}
      </DetailRow>
      {replica.nextAt !== null && (
        <DetailRow name="Next backup">
          <TimeText at={replica.nextAt} />
        </DetailRow>
      )}
      {replica.lastFailure && (
        <DetailRow name="Last error">
          <Failure failure={replica.lastFailure} />
        </DetailRow>
      )}
      {replica.offSite && (
        <DetailRow name="Object store">
          <code className="font-mono wrap-anywhere">{replica.offSite.place}</code>,{' '}
          <FollowUpStatus status={replica.offSite} neverLabel="no uploads yet" lastLabel="last upload" />
        </DetailRow>
      )}
      {replica.ping && (
        <DetailRow name="Heartbeat">
          <FollowUpStatus status={replica.ping} neverLabel="Not sent yet" lastLabel="Last sent" />
        </DetailRow>
      )}
    </dl>
  </li>
);

const Failure = ({ failure }: { readonly failure: NonNullable<Replica['lastFailure']> }) => (
  <>
    <TimeText at={failure.at} />: {failure.message} <span className="font-mono text-faint">{failure.code}</span>
  </>
);

type FollowUpStatusProps = {
  readonly status: NonNullable<Replica['ping']>;
  readonly neverLabel: string;
  readonly lastLabel: string;
};

/** Shows the last success and failure of a step that runs after a backup: the object store upload or the heartbeat. */
const FollowUpStatus = ({ status, neverLabel, lastLabel }: FollowUpStatusProps) => (
  <>
    {status.lastSuccessAt === null ? (
      neverLabel
    ) : (
      <>
        {lastLabel} <TimeText at={status.lastSuccessAt} />
      </>
    )}
    {status.lastFailure && (
      <span className="block">
        <StatusLabel tone="warning">Failed</StatusLabel> <Failure failure={status.lastFailure} />
      </span>
    )}
  </>
);

const StateMark = ({ replica }: { readonly replica: Replica }) => {
  if (!replica.enabled)
    return (
      <StatusLabel tone="neutral">
        <span className="whitespace-normal">Disabled (only stores copies from other replicas)</span>
      </StatusLabel>
    );
  return replica.lastFailure ? (
    <StatusLabel tone="critical">Last backup failed</StatusLabel>
  ) : (
    <StatusLabel tone="ok">Enabled</StatusLabel>
  );
};

const DetailRow = ({ name, children }: { readonly name: string; readonly children: ReactNode }) => (
  <>
    <dt className="text-faint">{name}</dt>
    <dd className="wrap-anywhere">{children}</dd>
  </>
);
