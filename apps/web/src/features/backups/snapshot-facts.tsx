import type { Snapshot } from '@quorate/core/api/backups';
import { encodingWords } from '@quorate/core/backup/encoding-words';
import { capitalise, formatBytes, formatCount } from '../../lib/format';
import { CopyButton } from '../../ui/copy-button';
import { Fact } from '../../ui/fact';
import { formatTook } from './format-took';
import { originWords } from './snapshot-looks';
import { SnapshotTime } from './snapshot-time';

/** What the manifest says of a snapshot. */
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
    <Fact name="Trigger">{capitalise(originWords[snapshot.origin])}</Fact>
    <Fact name="Duration">{formatTook(snapshot.durationMs)}</Fact>
    <Fact name="Cluster">
      {snapshot.isOfThisCluster
        ? 'This cluster'
        : snapshot.isFromEarlierGeneration
          ? 'This cluster, before a restore'
          : 'Another cluster'}
    </Fact>
    <Fact name="Generation">{snapshot.generation ?? 'Unknown'}</Fact>
    {snapshot.encoding && (
      <Fact name="Format" wide>
        {encodingWords(snapshot.encoding)}{' '}
        <span className="text-xs text-faint">{formatBytes(snapshot.encoding.plainSizeBytes)} when decoded</span>
      </Fact>
    )}
    <Fact name="SHA-256" wide>
      <span className="inline-flex items-start gap-1">
        <code className="font-mono text-xs wrap-anywhere">{snapshot.sha256}</code>
        <CopyButton text={snapshot.sha256} what="checksum" />
      </span>
    </Fact>
  </dl>
);
