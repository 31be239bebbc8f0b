import { formatCount } from '../../lib/format';
import { DataTable } from '../../ui/data-table';

/** A table of a backup's record counts by type, largest first. `keys` is null until the backup is verified. */
export const SnapshotKeys = ({ keys }: { readonly keys: Readonly<Record<string, number>> | null }) => {
  if (keys === null) return <p className="text-soft">Records are counted when the backup is verified.</p>;
  const rows = Object.entries(keys).toSorted(
    ([kindA, countA], [kindB, countB]) => countB - countA || kindA.localeCompare(kindB),
  );
  if (rows.length === 0) return <p className="text-soft">The backup contains no records.</p>;
  return (
    <div className="rounded-xl border border-line">
      <DataTable
        label="Records by type"
        rows={rows}
        getRowId={([kind]) => kind}
        columns={[
          { header: 'Type', cell: ([kind]) => kind, sortValue: ([kind]) => kind },
          {
            header: 'Records',
            align: 'right',
            cell: ([, count]) => formatCount(count),
            sortValue: ([, count]) => count,
            isDescendingFirst: true,
          },
        ]}
      />
    </div>
  );
};
