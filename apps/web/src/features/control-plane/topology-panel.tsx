import type { ClusterStatus } from '@quorate/core/api/cluster';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeLinks } from './describe-links';
import { LinkTable } from './link-table';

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
        <LinkTable status={status} />
      )}
    </Panel>
  );
};
