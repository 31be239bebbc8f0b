'use client';

import { useSearchParams } from 'next/navigation';
import { BackupAreaSummary } from '../../features/backups/backup-area-summary';
import { BackupCoveragePanel, MissingBackupsNotice } from '../../features/vms/backups/backup-coverage-panel';
import { BackupFilesPanel } from '../../features/vms/backups/backup-files-panel';
import { BackupPoliciesPanel } from '../../features/vms/backups/backup-policies-panel';
import { BackupRepositoriesPanel } from '../../features/vms/backups/backup-repositories-panel';
import { SiteRecoveryPanel } from '../../features/vms/backups/site-recovery-panel';
import { VmBackupsPanel } from '../../features/vms/backups/vm-backups-panel';
import { useIsMember } from '../../lib/project-context';
import { AppFrame } from '../app-frame';

const TABS = ['policies', 'coverage', 'repositories', 'site'] as const;

/** The VM backups page, with tabs for backups, policies, coverage, repositories and site recovery. */
export const VmBackupsRoute = () => <AppFrame title="VM backups">{() => <VmBackupsPage />}</AppFrame>;

const VmBackupsPage = () => {
  const params = useSearchParams();
  const requestedTab = params.get('tab');
  const browsedId = params.get('files');
  const isMember = useIsMember();
  const tabs = isMember ? TABS.filter((tab) => tab !== 'repositories' && tab !== 'site') : TABS;
  const current = tabs.find((tab) => tab === requestedTab) ?? null;
  return (
    <>
      {current === null && browsedId === null && <MissingBackupsNotice />}
      {current === null && browsedId === null && !isMember && <BackupAreaSummary />}
      {current === null && browsedId === null && <VmBackupsPanel vm={null} />}
      {current === null && browsedId !== null && <BackupFilesPanel id={browsedId} path={params.get('path') ?? '/'} />}
      {current === 'policies' && <BackupPoliciesPanel />}
      {current === 'coverage' && <BackupCoveragePanel />}
      {current === 'repositories' && <BackupRepositoriesPanel />}
      {current === 'site' && <SiteRecoveryPanel />}
    </>
  );
};
