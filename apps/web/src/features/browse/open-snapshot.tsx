'use client';

import { useQuery } from '@tanstack/react-query';
import { useMemo } from 'react';
import { useFrame } from '../../components/frame';
import { useServing, useTRPC } from '../../lib/api-context';
import { Panel } from '../../ui/panel';
import type { BrowseAddress } from './browse-address';
import { BrowseFailure } from './browse-failure';
import { aboutQuery, kindsQuery } from './browse-queries';
import { ComparePanel } from './compare-panel';
import { otherCopies } from './elsewhere';
import { buildKindTree } from './kind-tree';
import { KindTreePanel } from './kind-tree-panel';
import { OpeningNotice } from './opening-notice';
import { RecordDrawer } from './record-drawer';
import { RecordsPanel } from './records-panel';
import type { RestorePart } from './restore-part';
import { usualOpeningMs } from './usual-opening';

type OpenSnapshotProps = {
  readonly at: BrowseAddress;
  readonly restore: RestorePart;
  readonly onChange: (at: Partial<BrowseAddress>) => void;
};

/** Its first question opens the snapshot; the others wait for that. */
export const OpenSnapshot = ({ at, restore, onChange }: OpenSnapshotProps) => {
  const trpc = useTRPC();
  const serving = useServing();
  const { status } = useFrame();
  const query = useQuery(kindsQuery(trpc, at.snapshot));
  const about = useQuery(aboutQuery(trpc, at.snapshot)).data?.snapshot;
  const families = useMemo(() => buildKindTree(query.data?.kinds ?? []), [query.data]);
  if (query.isPending)
    return (
      <Panel title="Loading" flush>
        <OpeningNotice what="Opening the backup" usualMs={usualOpeningMs(about)} />
      </Panel>
    );
  // What was counted at an earlier verification is shown before the snapshot is open; sizes come with that.
  const isOpen = query.data?.kinds.every(({ bytes }) => bytes !== null) === true;
  if (query.isError && !isOpen)
    return (
      <BrowseFailure
        error={query.error}
        what="Failed to open the backup"
        others={otherCopies(about, serving.name ?? status.servedBy.name)}
        onRetry={() => void query.refetch()}
      />
    );
  return (
    <>
      {at.view === 'compare' ? (
        <ComparePanel at={at} onChange={onChange} />
      ) : (
        <div className="grid grid-cols-1 items-start gap-4 lg:grid-cols-[19rem_minmax(0,1fr)]">
          <div className="hidden lg:block">
            <KindTreePanel at={at} families={families} />
          </div>
          <RecordsPanel at={at} families={families} restore={restore} onChange={onChange} />
        </div>
      )}
      {at.record !== null && (
        <RecordDrawer
          key={at.record}
          at={at}
          path={at.record}
          restore={restore}
          onClose={() => onChange({ record: null })}
        />
      )}
    </>
  );
};
