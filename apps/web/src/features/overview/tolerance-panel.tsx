'use client';

import type { ClusterStatus, QuorumReport } from '@quorate/core/api/cluster';
import { Unlink } from 'lucide-react';
import { useEffect, useState } from 'react';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { capitalise, formatPlural, formatShortId } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { ToneMark } from '../../ui/tone-mark';
import { describeCutTolerance, judgeTolerance } from './severity';
import { VoteBar } from './vote-bar';

/** The first thing to read: what this cluster survives, in words, then in figures. */
export const TolerancePanel = ({ status, isStale }: { readonly status: ClusterStatus; readonly isStale: boolean }) => {
  const { quorum } = status;
  const cutWords = useLasting(describeCutTolerance(status));
  const verdict =
    cutWords === null || !quorum.hasQuorum
      ? judgeTolerance(quorum)
      : ({ tone: 'warning', words: 'Links down' } as const);
  return (
    <section
      aria-label="Failure tolerance"
      className="flex flex-col gap-5 rounded-xl border border-line bg-surface p-5 shadow-panel"
    >
      <div className="flex flex-col items-start gap-2.5">
        <ToneMark tone={isStale ? 'neutral' : verdict.tone} pill>
          {verdict.words}
          {isStale && (
            <span>
              as of <TimeText at={status.observedAt} />
            </span>
          )}
        </ToneMark>
        <h1 className="text-2xl leading-tight font-semibold tracking-tight text-balance sm:text-[1.75rem]">
          {capitalise(quorum.summary)}
        </h1>
        <p className="max-w-prose text-soft">{explainTolerance(quorum)}</p>
        {cutWords !== null && (
          <p className="flex max-w-prose items-start gap-1.5 font-medium text-critical">
            <Unlink aria-hidden className="mt-0.5 size-4 shrink-0" />
            <span>
              Some Raft links are down. Current failure tolerance: {cutWords}.{' '}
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

/** Members that restart one after the other, as in an upgrade, find each other again within seconds: no link is cut then. */
const RELINKED_WITHIN_MS = 5_000;

/** The words once they have held for a while; null sooner. */
const useLasting = (words: string | null): string | null => {
  const [lasting, setLasting] = useState<string | null>(null);
  useEffect(() => {
    const timer = setTimeout(() => setLasting(words), words === null ? 0 : RELINKED_WITHIN_MS);
    return () => clearTimeout(timer);
  }, [words]);
  return words === null ? null : lasting;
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
        <CopyButton text={status.caFingerprint} what="CA fingerprint" />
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
