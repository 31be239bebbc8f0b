import type { ClusterStatus } from '@quorate/core/api/cluster';
import { memberLabel } from '../../components/member-label';
import { formatRoundTrip } from '../../lib/format';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import { linkWords } from './draw-status';

/** The Raft links of the drawing, one row each. */
export const LinkTable = ({ status }: { readonly status: ClusterStatus }) => {
  const nameOf = (id: string): string => {
    const member = status.members.find((one) => one.id === id);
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
            {nameOf(link.fromId)} and {nameOf(link.toId)}
          </RowHead>
          <Cell>
            <ToneMark tone={linkWords[link.state].tone}>{linkWords[link.state].words}</ToneMark>
          </Cell>
          <Cell align="right">
            {link.rttMs === null ? <span className="text-faint">not measured</span> : formatRoundTrip(link.rttMs)}
          </Cell>
        </tr>
      ))}
    </Table>
  );
};
