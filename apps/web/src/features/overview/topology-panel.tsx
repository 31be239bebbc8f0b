'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Suspense } from 'react';
import { TopologyDrawing } from '../../components/topology/topology-drawing';
import { formatShortId } from '../../lib/format';
import { createLazyComponent, useDeferredRender } from '../../lib/lazy-component';
import { navigate } from '../../lib/navigate';
import { CopyButton } from '../../ui/copy-button';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeDrawing, describeLinks, drawStatus } from './draw-status';

const linkTable = createLazyComponent(() => import('./link-table').then((file) => file.LinkTable));

/** More replicas would overlap in the diagram. etcd recommends at most seven voters. */
const MAX_DIAGRAM_REPLICAS = 9;

/** Shows the replicas and their Raft links as a diagram, with a table as the text alternative. */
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
      {status.members.length > MAX_DIAGRAM_REPLICAS ? (
        <p className="text-soft">
          The diagram is limited to {MAX_DIAGRAM_REPLICAS} replicas. The Replicas page lists all {status.members.length}
          .
        </p>
      ) : (
        <TopologyDrawing
          {...drawStatus(status)}
          label={describeDrawing(status)}
          onNode={(id) => navigate(`/replicas?id=${id}`)}
        />
      )}
      {status.links.length > 0 && <LinkDetails status={status} />}
      <ClusterFacts status={status} />
    </Panel>
  );
};

const LinkDetails = ({ status }: { readonly status: ClusterStatus }) => {
  const isShown = useDeferredRender(linkTable);
  return (
    <details className="group mt-3 -mb-1">
      <summary className="w-fit rounded-sm text-xs text-soft underline-offset-4 select-none hover:underline">
        Show links as a table
      </summary>
      <div className="mt-2 rounded-lg border border-line">
        <Suspense>{isShown && <linkTable.Component status={status} />}</Suspense>
      </div>
    </details>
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
