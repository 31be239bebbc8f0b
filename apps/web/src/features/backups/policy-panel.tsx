import { roleAllows } from '@quorate/core/access/role-allows';
import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import { useQuery } from '@tanstack/react-query';
import { Pencil } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { formatList, formatSpan } from '../../lib/format';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';
import { backupStatusQuery } from './backup-queries';
import { describeRetention } from './describe-retention';
import { type Rules, ruleNames } from './policy-draft';
import { ConfigOverrides } from './policy-fields';
import { backupPolicyQuery } from './policy-queries';

/**
 * Shows who set the cluster-wide backup policy and which replica configuration files override it, with buttons to edit
 * or reset the policy.
 */
export const PolicyPanel = () => {
  const { disabledReasonFor, currentUser } = usePageContext();
  const [, updateSearchParams] = useQueryParams();
  const query = useQuery(backupPolicyQuery(useTRPC()));
  const policy = query.data?.policy;
  return (
    <Panel
      title="Cluster backup policy"
      actions={
        <>
          {(policy?.source === 'cluster' || query.error) && (
            <Button
              size="small"
              variant="quiet"
              disabledReason={disabledReasonFor('admin')}
              onClick={() => updateSearchParams({ policy: 'files' })}
            >
              Reset policy
            </Button>
          )}
          <Button size="small" icon={Pencil} onClick={() => updateSearchParams({ policy: 'edit' })}>
            {roleAllows(currentUser.role, 'admin') ? 'Edit policy' : 'View policy'}
          </Button>
        </>
      }
    >
      {policy ? <PolicySummary policy={policy} /> : query.error ? null : <Skeleton className="h-10 w-full" />}
      {query.error && (
        <FailureNotice
          tone="warning"
          failure={toApiFailure(query.error)}
          errorTitle="Failed to load the backup policy"
        />
      )}
    </Panel>
  );
};

const PolicySummary = ({ policy }: { readonly policy: BackupPolicy }) => {
  const hosts = useQuery(backupStatusQuery(useTRPC())).data?.status.replicas;
  const active = hosts?.find(({ enabled }) => enabled);
  const retention = (active ?? hosts?.[0])?.retention;
  const pendingReplicas = policy.replicas.filter(({ isFollowing }) => !isFollowing).map(({ replica }) => replica);
  return (
    <div className="flex flex-col gap-3">
      <dl className="grid gap-x-6 gap-y-3 sm:grid-cols-3">
        <Fact name="Schedule">{active ? `Every ${formatSpan(active.intervalMs)}` : hosts && 'Off'}</Fact>
        <Fact name="Retention">{retention && describeRetention(retention)}</Fact>
        <Fact name="Set by">
          {policy.setAt === null ? (
            'The configuration of each host'
          ) : (
            <>
              {policy.setBy} at <TimeText at={policy.setAt} />
            </>
          )}
        </Fact>
      </dl>
      {policy.differing.length > 0 && (
        <p>
          <StatusLabel tone="warning">The hosts have different settings</StatusLabel> (
          {formatList(policy.differing.map((rule) => formatRuleName(rule)))}). Set a cluster-wide policy to apply the
          same settings to all hosts.
        </p>
      )}
      {pendingReplicas.length > 0 && (
        <p className="text-soft">The policy has not yet been applied on {formatList(pendingReplicas)}.</p>
      )}
      <ConfigOverrides replicas={policy.replicas} />
    </div>
  );
};

const formatRuleName = (rule: string): string =>
  rule in ruleNames ? ruleNames[rule as keyof Rules].toLowerCase() : rule;
