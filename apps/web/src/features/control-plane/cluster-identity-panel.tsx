import type { ClusterStatus } from '@quorate/core/api/cluster';
import { CopyBlock } from '../../ui/copy-block';
import { Fact } from '../../ui/fact';
import { Panel } from '../../ui/panel';

/** Shows the values that identify the cluster: its ID, CA fingerprint, generation and Raft term. */
export const ClusterIdentityPanel = ({ status }: { readonly status: ClusterStatus }) => (
  <Panel title="Cluster identity">
    <div className="flex flex-col gap-3">
      <CopyBlock label="Cluster ID" text={status.clusterId} />
      <CopyBlock label="CA fingerprint" hint="pinned by clients and joining hosts" text={status.caFingerprint} />
      <dl className="grid grid-cols-2 gap-x-6 gap-y-4">
        <Fact name="Generation">{status.generation}</Fact>
        <Fact name="Raft term">{status.raftTerm}</Fact>
      </dl>
    </div>
  </Panel>
);
