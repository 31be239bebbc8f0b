'use client';

import { useQuery } from '@tanstack/react-query';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { useTRPC } from '../../lib/api-context';
import { toApiFailure } from '../../lib/api-failure';
import { capitalizeSentence } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

/** Shows whether a host can be rebooted without losing quorum or stopping a VM. Empty for a host without a replica. */
export const RebootPanel = ({ name }: { readonly name: string }) => {
  const member = usePageContext().status.members.find((candidate) => candidate.name === name);
  return (
    member && (
      <Panel
        title="Reboot check"
        actions={<DocumentLink to="guides/hosts#check-whether-a-reboot-is-safe">Maintenance guide</DocumentLink>}
      >
        <RebootVerdict id={member.id} />
      </Panel>
    )
  );
};

const RebootVerdict = ({ id }: { readonly id: string }) => {
  const { data, error } = useQuery(useTRPC().cluster.rebootSafe.queryOptions({ id }, { ...LIVE, gcTime: 0 }));
  // An earlier result must not be shown after a failed check, because it may no longer be true.
  if (error) return <FailureNotice tone="warning" failure={toApiFailure(error)} errorTitle="The result is unknown" />;
  if (!data) return <Skeleton className="h-6" />;
  if (data.isSafe)
    return (
      <p className="flex flex-wrap items-center gap-x-3 gap-y-1">
        <StatusLabel tone="ok">Safe to reboot</StatusLabel>
        <span className="text-soft">Quorum is kept, and no VM is stopped.</span>
      </p>
    );
  return (
    <>
      <StatusLabel tone="warning">Not safe to reboot</StatusLabel>
      <ul className="mt-2 flex list-disc flex-col gap-1 pl-5 text-soft wrap-anywhere">
        {data.reasons.map((reason) => (
          <li key={reason}>{capitalizeSentence(reason)}</li>
        ))}
      </ul>
    </>
  );
};
