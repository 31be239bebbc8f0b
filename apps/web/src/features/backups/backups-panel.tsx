'use client';

import type { BackupStatus, Snapshot } from '@quorate/core/api/backups';
import { useQuery } from '@tanstack/react-query';
import { Suspense, useState } from 'react';
import { ReadFailure } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { type QueryError, useTRPC } from '../../lib/api-context';
import { createLazyPart } from '../../lib/lazy-part';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import { Skeleton } from '../../ui/skeleton';
import { BackupBanner, BackupFindings } from './backup-banner';
import { backupStatusQuery } from './backup-queries';
import { BackupTiles } from './backup-tiles';
import { CoverageCalendar } from './coverage-calendar';
import { judgeBackups } from './judge-backups';
import { OperationsPanel } from './operations-panel';
import { ContinuousPanel, ReplicasPanel } from './replicas-panel';
import { readSnapshotFilter } from './snapshot-filter';
import { SnapshotListPanel } from './snapshot-list-panel';
import { useSnapshots } from './use-snapshots';

const policyPanel = createLazyPart(() => import('./policy-panel').then((file) => file.PolicyPanel));

/** Whether one could restore now, and every snapshot. `?job=` in the address follows what was started, `?state=` and `?day=` narrow the list. */
export const BackupsPanel = () => {
  const [address, changeAddress] = useAddressQuery();
  const query = useQuery(backupStatusQuery(useTRPC()));
  const list = useSnapshots();
  const [news, setNews] = useState<string | null>(null);
  const status = query.data?.status ?? null;
  const snapshots = list.snapshots ?? [];
  const open = (name: string): void => changeAddress({ name });
  return (
    <>
      {news !== null && <News text={news} onDismiss={() => setNews(null)} />}
      <BackupsHead status={status} error={query.error} />
      <OperationsPanel followed={address.get('job')} onDismiss={() => changeAddress({ job: null })} onOpen={open} />
      <div className="grid grid-cols-1 items-start gap-4 xl:grid-cols-[minmax(0,1fr)_24rem]">
        <SnapshotListPanel filter={readSnapshotFilter(address)} onFilter={changeAddress} onOpen={open} />
        <div className="flex min-w-0 flex-col gap-4">
          <CoverageCalendar
            snapshots={snapshots}
            chosen={address.get('day')}
            onChoose={(day) => changeAddress({ day })}
          />
          <Suspense fallback={<Skeleton className="h-48" />}>
            <policyPanel.Part />
          </Suspense>
          {status?.continuous && <ContinuousPanel copy={status.continuous} />}
          {status && <ReplicasPanel replicas={status.replicas} />}
        </div>
      </div>
      <BackupsDialogs snapshots={snapshots} onNews={setNews} />
    </>
  );
};

const News = ({ text, onDismiss }: { readonly text: string; readonly onDismiss: () => void }) => (
  <Notice
    tone="ok"
    role="status"
    title={text}
    actions={
      <Button size="small" look="quiet" onClick={onDismiss}>
        Dismiss
      </Button>
    }
  />
);

type BackupsHeadProps = {
  /** Null before the first answer. */ readonly status: BackupStatus | null;
  readonly error: QueryError | null;
};

/** Whether one could restore now: what is wrong and what to do, and the figures. */
const BackupsHead = ({ status, error }: BackupsHeadProps) => {
  const { status: cluster } = useFrame();
  const replicaCount = cluster.members.length;
  return (
    <>
      <ReadFailure error={error} what="The backup status" isShown={status !== null} />
      {status && <BackupBanner verdict={judgeBackups(status)} />}
      {status && <BackupFindings replicas={status.replicas} />}
      <BackupTiles status={status} replicaCount={replicaCount} />
    </>
  );
};

const importDialog = createLazyDialog(() =>
  import('./import-snapshot-dialog').then((file) => file.ImportSnapshotDialog),
);
const takeDialog = createLazyDialog(() => import('./take-snapshot-dialog').then((file) => file.TakeSnapshotDialog));
const policyDialog = createLazyDialog(() => import('./policy-dialog').then((file) => file.PolicyDialog));
const policyResetDialog = createLazyDialog(() =>
  import('./policy-reset-dialog').then((file) => file.PolicyResetDialog),
);
const snapshotDrawer = createLazyDialog(() => import('./snapshot-drawer').then((file) => file.SnapshotDrawer));

type BackupsDialogsProps = {
  /** Every snapshot that is known. */ readonly snapshots: readonly Snapshot[];
  readonly onNews: (news: string) => void;
};

/** What the address opens over the page: `?name=` a snapshot, `?take=1` the question whether to take one, `?import=1` the dialog that brings one, `?policy=edit` and `=files` those of the policy. */
const BackupsDialogs = ({ snapshots, onNews }: BackupsDialogsProps) => {
  const [address, changeAddress] = useAddressQuery();
  usePreloadDialogs(snapshotDrawer, takeDialog, importDialog, policyDialog);
  const name = address.get('name');
  const policy = address.get('policy');
  const policyProps = {
    onClose: () => changeAddress({ policy: null }),
    onDone: (news: string) => {
      onNews(news);
      changeAddress({ policy: null });
    },
  };
  return (
    <>
      {name !== null && (
        <snapshotDrawer.Part
          key={name}
          name={name}
          others={snapshots}
          onFollow={(job) => changeAddress({ job, name: null })}
          onNews={onNews}
          onClose={() => changeAddress({ name: null })}
        />
      )}
      {address.has('take') && <takeDialog.Part />}
      {policy === 'edit' && <policyDialog.Part {...policyProps} />}
      {policy === 'files' && <policyResetDialog.Part {...policyProps} />}
      {address.get('import') !== null && (
        <importDialog.Part
          onClose={() => changeAddress({ import: null })}
          onDone={(made) => {
            onNews(`${made} was imported and will now be verified.`);
            changeAddress({ import: null, name: made });
          }}
        />
      )}
    </>
  );
};
