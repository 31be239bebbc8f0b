'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { isUp } from '@quorate/core/cluster/member';
import { FailureFacts } from '../../components/failure-notice';
import { memberLabel } from '../../components/member-label';
import { PageLink } from '../../components/page-link';
import { ReplicaLink } from '../../components/replica-link';
import { TimeText } from '../../components/time-text';
import type { ApiFailure } from '../../lib/api-failure';
import { formatList, formatPlural } from '../../lib/format';
import { Notice } from '../../ui/notice';

/** What to expect while all replicas change over, on every page. */
export const RestoreBanner = () => (
  <Notice tone="info" role="status" title="A restore of the whole cluster is under way">
    <p>
      The replicas restart with the other data. Nothing can be written for some seconds, and this page may ask you to sign in again; it goes on by itself.{' '}
      <PageLink href="/backups" className="font-medium text-accent underline underline-offset-4">
        See how far it is
      </PageLink>
    </p>
  </Notice>
);

/** Writes are refused, and why; nothing while there is a quorum. */
export const QuorumBanner = ({ status }: { readonly status: ClusterStatus }) => {
  if (status.quorum.hasQuorum) return null;
  const { voters, needed, reachable } = status.quorum;
  const down = status.members.filter((member) => member.role === 'voter' && !isUp(member)).map(memberLabel);
  const condition = status.conditions.find(({ code }) => code === 'NO_QUORUM');
  // Neither starting a replica nor disaster recovery helps when all the replicas that are needed are running.
  if (condition && (reachable >= needed || (voters === 1 && status.servedBy.role === 'voter')))
    return (
      <Notice tone="critical" role="alert" title={condition.title}>
        <p>
          {condition.why} {condition.remedy}
        </p>
      </Notice>
    );
  return (
    <Notice tone="critical" role="alert" title="No quorum: every write is refused">
      <p>
        {formatPlural(reachable, 'voter')} of {voters} can be reached and {needed} are needed. This page shows what {status.servedBy.name} knows; reads may be
        old.{' '}
        {down.length > 0 &&
          `Start ${formatList(down, down.length > needed - reachable ? 'or' : 'and')}: writes return as soon as ${formatPlural(needed - reachable, 'more voter')} ${needed - reachable === 1 ? 'is' : 'are'} back.`}{' '}
        <PageLink href="/recovery" className="font-medium text-accent underline underline-offset-4">
          They are gone for good
        </PageLink>
      </p>
    </Notice>
  );
};

/** Says that replicas respond slowly. It disables nothing, because the cluster still accepts writes. */
export const SlowBanner = ({ status }: { readonly status: ClusterStatus }) => {
  const condition = status.conditions.find(({ code }) => code === 'REPLICAS_SLOW');
  if (condition === undefined) return null;
  return (
    <Notice tone="warning" role="status" title={condition.title}>
      <p>{condition.why}</p>
    </Notice>
  );
};

type StaleBannerProps = { readonly status: ClusterStatus; readonly failure: ApiFailure | null };

/** What is shown is no longer current: since when, why, and where else to look. */
export const StaleBanner = ({ status, failure }: StaleBannerProps) => {
  const others = status.members.flatMap((member) => (member.isSelf || member.publicUrl === null ? [] : [{ ...member, publicUrl: member.publicUrl }]));
  return (
    <Notice
      tone="warning"
      role="alert"
      title={
        <>
          Not current: as of <TimeText at={status.observedAt} />
        </>
      }
    >
      <p>
        {failure ? `${failure.message} ${failure.hint}` : `${status.servedBy.name} has stopped sending.`} The page keeps trying.
        {others.length > 0 && ' The same page is on: '}
        {others.map((member, index) => (
          <span key={member.id}>
            {index > 0 && ', '}
            <ReplicaLink publicUrl={member.publicUrl}>{memberLabel(member)}</ReplicaLink>
          </span>
        ))}
      </p>
      {failure && <FailureFacts failure={failure} />}
    </Notice>
  );
};
