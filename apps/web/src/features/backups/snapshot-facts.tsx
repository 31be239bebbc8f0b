import { formatEncoding } from '@quorate/core/cluster-backups/snapshots/format-encoding';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { capitalize, formatBytes, formatCount, formatTimestamp } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { Fact } from '../../ui/fact';
import { formatElapsed } from './format-elapsed';
import { originLabels } from './snapshot-labels';

/** Shows the metadata from a backup's manifest. */
export const SnapshotFacts = ({ snapshot }: { readonly snapshot: Snapshot }) => (
  <dl className="grid grid-cols-2 gap-x-6 gap-y-3">
    <Fact name="Created">
      <SnapshotTime at={snapshot.takenAt} />
    </Fact>
    <Fact name="Up to date as of">
      {snapshot.currentAt === snapshot.takenAt ? 'Creation time' : <SnapshotTime at={snapshot.currentAt} />}
    </Fact>
    <Fact name="Size">{formatBytes(snapshot.sizeBytes)}</Fact>
    <Fact name="Revision">{snapshot.revision === null ? 'Unknown' : formatCount(snapshot.revision)}</Fact>
    <Fact name="Trigger">{capitalize(originLabels[snapshot.origin])}</Fact>
    <Fact name="Duration">{formatElapsed(snapshot.durationMs)}</Fact>
    <Fact name="Cluster">
      {snapshot.isOfThisCluster
        ? 'This cluster'
        : snapshot.isFromEarlierGeneration
          ? 'This cluster, before a restore'
          : 'Another cluster'}
    </Fact>
    {snapshot.encoding && (
      <Fact name="Format" wide>
        {formatEncoding(snapshot.encoding)}{' '}
        <span className="text-xs text-faint">{formatBytes(snapshot.encoding.plainSizeBytes)} when decoded</span>
      </Fact>
    )}
    <Fact name="SHA-256" wide>
      <span className="inline-flex items-start gap-1">
        <code className="font-mono text-xs wrap-anywhere">{snapshot.sha256}</code>
        <CopyButton text={snapshot.sha256} description="checksum" />
      </span>
    </Fact>
  </dl>
);

/**
 * Shows a time in the user's time zone and in UTC, which backup file names use. Shows only UTC if the two are the same.
 */
const SnapshotTime = ({ at }: { readonly at: string }) => {
  const atMs = Date.parse(at);
  const utc = formatTimestamp(atMs, 'utc');
  const local = formatTimestamp(atMs, 'local');
  const isLocalUtc = new Date(atMs).getTimezoneOffset() === 0;
  return (
    <time dateTime={at} className="flex flex-col tabular-nums">
      <span className="whitespace-nowrap">{isLocalUtc ? utc : local}</span>
      {!isLocalUtc && <span className="text-xs whitespace-nowrap text-faint">{utc}</span>}
    </time>
  );
};
