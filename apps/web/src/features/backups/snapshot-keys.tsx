import { formatCount } from '../../lib/format';
import { Cell, Head, RowHead, Table } from '../../ui/table';

/** How many records of each kind it holds, the most first. */
export const SnapshotKeys = ({ keys }: { readonly keys: Readonly<Record<string, number>> | null }) => {
  if (keys === null) return <p className="text-soft">Records are counted when the backup is verified.</p>;
  const rows = Object.entries(keys).toSorted(([one, most], [other, count]) => count - most || one.localeCompare(other));
  if (rows.length === 0) return <p className="text-soft">The backup contains no records.</p>;
  return (
    <div className="rounded-xl border border-line">
      <Table
        label="Records by type"
        head={
          <>
            <Head>Type</Head>
            <Head align="right">Records</Head>
          </>
        }
      >
        {rows.map(([kind, count]) => (
          <tr key={kind}>
            <RowHead>{kind}</RowHead>
            <Cell align="right">{formatCount(count)}</Cell>
          </tr>
        ))}
      </Table>
    </div>
  );
};
