import type { ClusterStatus } from '@quorate/core/api/cluster';
import { memberLabel } from '../../components/member-label';
import { formatRoundTrip } from '../../lib/format';
import { DataTable } from '../../ui/data-table';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { describeLinks, LINK_STATE_STYLES } from './describe-links';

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

const LinkTable = ({ status }: { readonly status: ClusterStatus }) => {
  const getName = (id: string): string => {
    const member = status.members.find((candidate) => candidate.id === id);
    return member ? memberLabel(member) : id;
  };
  return (
    <DataTable
      label="Raft links"
      rows={status.links}
      getRowId={(link) => `${link.fromId}-${link.toId}`}
      columns={[
        {
          header: 'Between',
          cell: (link) => (
            <>
              {getName(link.fromId)} and {getName(link.toId)}
            </>
          ),
          sortValue: (link) => getName(link.fromId),
        },
        {
          header: 'State',
          cell: (link) => (
            <StatusLabel tone={LINK_STATE_STYLES[link.state].tone}>{LINK_STATE_STYLES[link.state].label}</StatusLabel>
          ),
          sortValue: (link) => link.state,
        },
        {
          header: 'Round-trip time',
          align: 'right',
          cell: (link) =>
            link.rttMs === null ? <span className="text-faint">not measured</span> : formatRoundTrip(link.rttMs),
          sortValue: (link) => link.rttMs,
          isDescendingFirst: true,
        },
      ]}
    />
  );
};
