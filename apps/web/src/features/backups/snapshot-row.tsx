import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { formatBytes, formatCount, formatList } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { formatElapsed } from './format-elapsed';
import { describeSnapshotState, getLatestRestoreMs, originLabels, stateStyles } from './snapshot-labels';
import { SnapshotTime } from './snapshot-time';

/**
 * A row of the backup list, with the creation time, verification status, size and locations. Clicking anywhere in the
 * row opens the details.
 */
export const SnapshotRow = ({
  snapshot,
  onOpen,
}: {
  readonly snapshot: Snapshot;
  readonly onOpen: (name: string) => void;
}) => {
  const stateStyle = stateStyles[snapshot.state];
  const restoreMs = getLatestRestoreMs(snapshot);
  return (
    <div className="relative grid grid-cols-[minmax(0,1fr)_auto] items-start gap-x-4 gap-y-1 px-4 py-2.5 hover:bg-raised/60 md:grid-cols-[minmax(12rem,auto)_minmax(0,1fr)_auto] 2xl:grid-cols-[15rem_minmax(0,1fr)_14rem_7rem]">
      <button
        type="button"
        onClick={() => onOpen(snapshot.name)}
        className="rounded-sm text-left font-medium after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent md:row-span-2 2xl:row-span-1"
      >
        <SnapshotTime at={snapshot.takenAt} />
        <span className="sr-only">{`Backup ${snapshot.name}, ${stateStyle.label.toLowerCase()}: details`}</span>
      </button>
      <div className="order-last col-span-2 flex min-w-0 flex-col md:order-none md:col-span-1">
        <StatusLabel tone={stateStyle.tone}>{stateStyle.label}</StatusLabel>
        <span className="line-clamp-2 text-xs text-soft">
          {describeSnapshotState(snapshot)}
          {restoreMs !== null && ` in ${formatElapsed(restoreMs)}`}
        </span>
      </div>
      <div className="flex flex-col text-right tabular-nums md:row-span-2 2xl:order-last 2xl:row-span-1">
        <span>{formatBytes(snapshot.sizeBytes)}</span>
        <span className="text-xs text-faint">
          {snapshot.revision === null ? 'revision unknown' : `revision ${formatCount(snapshot.revision)}`}
        </span>
      </div>
      <p className="order-last col-span-2 min-w-0 text-xs text-faint md:col-span-1 md:col-start-2 2xl:order-none 2xl:col-start-3">
        on {formatList(snapshot.copies.map(({ replica }) => replica))}, {originLabels[snapshot.origin]}
        {!snapshot.isOfThisCluster &&
          (snapshot.isFromEarlierGeneration ? ', created before a restore' : ', from another cluster')}
      </p>
    </div>
  );
};
