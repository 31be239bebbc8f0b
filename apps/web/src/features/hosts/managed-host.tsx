import type { HostReport } from '@quorate/core/api/host-service';
import type { HostNetworkReport } from '@quorate/core/hosts/network/report';
import { useQuery } from '@tanstack/react-query';
import { ServerOff } from 'lucide-react';
import type { ReactNode } from 'react';
import { DocumentLink } from '../../components/document-link';
import { ReadFailure } from '../../components/failure-notice';
import { useTRPC } from '../../lib/api-context';
import { capitalizeSentence } from '../../lib/format';
import { LIVE } from '../../lib/query-options';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';

type ManagedHostProps = {
  readonly name: string;
  /** `problem` says why the host cannot be changed now, and is null if it can. */
  readonly children: (report: HostReport, problem: string | null, quorateVersion: string | null) => ReactNode;
  /** Renders the tab for a host of the lab, which has no report, but lists its disks, interfaces and updates. */
  readonly renderReadOnly?: (problem: string, network: HostNetworkReport) => ReactNode;
};

/** Follows the report of a host for one of its tabs, and shows why the report is missing or outdated. */
export const ManagedHost = ({ name, children, renderReadOnly }: ManagedHostProps) => {
  const { hosts } = useTRPC();
  const { data, error } = useQuery(hosts.get.queryOptions({ name }, LIVE));
  const enabled = data?.report === null && data.isOnline && renderReadOnly !== undefined;
  const network = useQuery(hosts.getNetwork.queryOptions({ name }, { enabled, retry: false }));
  const problem = data?.problem ? capitalizeSentence(data.problem) : null;
  if ((!data && !error) || network.isLoading) return <Skeleton className="h-40" />;
  if (enabled && problem && network.data)
    return (
      <>
        <Notice tone="info" title={`Read-only. ${problem}`} />
        {renderReadOnly(problem, network.data)}
      </>
    );
  return (
    <>
      <ReadFailure error={error} subject="The host" hasStaleData={data !== undefined} />
      {data?.report === null && (
        <Empty icon={ServerOff} title="Quorate does not manage this host">
          <p>{problem}</p>
          <DocumentLink to="guides/hosts">Host management guide</DocumentLink>
        </Empty>
      )}
      {data?.report && problem && (
        <Notice tone="warning" title="This is the last report of the host">
          {problem}
        </Notice>
      )}
      {data?.report && children(data.report, problem, data.quorateVersion)}
    </>
  );
};
