'use client';

// One row of the table of VM backups, and the label for the result of a verification.

import { BACKUP_DAMAGE_TEXTS, type VmBackup } from '@quorate/core/api/vm-backups';
import { RowButton, VmLink } from '../../components/compute-components';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { capitalizeSentence, formatBytes } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { ActionMenu } from '../../ui/action-menu';
import { StatusLabel } from '../../ui/status-label';
import { ActionsCell, Cell, RowHead } from '../../ui/table';
import { describeLocation } from './backup-destinations';

export type BackupAction = 'restore' | 'restore-in-place' | 'verify' | 'copy' | 'delete';
type RowProps = {
  readonly backup: VmBackup;
  readonly showVmName: boolean;
  readonly onAction: (action: BackupAction) => void;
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

export const BackupRow = ({ backup, showVmName, onAction }: RowProps) => {
  const { disabledReasonFor, currentUser } = usePageContext();
  const disabledReason = disabledReasonFor('developer', backup.project);
  const retainedReason =
    backup.retainedUntil && currentUser.role !== 'admin'
      ? 'Only an administrator can delete a backup before its retention ends.'
      : null;
  const orphanedReason = backup.isOrphaned ? 'The VM was deleted or moved to another project.' : null;
  const { vm, takenAt, place, verification, readBytes, snapshotId } = backup;
  const detail = backup.damage ? BACKUP_DAMAGE_TEXTS[backup.damage.reason] : verification?.message;
  const name = `backup of ${vm} from ${takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <tr>
      <RowHead>
        <TimeText at={takenAt} />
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
      </RowHead>
      {showVmName && (
        <Cell>
          <span className="whitespace-nowrap">{backup.isOrphaned ? vm : <VmLink name={vm} />}</span>
          {backup.isOrphaned && <span className={DETAIL_CLASSES}>Deleted or moved</span>}
        </Cell>
      )}
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(backup.sizeBytes)}</span>
        <span className={`${DETAIL_CLASSES} whitespace-nowrap`}>
          {backup.isIncremental ? 'Incremental' : 'Full'}, {formatBytes(readBytes)} read
        </span>
      </Cell>
      <Cell>
        <span className="block min-w-40">{describeLocation(place)}</span>
        <span className={DETAIL_CLASSES}>restic snapshot {snapshotId.slice(0, 8)}</span>
      </Cell>
      <Cell>
        <VerificationMark backup={backup} />
        {detail && <span className={`${DETAIL_CLASSES} min-w-40`}>{capitalizeSentence(detail)}</span>}
        {verification?.consoleText && (
          <details className="text-xs">
            <summary className="w-fit rounded-sm py-1 text-soft select-none">Console output</summary>
            <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{verification.consoleText}</pre>
          </details>
        )}
      </Cell>
      <ActionsCell>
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
      </ActionsCell>
    </tr>
  );
};

/** Shows that a backup is corrupt, or else the result of its boot test. */
export const VerificationMark = ({ backup: { damage, verification } }: { readonly backup: VmBackup }) => {
  const { tone, label } = OUTCOMES[damage ? 'corrupt' : (verification?.outcome ?? 'none')];
  return <StatusLabel tone={tone}>{label}</StatusLabel>;
};

const describeOrigin = ({ copyOf, policy, takenBy }: VmBackup): string => {
  if (copyOf !== null) return 'Copy of another backup';
  return policy === null ? `By ${takenBy.replace(/^schedule:/, 'schedule ')}` : `By policy ${policy}`;
};
