'use client';

import type { HostReport } from '@quorate/core/api/host-service';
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
};

/** Follows the report of a host for one of its tabs, and shows why the report is missing or outdated. */
export const ManagedHost = ({ name, children }: ManagedHostProps) => {
  const { data, error } = useQuery(useTRPC().hosts.get.queryOptions({ name }, LIVE));
  const problem = data?.problem ? capitalizeSentence(data.problem) : null;
  return (
    <>
      <ReadFailure error={error} subject="The host" hasStaleData={data !== undefined} />
      {!data && !error && <Skeleton className="h-40" />}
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
