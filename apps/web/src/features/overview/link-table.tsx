import type { ClusterStatus } from '@quorate/core/api/cluster';
import { memberLabel } from '../../components/member-label';
import { formatRoundTrip } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { LINK_STATE_STYLES } from './draw-status';

/** Lists the Raft links of the topology diagram as a table. */
export const LinkTable = ({ status }: { readonly status: ClusterStatus }) => {
  const getName = (id: string): string => {
    const member = status.members.find((candidate) => candidate.id === id);
    return member ? memberLabel(member) : id;
  };
  return (
    <Table
      label="Raft links"
      head={
        <>
          <Head>Between</Head>
          <Head>State</Head>
          <Head align="right">Round-trip time</Head>
        </>
      }
    >
      {status.links.map((link) => (
        <tr key={`${link.fromId}-${link.toId}`}>
          <RowHead>
            {getName(link.fromId)} and {getName(link.toId)}
          </RowHead>
          <Cell>
            <StatusLabel tone={LINK_STATE_STYLES[link.state].tone}>{LINK_STATE_STYLES[link.state].label}</StatusLabel>
          </Cell>
          <Cell align="right">
            {link.rttMs === null ? <span className="text-faint">not measured</span> : formatRoundTrip(link.rttMs)}
          </Cell>
        </tr>
      ))}
    </Table>
  );
};
