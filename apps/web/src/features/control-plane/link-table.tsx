import type { ClusterStatus } from '@quorate/core/api/cluster';
import { memberLabel } from '../../components/member-label';
import { formatRoundTrip } from '../../lib/format';
import { DataTable } from '../../ui/data-table';
import { StatusLabel } from '../../ui/status-label';
import { LINK_STATE_STYLES } from './describe-links';

export const LinkTable = ({ status }: { readonly status: ClusterStatus }) => {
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
