'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import { Unlink } from 'lucide-react';
import { useEffect, useState } from 'react';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { capitalize, formatPlural } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { describePartitionedTolerance, evaluateTolerance } from './severity';
import { VoteBar } from './vote-bar';

/** Shows how many failures of replicas the control plane can tolerate, with the voter counts. */
export const TolerancePanel = ({ status, isStale }: { readonly status: ClusterStatus; readonly isStale: boolean }) => {
  const { quorum } = status;
  const partitionSummary = useStableMessage(describePartitionedTolerance(status));
  const verdict =
    partitionSummary === null || !quorum.hasQuorum
      ? evaluateTolerance(quorum)
      : ({ tone: 'warning', label: 'Links down' } as const);
  return (
    <section
      aria-label="Failure tolerance"
      className="grid items-center gap-x-8 gap-y-3 rounded-xl border border-line bg-surface px-4 py-3 shadow-panel md:grid-cols-[minmax(0,1fr)_auto]"
    >
      <div className="flex flex-col items-start gap-1">
        <div className="flex flex-wrap items-center gap-x-3 gap-y-1">
          <h2 className="text-sm font-semibold">Control plane: {capitalize(quorum.summary)}</h2>
          <StatusLabel tone={isStale ? 'neutral' : verdict.tone} pill>
            {verdict.label}
            {isStale && (
              <span>
                as of <TimeText at={status.observedAt} />
              </span>
            )}
          </StatusLabel>
        </div>
        <p className="max-w-prose text-xs text-soft">{explainTolerance(quorum)}</p>
        {partitionSummary !== null && (
          <p className="flex max-w-prose items-start gap-1.5 font-medium text-critical">
            <Unlink aria-hidden className="mt-0.5 size-4 shrink-0" />
            <span>
              Some Raft links are down. Current failure tolerance: {partitionSummary}.{' '}
              <PageLink href="/?show=topology" className="underline underline-offset-4">
                Show the links
              </PageLink>
            </span>
          </p>
        )}
      </div>
      <VoteBar quorum={quorum} learners={status.members.filter(({ role }) => role === 'learner').length} />
    </section>
  );
};

/**
 * How long a link must be down before it is reported. Members that restart one at a time, as in an upgrade, reconnect
 * within seconds.
 */
const LINK_DOWN_DELAY_MS = 5_000;

/**
 * Returns the message once it has been unchanged for `LINK_DOWN_DELAY_MS`. Returns null as soon as the message is null.
 */
const useStableMessage = (message: string | null): string | null => {
  const [stable, setStable] = useState<string | null>(null);
  useEffect(() => {
    const timer = setTimeout(() => setStable(message), message === null ? 0 : LINK_DOWN_DELAY_MS);
    return () => clearTimeout(timer);
  }, [message]);
  return message === null ? null : stable;
};

const explainTolerance = (quorum: QuorumReport): string => {
  const { voters, needed, reachable, toleranceNow, toleranceNominal } = quorum;
  if (!quorum.hasQuorum && (reachable >= needed || voters === 1))
    return 'Writes require a running etcd cluster with a leader. Reads may return stale data. No data is lost as long as the disks are intact.';
  if (!quorum.hasQuorum)
    return 'Too few voters are reachable to accept writes. Reads may return stale data. No data is lost as long as the disks are intact.';
  if (voters === 1)
    return 'There is only one copy of the cluster state. With three hosts, the cluster tolerates the failure of any one host.';
  const missing = voters - reachable;
  if (missing > 0)
    return `${formatPlural(missing, 'voter')} ${missing === 1 ? 'is' : 'are'} unreachable. With all voters up, the cluster tolerates ${formatPlural(toleranceNominal, 'failure')}.`;
  if (toleranceNow < toleranceNominal) return 'Two voters cannot reach each other.';
  if (toleranceNow === 0) return 'Every voter is required for quorum. Add a third host to tolerate one failure.';
  return 'The cluster accepts writes as long as a majority of voters can reach each other.';
};
