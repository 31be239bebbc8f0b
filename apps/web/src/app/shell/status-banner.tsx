// The messages that `AppFrame` adds to the status line on every page when the cluster has a problem.

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { isUp } from '@quorate/core/cluster/member';
import { FailureDetails } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { PageLink } from '../../components/page-link';
import { ReplicaLink } from '../../components/replica-link';
import { StatusMessage } from '../../components/status-line';
import { TextWithTimes } from '../../components/text-with-times';
import { TimeText } from '../../components/time-text';
import type { ApiFailure } from '../../lib/api-failure';
import { formatList, formatPlural } from '../../lib/format';
import { pageLink } from '../../lib/page-link';

/** Explains what to expect while a cluster restore restarts all replicas. */
export const RestoreBanner = () => (
  <StatusMessage topic="outage" tone="info" role="status" title="A cluster restore is in progress">
    <p>
      Quorate is restarting with the restored data. The cluster is read-only for a few seconds, and you may need to sign
      in again. The dashboard reconnects automatically.{' '}
      <PageLink href={pageLink('/backups')} className="font-medium text-accent underline underline-offset-4">
        View progress
      </PageLink>
    </p>
  </StatusMessage>
);

/** Reports the loss of quorum to a member, who cannot repair the cluster. */
export const ReadOnlyBanner = () => (
  <StatusMessage topic="outage" tone="critical" role="alert" title="The cluster is temporarily read-only">
    <p>The dashboard reconnects automatically. If the problem persists, contact an administrator.</p>
  </StatusMessage>
);

/** Explains why the cluster is read-only. Renders nothing while the cluster has quorum. */
export const QuorumBanner = ({ status }: { readonly status: ClusterStatus }) => {
  if (status.quorum.hasQuorum) return null;
  const { voters, needed, reachable } = status.quorum;
  const down = status.members.filter((member) => member.role === 'voter' && !isUp(member)).map(memberLabel);
  const healthCheck = status.healthChecks.find(({ code }) => code === 'NO_QUORUM');
  const isOwnEtcdDown = status.members.some((member) => member.isSelf && member.role === 'voter' && !isUp(member));
  // Starting a host does not help if enough are running, or if this host's own etcd is stopped, as during a recovery.
  if (healthCheck && (reachable >= needed || isOwnEtcdDown || (voters === 1 && status.servedBy.role === 'voter')))
    return (
      <StatusMessage topic="outage" tone="critical" role="alert" title={healthCheck.title}>
        <p>
          <TextWithTimes text={`${healthCheck.impact} ${healthCheck.remedy}`} steps={healthCheck.steps} />
        </p>
      </StatusMessage>
    );
  const isAlone = status.quorum.isIsolated === true;
  const title = isAlone ? 'No quorum: this host cannot reach the other hosts' : 'No quorum: the cluster is read-only';
  return (
    <StatusMessage topic="outage" tone="critical" role="alert" title={title}>
      <p>
        {isAlone && 'Try the dashboard of another host first. '}
        {voters > 0 &&
          `${reachable} of ${formatPlural(voters, 'voter')} ${reachable === 1 ? 'is' : 'are'} reachable, and quorum requires ${needed}. `}
        Data shown by {status.servedBy.name} may be out of date.{' '}
        {down.length > 0 &&
          `Start or reconnect ${formatList(down, down.length > needed - reachable ? 'or' : 'and')} to restore quorum.`}{' '}
        If the failed hosts cannot be restarted,{' '}
        <PageLink href={pageLink('/recovery')} className="font-medium text-accent underline underline-offset-4">
          recover the cluster
        </PageLink>
        .
      </p>
    </StatusMessage>
  );
};

type StaleBannerProps = { readonly status: ClusterStatus; readonly failure: ApiFailure | null };

/** Warns that the displayed data is stale, with the time of the last update, the cause and links to other replicas. */
export const StaleBanner = ({ status, failure }: StaleBannerProps) => {
  const others = status.members.flatMap((member) =>
    member.isSelf || member.publicUrl === null ? [] : [{ ...member, publicUrl: member.publicUrl }],
  );
  return (
    <StatusMessage
      topic="outage"
      tone="warning"
      role="alert"
      title={
        <>
          The displayed data is out of date. Last update: <TimeText at={status.observedAt} />
        </>
      }
    >
      <p>
        {failure ? `${failure.message} ${failure.hint}` : `${status.servedBy.name} has stopped sending updates.`} The
        dashboard keeps retrying.
        {others.length > 0 && ' You can also open the dashboard on another host: '}
        {others.map((member, index) => (
          <span key={member.id}>
            {index > 0 && ', '}
            <ReplicaLink publicUrl={member.publicUrl}>{memberLabel(member)}</ReplicaLink>
          </span>
        ))}
      </p>
      {failure && <FailureDetails failure={failure} />}
    </StatusMessage>
  );
};
