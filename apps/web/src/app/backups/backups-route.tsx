import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { REPORTED_BACKUP_CODES } from '../../features/backups/backup-banner';
import { ClusterBackupDestinations } from '../../features/backups/backup-destinations-panel';
import { BackupsPanel, PolicyDialogs } from '../../features/backups/backups-panel';
import { PolicyPanel } from '../../features/backups/policy-panel';
import { RestoreArea } from '../../features/restore/restore-area';
import { BackupCoveragePanel, MissingBackupsNotice } from '../../features/vms/backups/backup-coverage-panel';
import { BackupFilesPanel } from '../../features/vms/backups/backup-files-panel';
import { BackupPoliciesPanel } from '../../features/vms/backups/backup-policies-panel';
import { BackupRepositoriesPanel } from '../../features/vms/backups/backup-repositories-panel';
import { VmBackupsPanel } from '../../features/vms/backups/vm-backups-panel';
import { useIsMember } from '../../lib/project-context';
import { useQueryParams } from '../../lib/use-query-params';
import { AppFrame } from '../app-frame';

const browse = createLazyDialog(() => import('./browse-route').then((file) => file.BrowseRoute));

/** The tabs Backups, Policies and Destinations. `?browse=NAME` opens a cluster backup, and `?files=ID` a VM backup. */
export const BackupsRoute = () => {
  const [query] = useQueryParams();
  const hasCluster = !useIsMember();
  usePreloadDialogs(browse);
  const id = query.get('files');
  if (id !== null)
    return (
      <AppFrame title="Restore files" isDetail>
        {() => <BackupFilesPanel id={id} path={query.get('path') ?? '/'} />}
      </AppFrame>
    );
  if (hasCluster && query.has('browse')) return <browse.Component />;
  const tab = query.get('tab');
  return (
    <AppFrame title="Backups" ownCodes={tab === null ? REPORTED_BACKUP_CODES : []}>
      {() => (
        <>
          {hasCluster && <PolicyDialogs />}
          <BackupsTab tab={tab} hasCluster={hasCluster} />
        </>
      )}
    </AppFrame>
  );
};

const BackupsTab = ({ tab, hasCluster }: { readonly tab: string | null; readonly hasCluster: boolean }) => {
  if (tab === 'policies')
    return (
      <>
        <BackupPoliciesPanel />
        {hasCluster && <PolicyPanel />}
        <BackupCoveragePanel />
      </>
    );
  if (tab === 'destinations' && hasCluster)
    return (
      <>
        <BackupRepositoriesPanel />
        <ClusterBackupDestinations />
      </>
    );
  return (
    <>
      <MissingBackupsNotice />
      {hasCluster && <RestoreArea />}
      <VmBackupsPanel vm={null} />
      {hasCluster && <BackupsPanel />}
    </>
  );
};
