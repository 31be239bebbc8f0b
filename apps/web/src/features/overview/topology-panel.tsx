'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Suspense } from 'react';
import { formatShortId } from '../../lib/format';
import { createLazyComponent } from '../../lib/lazy-component';
import { CopyButton } from '../../ui/copy-button';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeLinks } from './describe-links';

const linkTable = createLazyComponent(() => import('./link-table').then((file) => file.LinkTable));

/** Shows the Raft links between the replicas. */
export const TopologyPanel = ({ status }: { readonly status: ClusterStatus }) => {
  const links = describeLinks(status);
  return (
    <Panel
      title="Topology"
      note={status.links.length === 0 ? undefined : 'Raft links and round-trip times'}
      actions={
        status.links.length === 0 ? undefined : (
          <StatusLabel tone={links.tone} pill>
            Links: {links.label}
          </StatusLabel>
        )
      }
    >
      {status.links.length === 0 ? (
        <p className="text-soft">There are no Raft links.</p>
      ) : (
        <Suspense>
          <linkTable.Component status={status} />
        </Suspense>
      )}
      <ClusterFacts status={status} />
    </Panel>
  );
};

const ClusterFacts = ({ status }: { readonly status: ClusterStatus }) => (
  <dl className="mt-4 flex flex-wrap gap-x-6 gap-y-2 border-t border-line pt-4 text-xs">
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
