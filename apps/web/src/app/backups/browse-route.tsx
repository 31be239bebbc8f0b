import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { BrowseView } from '../../features/browse/browse-view';
import { AppFrame } from '../app-frame';

const restoreDialog = createLazyDialog(() =>
  import('../../features/record-restore/restore-records-dialog').then((file) => file.RestoreRecordsDialog),
);

/** The view of one cluster backup's contents, at `/backups?browse=NAME`. */
export const BrowseRoute = () => {
  usePreloadDialogs(restoreDialog);
  return (
    <AppFrame title="Browse a cluster backup" isDetail>
      {() => <BrowseView restoreDialog={restoreDialog.Component} />}
    </AppFrame>
  );
};
