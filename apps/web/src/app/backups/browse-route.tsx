'use client';

import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { BrowseView } from '../../features/browse/browse-view';
import { AppFrame } from '../app-frame';

const restoreDialog = createLazyDialog(() =>
  import('../../features/record-restore/restore-records-dialog').then((file) => file.RestoreRecordsDialog),
);

/** One snapshot from within: `/backups?browse=NAME`. */
export const BrowseRoute = () => {
  usePreloadDialogs(restoreDialog);
  return (
    <AppFrame
      title="Browse a cluster backup"
      description="Inspect the records in a backup, compare them with the current state, and find deleted records."
    >
      {() => <BrowseView restore={restoreDialog.Part} />}
    </AppFrame>
  );
};
