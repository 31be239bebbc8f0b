'use client';

import { useQuery } from '@tanstack/react-query';
import { FailureNotice } from '../../components/failure-notice';
import type { CurrentUser } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { getRecoveryStage } from './describe-recovery';
import { recoveryStatusQuery } from './recovery-queries';
import { RecoveryWizard } from './recovery-wizard';

/**
 * The content of the Disaster recovery page. It shows the quorum recovery wizard, or a note that no recovery is needed
 * if the cluster has quorum.
 */
export const RecoveryPanel = ({ currentUser }: { readonly currentUser: CurrentUser }) => {
  const query = useQuery(recoveryStatusQuery(useTRPC()));
  const status = query.data;
  if (!status) {
    if (!query.isError) return <Skeleton className="h-64 w-full" />;
    return (
      <FailureNotice
        failure={toApiFailure(query.error)}
        errorTitle="Failed to load the recovery status"
        tone="warning"
      />
    );
  }
  const stage = getRecoveryStage(status);
  if (stage === 'has-quorum') return <HasQuorumPanel />;
  return (
    <>
      {status.recovery?.outcome === 'failed' && !status.recovery.isPast && (
        <Notice tone="warning" role="status" title="The last recovery attempt failed">
          <p className="wrap-anywhere">{status.recovery.problem}</p>
          <p className="text-soft">Nothing was changed. {status.name} is still using its existing data.</p>
        </Notice>
      )}
      <RecoveryWizard status={status} stage={stage} isUnreachable={query.isError} currentUser={currentUser} />
    </>
  );
};

const linkClasses = 'font-medium text-accent underline underline-offset-4';

const HasQuorumPanel = () => (
  <Panel title="The cluster has quorum">
    <div className="flex max-w-prose flex-col gap-2 text-soft">
      <p>
        No recovery is needed. Use this page only if half or more of the voters are permanently lost, together with
        their disks.
      </p>
      <p>
        To prepare, you can{' '}
        <PageLink href="/" className={linkClasses}>
          see what happens if a host fails
        </PageLink>{' '}
        and{' '}
        <PageLink href="/backups" className={linkClasses}>
          check that your backups are verified
        </PageLink>
        . To return to an earlier state, restore a cluster backup.
      </p>
    </div>
  </Panel>
);
