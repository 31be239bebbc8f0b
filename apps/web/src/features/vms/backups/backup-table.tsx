'use client';

// The table of VM backups, and the label for the result of a verification.

import { BACKUP_DAMAGE_TEXTS, type VmBackup } from '@quorate/core/api/vm-backups';
import { RowButton, VmLink } from '../../../components/compute-components';
import { usePageContext } from '../../../components/page-context';
import { TimeText } from '../../../components/time-text';
import { capitalizeSentence, formatBytes } from '../../../lib/format';
import { navigate } from '../../../lib/navigate';
import { ActionMenu } from '../../../ui/action-menu';
import { DataTable } from '../../../ui/data-table';
import { StatusLabel } from '../../../ui/status-label';
import { describeLocation } from './backup-destinations';

export type BackupAction = 'restore' | 'restore-in-place' | 'verify' | 'copy' | 'delete';
type BackupTableProps = {
  readonly backups: readonly VmBackup[];
  readonly showVmName: boolean;
  readonly onAction: (action: BackupAction, backup: VmBackup) => void;
};

const OUTCOMES = {
  passed: { tone: 'ok', label: 'verified' },
  inconclusive: { tone: 'warning', label: 'inconclusive' },
  failed: { tone: 'critical', label: 'verification failed' },
  corrupt: { tone: 'critical', label: 'corrupt' },
  none: { tone: 'neutral', label: 'not verified' },
} as const;
const DETAIL_CLASSES = 'block text-xs text-soft';

/** Returns the URL of a folder in a backup. */
export const toBackupFilesHref = (id: string, path = '/'): string =>
  `/vm-backups?${new URLSearchParams({ files: id, path })}`;

export const BackupTable = ({ backups, showVmName, onAction }: BackupTableProps) => (
  <DataTable
    label="Backups"
    rows={backups}
    getRowId={({ id }) => id}
    columns={[
      {
        header: 'Created',
        cell: (backup) => (
          <>
            <TimeText at={backup.takenAt} />
            <span className={`${DETAIL_CLASSES} min-w-32`}>{describeOrigin(backup)}</span>
            <span className={DETAIL_CLASSES}>
              {backup.wasRunning ? 'VM was running' : 'VM was stopped'}
              {backup.wasFrozen && ', file systems frozen'}
            </span>
            {backup.retainedUntil && (
              <span className={DETAIL_CLASSES}>
                Retained until <TimeText at={backup.retainedUntil} />
              </span>
            )}
          </>
        ),
        sortValue: ({ takenAt }) => takenAt,
      },
      showVmName && {
        header: 'VM',
        cell: ({ vm, isOrphaned }) => (
          <>
            <span className="whitespace-nowrap">{isOrphaned ? vm : <VmLink name={vm} />}</span>
            {isOrphaned && <span className={DETAIL_CLASSES}>Deleted or moved</span>}
          </>
        ),
        sortValue: ({ vm }) => vm,
      },
      {
        header: 'Added data',
        cell: ({ sizeBytes, isIncremental, readBytes }) => (
          <>
            <span className="whitespace-nowrap">{formatBytes(sizeBytes)}</span>
            <span className={`${DETAIL_CLASSES} whitespace-nowrap`}>
              {isIncremental ? 'Incremental' : 'Full'}, {formatBytes(readBytes)} read
            </span>
          </>
        ),
        sortValue: ({ sizeBytes }) => sizeBytes,
        isDescendingFirst: true,
      },
      {
        header: 'Location',
        cell: ({ place, snapshotId }) => (
          <>
            <span className="block min-w-40">{describeLocation(place)}</span>
            <span className={DETAIL_CLASSES}>restic snapshot {snapshotId.slice(0, 8)}</span>
          </>
        ),
        sortValue: ({ place }) => describeLocation(place),
      },
      {
        header: 'Verification (boot test)',
        cell: (backup) => <Verification backup={backup} />,
        sortValue: (backup) => getOutcome(backup).label,
      },
    ]}
    actions={(backup) => <BackupActions backup={backup} onAction={(action) => onAction(action, backup)} />}
    columnChoiceId="vm-backups"
  />
);

const Verification = ({ backup }: { readonly backup: VmBackup }) => {
  const { damage, verification } = backup;
  const detail = damage ? BACKUP_DAMAGE_TEXTS[damage.reason] : verification?.message;
  return (
    <>
      <VerificationMark backup={backup} />
      {detail && <span className={`${DETAIL_CLASSES} min-w-40`}>{capitalizeSentence(detail)}</span>}
      {verification?.consoleText && (
        <details className="text-xs">
          <summary className="w-fit rounded-sm py-1 text-soft select-none">Console output</summary>
          <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{verification.consoleText}</pre>
        </details>
      )}
    </>
  );
};

type BackupActionsProps = { readonly backup: VmBackup; readonly onAction: (action: BackupAction) => void };

const BackupActions = ({ backup, onAction }: BackupActionsProps) => {
  const { disabledReasonFor, currentUser } = usePageContext();
  const disabledReason = disabledReasonFor('developer', backup.project);
  const retainedReason =
    backup.retainedUntil && currentUser.role !== 'admin'
      ? 'Only an administrator can delete a backup before its retention ends.'
      : null;
  const orphanedReason = backup.isOrphaned ? 'The VM was deleted or moved to another project.' : null;
  const name = `backup of ${backup.vm} from ${backup.takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <>
      <RowButton verb="Restore…" name={name} disabledReason={disabledReason} onClick={() => onAction('restore')} />
      <ActionMenu
        name={name}
        actions={[
          { label: 'Browse files', disabledReason, onSelect: () => navigate(toBackupFilesHref(backup.id)) },
          { label: 'Verify', disabledReason, onSelect: () => onAction('verify') },
          { label: 'Copy…', disabledReason, onSelect: () => onAction('copy') },
          {
            label: 'Restore in place…',
            disabledReason: disabledReason ?? orphanedReason,
            isDanger: true,
            onSelect: () => onAction('restore-in-place'),
          },
          {
            label: 'Delete…',
            disabledReason: disabledReason ?? retainedReason,
            isDanger: true,
            onSelect: () => onAction('delete'),
          },
        ]}
      />
    </>
  );
};

const getOutcome = ({ damage, verification }: VmBackup) =>
  OUTCOMES[damage ? 'corrupt' : (verification?.outcome ?? 'none')];

/** Shows that a backup is corrupt, or else the result of its boot test. */
export const VerificationMark = ({ backup }: { readonly backup: VmBackup }) => {
  const { tone, label } = getOutcome(backup);
  return <StatusLabel tone={tone}>{label}</StatusLabel>;
};

const describeOrigin = ({ copyOf, policy, takenBy }: VmBackup): string => {
  if (copyOf !== null) return 'Copy of another backup';
  return policy === null ? `By ${takenBy.replace(/^schedule:/, 'schedule ')}` : `By policy ${policy}`;
};
