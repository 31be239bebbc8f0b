import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { usePageContext } from '../../components/page-context';
import { useServing, useTRPC } from '../../lib/api-context';
import { Panel } from '../../ui/panel';
import { BrowseFailure } from './browse-failure';
import type { BrowseParams } from './browse-params';
import { kindsQuery, snapshotInfoQuery } from './browse-queries';
import { ComparePanel } from './compare-panel';
import { estimateOpenTimeMs } from './estimate-open-time';
import { buildKindTree } from './kind-tree';
import { KindTreePanel } from './kind-tree-panel';
import { OpeningProgress } from './opening-progress';
import { listReplicasWithOtherCopies } from './other-replicas';
import { RecordDrawer } from './record-drawer';
import { RecordsPanel } from './records-panel';
import type { RestoreDialogComponent } from './restore-dialog-types';

type SnapshotContentsProps = {
  readonly params: BrowseParams;
  readonly restoreDialog: RestoreDialogComponent;
  readonly onChange: (params: Partial<BrowseParams>) => void;
};

/**
 * Renders the selected view of a backup. The request for the record types makes the server open the backup, so the
 * views are rendered only after its response.
 */
export const SnapshotContents = ({ params, restoreDialog, onChange }: SnapshotContentsProps) => {
  const trpc = useTRPC();
  const serving = useServing();
  const { status } = usePageContext();
  const query = useQuery(kindsQuery(trpc, params.snapshot));
  const snapshotInfo = useQuery(snapshotInfoQuery(trpc, params.snapshot)).data?.snapshot;
  const families = useMemo(() => buildKindTree(query.data?.kinds ?? []), [query.data]);
  if (query.isPending)
    return (
      <Panel title="Loading" flush>
        <OpeningProgress title="Opening the backup" typicalMs={estimateOpenTimeMs(snapshotInfo)} />
      </Panel>
    );
  // Counts from an earlier verification can arrive before the backup is open. Sizes are available only after it is
  // open.
  const isOpen = query.data?.kinds.every(({ bytes }) => bytes !== null) === true;
  if (query.isError && !isOpen)
    return (
      <BrowseFailure
        error={query.error}
        title="Failed to open the backup"
        otherReplicas={listReplicasWithOtherCopies(snapshotInfo, serving.name ?? status.servedBy.name)}
        onRetry={() => void query.refetch()}
      />
    );
  return (
    <>
      {params.view === 'compare' ? (
        <ComparePanel params={params} onChange={onChange} />
      ) : (
        <div className="grid grid-cols-1 items-start gap-4 lg:grid-cols-[19rem_minmax(0,1fr)]">
          <div className="hidden lg:block">
            <KindTreePanel params={params} families={families} />
          </div>
          <RecordsPanel params={params} families={families} restoreDialog={restoreDialog} onChange={onChange} />
        </div>
      )}
      {params.record !== null && (
        <RecordDrawer
          key={params.record}
          params={params}
          path={params.record}
          restoreDialog={restoreDialog}
          onClose={() => onChange({ record: null })}
        />
      )}
    </>
  );
};
