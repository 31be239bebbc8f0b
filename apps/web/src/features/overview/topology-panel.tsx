'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Suspense } from 'react';
import { TopologyDrawing } from '../../components/topology/topology-drawing';
import { createLazyPart, useTurn } from '../../lib/lazy-part';
import { navigate } from '../../lib/navigate';
import { Panel } from '../../ui/panel';
import { ToneMark } from '../../ui/tone-mark';
import { describeDrawing, describeLinks, drawStatus } from './draw-status';

const linkTable = createLazyPart(() => import('./link-table').then((file) => file.LinkTable));

/** More would lie on top of each other; etcd itself advises against more than seven voters. */
const MOST_DRAWN = 9;

/** Replicas and the Raft links between them, drawn, and as a table for those who read. */
export const TopologyPanel = ({ status }: { readonly status: ClusterStatus }) => {
  const links = describeLinks(status);
  return (
    <Panel
      title="Topology"
      note={status.links.length === 0 ? undefined : 'Raft links and round-trip times'}
      actions={
        status.links.length === 0 ? undefined : (
          <ToneMark tone={links.tone} pill>
            Links: {links.words}
          </ToneMark>
        )
      }
    >
      {status.members.length > MOST_DRAWN ? (
        <p className="text-soft">
          The diagram is limited to {MOST_DRAWN} replicas. The Replicas page lists all {status.members.length}.
        </p>
      ) : (
        <TopologyDrawing
          {...drawStatus(status)}
          label={describeDrawing(status)}
          onNode={(id) => navigate(`/replicas?id=${id}`)}
        />
      )}
      {status.links.length > 0 && <LinkDetails status={status} />}
    </Panel>
  );
};

const LinkDetails = ({ status }: { readonly status: ClusterStatus }) => {
  const isShown = useTurn(linkTable);
  return (
    <details className="group mt-3 -mb-1">
      <summary className="w-fit rounded-sm text-xs text-soft underline-offset-4 select-none hover:underline">
        Show links as a table
      </summary>
      <div className="mt-2 rounded-lg border border-line">
        <Suspense>{isShown && <linkTable.Part status={status} />}</Suspense>
      </div>
    </details>
  );
};
