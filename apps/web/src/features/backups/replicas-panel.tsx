import type { BackupStatus } from '@quorate/core/api/backups';
import type { ReactNode } from 'react';
import { TimeText } from '../../components/time-text';
import { formatBytes, formatSpan } from '../../lib/format';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { describeRetention } from './describe-retention';
import { TakeSnapshotButton } from './take-snapshot-button';

type Replica = BackupStatus['replicas'][number];

/** What holds on each replica, and how it last went. */
export const ReplicasPanel = ({ replicas }: { readonly replicas: readonly Replica[] }) => (
  <Panel title="Status by replica" flush>
    <ul aria-label="Status by replica" className="divide-y divide-line">
      {replicas.map((replica) => (
        <ReplicaItem key={replica.replica} replica={replica} />
      ))}
    </ul>
  </Panel>
);

/** How much the loss of all replicas would cost. */
export const ContinuousPanel = ({
  copy: { lagMs, isBehind, problem, replica, place, base },
}: {
  readonly copy: NonNullable<BackupStatus['continuous']>;
}) => (
  <Panel title="Continuous backup">
    <div className="flex flex-col gap-2">
      <ToneMark tone={isBehind ? 'warning' : problem === null ? 'ok' : 'info'}>
        {formatSpan(Math.ceil(lagMs / 1_000) * 1_000)} maximum lag
      </ToneMark>
      <dl className="grid grid-cols-[auto_minmax(0,1fr)] gap-x-3 gap-y-1 text-xs wrap-anywhere">
        {problem !== null && <Line name="Error">{problem}</Line>}
        <Line name="Uploaded by">{replica}</Line>
        <Line name="Destination">{place}</Line>
        {base !== null && <Line name="Base backup">{base}</Line>}
      </dl>
    </div>
  </Panel>
);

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
      <Line name="Directory">
        <code className="font-mono wrap-anywhere">{replica.dir}</code>
        {replica.freeBytes !== null && <span className="text-soft">, {formatBytes(replica.freeBytes)} free</span>}
      </Line>
      {replica.enabled && <Line name="Interval">{formatSpan(replica.intervalMs)}</Line>}
      <Line name="Retention">{describeRetention(replica.retention)}</Line>
      <Line name="Last backup">
        {replica.lastSuccessAt === null ? 'Never' : <TimeText at={replica.lastSuccessAt} />}
      </Line>
      {replica.nextAt !== null && (
        <Line name="Next backup">
          <TimeText at={replica.nextAt} />
        </Line>
      )}
      {replica.lastFailure && (
        <Line name="Last error">
          <Failure failure={replica.lastFailure} />
        </Line>
      )}
      {replica.offSite && (
        <Line name="Object store">
          <code className="font-mono wrap-anywhere">{replica.offSite.place}</code>,{' '}
          <Following going={replica.offSite} never="no uploads yet" last="last upload" />
        </Line>
      )}
      {replica.ping && (
        <Line name="Heartbeat">
          <Following going={replica.ping} never="Not sent yet" last="Last sent" />
        </Line>
      )}
    </dl>
  </li>
);

const Failure = ({ failure }: { readonly failure: NonNullable<Replica['lastFailure']> }) => (
  <>
    <TimeText at={failure.at} />: {failure.message} <span className="font-mono text-faint">{failure.code}</span>
  </>
);

type FollowingProps = { readonly going: NonNullable<Replica['ping']>; readonly never: string; readonly last: string };

/** How it goes with what follows a backup. */
const Following = ({ going, never, last }: FollowingProps) => (
  <>
    {going.lastSuccessAt === null ? (
      never
    ) : (
      <>
        {last} <TimeText at={going.lastSuccessAt} />
      </>
    )}
    {going.lastFailure && (
      <span className="block">
        <ToneMark tone="warning">Failed</ToneMark> <Failure failure={going.lastFailure} />
      </span>
    )}
  </>
);

const StateMark = ({ replica }: { readonly replica: Replica }) => {
  if (!replica.enabled)
    return (
      <ToneMark tone="neutral">
        <span className="whitespace-normal">Disabled (only stores copies from other replicas)</span>
      </ToneMark>
    );
  return replica.lastFailure ? (
    <ToneMark tone="critical">Last backup failed</ToneMark>
  ) : (
    <ToneMark tone="ok">Enabled</ToneMark>
  );
};

const Line = ({ name, children }: { readonly name: string; readonly children: ReactNode }) => (
  <>
    <dt className="text-faint">{name}</dt>
    <dd className="wrap-anywhere">{children}</dd>
  </>
);
