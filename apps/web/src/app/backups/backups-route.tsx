'use client';

import { Upload } from 'lucide-react';
import { Help } from '../../components/help';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { BackupsPanel } from '../../features/backups/backups-panel';
import { TakeSnapshotButton } from '../../features/backups/take-snapshot-button';
import { RestoreArea } from '../../features/restore/restore-area';
import { navigate } from '../../lib/navigate';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { AppFrame } from '../app-frame';

const browse = createLazyDialog(() => import('./browse-route').then((file) => file.BrowseRoute));

/** The Cluster backups page. With `?browse=NAME` it shows the contents of one backup. */
export const BackupsRoute = () => {
  const [query] = useQueryParams();
  usePreloadDialogs(browse);
  return query.get('browse') === null ? <Snapshots /> : <browse.Component />;
};

/** The default view, with the restore status and the list of backups. */
const Snapshots = () => (
  <AppFrame
    title="Cluster backups"
    help={
      <Help
        topic="cluster backups"
        to="guides/cluster-backups"
        text="Cluster backups contain the configuration of the cluster. They do not contain VM disks."
      />
    }
    actions={({ disabledReasonFor }) => (
      <>
        <Button icon={Upload} disabledReason={disabledReasonFor('admin')} onClick={() => navigate('/backups?import=1')}>
          Import
        </Button>
        <TakeSnapshotButton replica={null} variant="primary" />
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
