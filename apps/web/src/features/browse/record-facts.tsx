import type { RecordHead } from '@quorate/core/api/browse';
import { formatBytes, formatCount } from '../../lib/format';
import { Fact } from '../../ui/fact';

/** Shows a record's metadata: its type, size, etcd revisions and lease. */
export const RecordFacts = ({ record }: { readonly record: RecordHead }) => (
  <dl className="grid grid-cols-2 gap-x-6 gap-y-3">
    <Fact name="Type">{record.kind}</Fact>
    <Fact name="Size">{formatBytes(record.sizeBytes)}</Fact>
    <Fact name="Created at revision">{formatCount(record.createRevision)}</Fact>
    <Fact name="Modified at revision">{formatCount(record.modRevision)}</Fact>
    {record.isLeased && (
      <Fact name="Lease" wide>
        This record is temporary, and is deleted when it expires. The value shown is from the time of the backup.
      </Fact>
    )}
  </dl>
);
