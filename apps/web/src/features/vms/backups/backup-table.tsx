// The table of VM backups, the details of one backup, and the label for the result of a verification.

import { BACKUP_DAMAGE_TEXTS, type VmBackup } from '@quorate/core/api/vm-backups';
import { describeOmissions } from '@quorate/core/descriptions/disk-change';
import { RowButton, VmLink } from '../../../components/compute-components';
import { usePageContext } from '../../../components/page-context';
import { TimeText } from '../../../components/time-text';
import { capitalizeSentence, formatBytes } from '../../../lib/format';
import { pageLink } from '../../../lib/page-link';
import { ActionMenu } from '../../../ui/action-menu';
import { CopyBlock } from '../../../ui/copy-block';
import { DataTable } from '../../../ui/data-table';
import { Drawer } from '../../../ui/drawer';
import { Fact } from '../../../ui/fact';
import { StatusLabel } from '../../../ui/status-label';
import { describeLocation } from './backup-destinations';

export type BackupAction = 'restore' | 'details' | 'verify' | 'copy' | 'delete';
type BackupTableProps = {
  readonly backups: readonly VmBackup[];
  readonly showVmName: boolean;
  readonly limit: number;
  readonly onAction: (action: BackupAction, backup: VmBackup) => void;
};

const OUTCOMES = {
  passed: { tone: 'ok', label: 'verified' },
  inconclusive: { tone: 'warning', label: 'inconclusive' },
  failed: { tone: 'critical', label: 'verification failed' },
  corrupt: { tone: 'critical', label: 'corrupt' },
  none: { tone: 'neutral', label: 'not verified' },
} as const;

/** Returns the URL of a folder in a backup. */
export const toBackupFilesHref = (id: string, path = '/'): string => pageLink('/backups', { files: id, path });

export const BackupTable = ({ backups, showVmName, limit, onAction }: BackupTableProps) => (
  <DataTable
    label="VM backups"
    rows={backups}
    limit={limit}
    getRowId={({ id }) => id}
    columns={[
      {
        header: 'Created',
        truncate: 'normal',
        cell: ({ takenAt }) => <TimeText at={takenAt} />,
        sortValue: ({ takenAt }) => takenAt,
      },
      showVmName && {
        header: 'VM',
        truncate: 'normal',
        cell: ({ vm, isOrphaned }) => (isOrphaned ? `${vm} (deleted or moved)` : <VmLink name={vm} />),
        sortValue: ({ vm }) => vm,
      },
      {
        header: 'Verification',
        cell: (backup) => <VerificationMark backup={backup} />,
        sortValue: (backup) => getOutcome(backup).label,
      },
      backups.some(describeOmissions) && {
        header: 'Excluded',
        truncate: 'normal',
        cell: describeOmissions,
      },
      {
        header: 'Location',
        truncate: 'normal',
        cell: ({ place }) => describeLocation(place),
        sortValue: ({ place }) => describeLocation(place),
      },
      { header: 'Origin', truncate: 'normal', cell: describeOrigin, sortValue: describeOrigin },
      {
        header: 'Added data',
        align: 'right',
        cell: ({ sizeBytes }) => formatBytes(sizeBytes),
        sortValue: ({ sizeBytes }) => sizeBytes,
        isDescendingFirst: true,
      },
    ]}
    actions={(backup) => <BackupActions backup={backup} onAction={(action) => onAction(action, backup)} />}
    columnChoiceId="vm-backups"
  />
);

export const BackupDrawer = ({ backup, onClose }: { readonly backup: VmBackup; readonly onClose: () => void }) => {
  const { vm, takenAt, damage, verification, retainedUntil } = backup;
  const detail = damage ? BACKUP_DAMAGE_TEXTS[damage.reason] : verification?.message;
  return (
    <Drawer open title={`Backup of ${vm}`} description={<TimeText at={takenAt} />} onClose={onClose}>
      <dl className="grid grid-cols-2 gap-4 wrap-anywhere">
        <Fact name="Verification (boot test)" wide>
          <VerificationMark backup={backup} />
          {detail && <p>{capitalizeSentence(detail)}</p>}
        </Fact>
        {describeOmissions(backup) && (
          <Fact name="Excluded" wide>
            {describeOmissions(backup)}
          </Fact>
        )}
        <Fact name="Origin">{describeOrigin(backup)}</Fact>
        <Fact name="State of the VM">
          {backup.wasRunning ? 'Running' : 'Stopped'}
          {backup.wasRunning && (backup.wasFrozen ? ', file systems frozen' : ', crash-consistent')}
        </Fact>
        <Fact name="Type">
          {backup.isIncremental ? 'Incremental' : 'Full'}, {formatBytes(backup.readBytes)} read
        </Fact>
        <Fact name="Added data">{formatBytes(backup.sizeBytes)}</Fact>
        <Fact name="Location">{describeLocation(backup.place)}</Fact>
        <Fact name="restic snapshot">{backup.snapshotId.slice(0, 8)}</Fact>
        {retainedUntil && (
          <Fact name="Retained until">
            <TimeText at={retainedUntil} />
          </Fact>
        )}
      </dl>
      {verification?.consoleText && <CopyBlock label="Console output" text={verification.consoleText} />}
    </Drawer>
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
  const name = `backup of ${backup.vm} from ${backup.takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <>
      <RowButton verb="Restore…" name={name} disabledReason={disabledReason} onClick={() => onAction('restore')} />
      <ActionMenu
        name={name}
        actions={[
          { label: 'Details', onSelect: () => onAction('details') },
          { label: 'Verify', disabledReason, onSelect: () => onAction('verify') },
          { label: 'Copy…', disabledReason, onSelect: () => onAction('copy') },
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
