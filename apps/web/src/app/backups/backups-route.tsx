'use client';

import { Upload } from 'lucide-react';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { BackupsPanel } from '../../features/backups/backups-panel';
import { TakeSnapshotButton } from '../../features/backups/take-snapshot-button';
import { RestoreArea } from '../../features/restore/restore-area';
import { navigate } from '../../lib/navigate';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

const browse = createLazyDialog(() => import('./browse-route').then((file) => file.BrowseRoute));

/** Snapshots of the whole state; `?browse=` in the address leads into one of them. */
export const BackupsRoute = () => {
  const [address] = useAddressQuery();
  usePreloadDialogs(browse);
  return address.get('browse') === null ? <Snapshots /> : <browse.Part />;
};

/** Whether one could restore now, and from what. */
const Snapshots = () => (
  <AppFrame
    title="Cluster backups"
    description="Backups of the cluster state (etcd snapshots), verified by a test restore. They do not include VM disks."
    actions={({ refusalFor }) => (
      <>
        <Button icon={Upload} disabledReason={refusalFor('admin')} onClick={() => navigate('/backups?import=1')}>
          Import
        </Button>
        <TakeSnapshotButton replica={null} look="primary" />
      </>
    )}
  >
    {() => (
      <>
        <RestoreArea />
        <BackupsPanel />
      </>
    )}
  </AppFrame>
);
