'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { QuorumReport } from '@quorate/core/cluster/reports';
import { Unlink } from 'lucide-react';
import { useEffect, useState } from 'react';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { capitalize, formatPlural, formatShortId } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { StatusLabel } from '../../ui/status-label';
import { describePartitionedTolerance, evaluateTolerance } from './severity';
import { VoteBar } from './vote-bar';

/** The overview's main panel, which shows how many failures the cluster can tolerate, with the voter counts. */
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
      className="flex flex-col gap-5 rounded-xl border border-line bg-surface p-5 shadow-panel"
    >
      <div className="flex flex-col items-start gap-2.5">
        <StatusLabel tone={isStale ? 'neutral' : verdict.tone} pill>
          {verdict.label}
          {isStale && (
            <span>
              as of <TimeText at={status.observedAt} />
            </span>
          )}
        </StatusLabel>
        <h1 className="text-2xl leading-tight font-semibold tracking-tight text-balance sm:text-[1.75rem]">
          {capitalize(quorum.summary)}
        </h1>
        <p className="max-w-prose text-soft">{explainTolerance(quorum)}</p>
        {partitionSummary !== null && (
          <p className="flex max-w-prose items-start gap-1.5 font-medium text-critical">
            <Unlink aria-hidden className="mt-0.5 size-4 shrink-0" />
            <span>
              Some Raft links are down. Current failure tolerance: {partitionSummary}.{' '}
              <PageLink href="/simulator" className="underline underline-offset-4">
                Open the failure simulator
              </PageLink>
            </span>
          </p>
        )}
      </div>
      <VoteBar quorum={quorum} learners={status.members.filter(({ role }) => role === 'learner').length} />
      <ClusterFacts status={status} />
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
    return 'There is only one copy of the cluster state. With three replicas, the cluster tolerates the failure of any one replica.';
  const missing = voters - reachable;
  if (missing > 0)
    return `${formatPlural(missing, 'voter')} ${missing === 1 ? 'is' : 'are'} unreachable. With all voters up, the cluster tolerates ${formatPlural(toleranceNominal, 'failure')}.`;
  if (toleranceNow === 0) return 'Every voter is required for quorum. Add a third replica to tolerate one failure.';
  return 'The cluster accepts writes as long as a majority of voters can reach each other.';
};

const ClusterFacts = ({ status }: { readonly status: ClusterStatus }) => (
  <dl className="mt-auto flex flex-wrap gap-x-6 gap-y-2 border-t border-line pt-4 text-xs">
    <Fact name="Raft term">{status.raftTerm}</Fact>
    <Fact name="Generation">{status.generation}</Fact>
    <div className="flex flex-col gap-0.5">
      <dt className="text-faint">CA fingerprint</dt>
      <dd className="-my-1 flex items-center gap-0.5 font-mono">
        <span title={status.caFingerprint}>{formatShortId(status.caFingerprint.replace(/^sha256:/, ''))}</span>
        <CopyButton text={status.caFingerprint} description="CA fingerprint" />
      </dd>
    </div>
  </dl>
);

const Fact = ({ name, children }: { readonly name: string; readonly children: string | number }) => (
  <div className="flex flex-col gap-0.5">
    <dt className="text-faint">{name}</dt>
    <dd className="font-medium tabular-nums">{children}</dd>
  </div>
);
