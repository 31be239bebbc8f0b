'use client';

import { roleAllows } from '@quorate/core/access/role-allows';
import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import { useQuery } from '@tanstack/react-query';
import { Pencil } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { TimeText } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { formatList } from '../../lib/format';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { ToneMark } from '../../ui/tone-mark';
import { type Rules, ruleNames } from './policy-draft';
import { SaidByFiles } from './policy-fields';
import { backupPolicyQuery } from './policy-queries';

/** What holds for backups, who says so, and what configuration files say themselves. */
export const PolicyPanel = () => {
  const { refusalFor, reader } = useFrame();
  const [, changeAddress] = useAddressQuery();
  const query = useQuery(backupPolicyQuery(useTRPC()));
  const policy = query.data?.policy;
  return (
    <Panel
      title="Policy"
      actions={
        <>
          {(policy?.source === 'cluster' || query.error) && (
            <Button
              size="small"
              look="quiet"
              disabledReason={refusalFor('admin')}
              onClick={() => changeAddress({ policy: 'files' })}
            >
              Reset policy
            </Button>
          )}
          <Button size="small" icon={Pencil} onClick={() => changeAddress({ policy: 'edit' })}>
            {roleAllows(reader.role, 'admin') ? 'Edit policy' : 'View policy'}
          </Button>
        </>
      }
    >
      {policy ? <PolicyWords policy={policy} /> : query.error ? null : <Skeleton className="h-24 w-full" />}
      {query.error && (
        <FailureNotice tone="warning" failure={readFailure(query.error)} what="Failed to load the backup policy" />
      )}
    </Panel>
  );
};

const PolicyWords = ({ policy }: { readonly policy: BackupPolicy }) => {
  const late = policy.replicas.filter(({ isFollowing }) => !isFollowing).map(({ replica }) => replica);
  return (
    <div className="flex flex-col gap-3">
      <p>
        {policy.setAt === null ? (
          'No cluster-wide policy is set. Each replica uses its own configuration file and the defaults.'
        ) : (
          <>
            The cluster-wide policy was set by {policy.setBy} at <TimeText at={policy.setAt} />.
          </>
        )}
      </p>
      {policy.differing.length > 0 && (
        <p>
          <ToneMark tone="warning">The replicas have different settings</ToneMark> (
          {formatList(policy.differing.map((rule) => nameOf(rule)))}). Set a cluster-wide policy to apply the same
          settings to all replicas.
        </p>
      )}
      {late.length > 0 && <p className="text-soft">The policy has not yet been applied on {formatList(late)}.</p>}
      <SaidByFiles replicas={policy.replicas} />
    </div>
  );
};

const nameOf = (rule: string): string => (rule in ruleNames ? ruleNames[rule as keyof Rules].toLowerCase() : rule);
