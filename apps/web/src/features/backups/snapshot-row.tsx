import { roleAllows } from '@quorate/core/access/role-allows';
import type { Snapshot } from '@quorate/core/cluster-backups/snapshots/reports';
import { usePageContext } from '../../components/page-context';
import { PageLink } from '../../components/page-link';
import { TimeText } from '../../components/time-text';
import { formatBytes, formatList } from '../../lib/format';
import { StatusLabel } from '../../ui/status-label';
import { describeSnapshotState, originLabels, stateStyles } from './snapshot-labels';

type SnapshotRowProps = { readonly snapshot: Snapshot; readonly onOpen: (name: string) => void };

/** One line of the list of cluster backups. Clicking anywhere in the row opens the details. */
export const SnapshotRow = ({ snapshot, onOpen }: SnapshotRowProps) => {
  const { name, state, copies, origin, isOfThisCluster, isFromEarlierGeneration } = snapshot;
  const { tone, label } = stateStyles[state];
  const canBrowse = roleAllows(usePageContext().currentUser.role, 'operator');
  const foreignText = isFromEarlierGeneration ? 'created before a restore' : 'from another cluster';
  const details = [
    tone !== 'ok' && describeSnapshotState(snapshot),
    !isOfThisCluster && foreignText,
    `on ${formatList(copies.map(({ replica }) => replica))}`,
    originLabels[origin],
  ];
  return (
    <div className="relative flex min-h-8 items-center gap-x-4 px-4 whitespace-nowrap hover:bg-raised/60 max-sm:flex-wrap max-sm:py-1">
      <button
        type="button"
        onClick={() => onOpen(name)}
        className="min-h-6 rounded-sm text-left font-medium after:absolute after:inset-0 focus-visible:outline-none focus-visible:after:outline-2 focus-visible:after:-outline-offset-2 focus-visible:after:outline-accent"
      >
        <TimeText at={snapshot.takenAt} />
        <span className="sr-only">{`Backup ${name}, ${label.toLowerCase()}: details`}</span>
      </button>
      <StatusLabel tone={tone}>{label}</StatusLabel>
      <span className="min-w-0 grow truncate text-soft max-sm:basis-full">{details.filter(Boolean).join(', ')}</span>
      <span className="tabular-nums">{formatBytes(snapshot.sizeBytes)}</span>
      {canBrowse && (
        <PageLink
          href={`/backups?browse=${name}`}
          aria-label={`Browse ${name}`}
          className="relative inline-flex min-h-6 items-center rounded-sm font-medium text-accent hover:underline"
        >
          Browse
        </PageLink>
      )}
    </div>
  );
};
