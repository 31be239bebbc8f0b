'use client';

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { Archive, CalendarClock } from 'lucide-react';
import { useState } from 'react';
import { ComputeFailure, Heads, JobNotice, LINK, MachineLink, RowButton } from '../../components/compute-parts';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { RelativeTime, TimeText } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useComputeChange, useVmBackups } from '../../lib/compute-queries';
import { beginSentence, formatBytes } from '../../lib/format';
import { ABORT_ON_UNMOUNT } from '../../lib/query-options';
import { ActionMenu } from '../../ui/action-menu';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { ActionsCell, Cell, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import {
  BACKUP_KIND,
  CreateBackupDialog,
  DeleteBackupDialog,
  RestoreBackupDialog,
  ScheduleBackupsDialog,
} from './backup-dialogs';
import { obstacleOf } from './describe-machine';

type Doing =
  | { readonly deed: 'restore' | 'delete'; readonly backup: VmBackup }
  | { readonly deed: 'create' | 'schedule' };
type Followed = { readonly jobId: string; readonly doing: string };

/** The backups of one machine; null: of all, also of those that are gone. */
export const BackupsPanel = ({ vm }: { readonly vm: Vm | null }) => {
  const api = useApi();
  const refusal = useFrame().refusalFor('operator');
  const query = useVmBackups(vm?.name);
  const [doing, setDoing] = useState<Doing | null>(null);
  const [followed, setFollowed] = useState<Followed | null>(null);
  const follow = (words: string) => (task: { readonly jobId: string }) =>
    setFollowed({ jobId: task.jobId, doing: words });
  const prove = useComputeChange({
    run: (id: string, once) => api.vmBackups.verify.mutate({ id }, once),
    onSuccess: follow('Verifying the backup'),
  });
  const backups = query.data?.backups ?? [];
  const unauthenticated = query.data?.unauthenticated ?? [];
  const onClose = (): void => setDoing(null);
  const scan = useComputeChange({
    run: (_input: undefined, once) => api.vmBackups.scan.mutate(undefined, once),
    onSuccess: follow('Scanning for backups'),
  });
  const actions =
    vm === null ? (
      <Button size="small" disabledReason={refusal} busy={scan.isPending} onClick={() => scan.mutate(undefined)}>
        Scan storage for backups
      </Button>
    ) : (
      <>
        <Button
          size="small"
          icon={CalendarClock}
          disabledReason={refusal}
          onClick={() => setDoing({ deed: 'schedule' })}
        >
          Schedule…
        </Button>
        <Button
          size="small"
          look="primary"
          icon={Archive}
          disabledReason={refusal ?? obstacleOf(vm, 'snapshot')}
          onClick={() => setDoing({ deed: 'create' })}
        >
          Back up now…
        </Button>
      </>
    );
  const tableOf = (label: string, rows: readonly VmBackup[]) => (
    <Table
      label={label}
      head={
        <Heads names={['Created', ...(vm ? [] : ['VM']), 'Size', 'Location', 'Verification (boot test)']} actions />
      }
    >
      {rows.map((backup) => (
        <BackupRow
          key={backup.id}
          backup={backup}
          isNamed={vm === null}
          onDeed={(deed) => (deed === 'prove' ? prove.mutate(backup.id) : setDoing({ deed, backup }))}
        />
      ))}
    </Table>
  );
  const empty = (
    <Empty icon={Archive} title="No VM backups yet">
      <p className="max-w-prose">
        A VM backup is a copy of all of a VM's disks, stored on a node or in an object store (S3). You can back up a
        running VM. Restoring a backup creates a new VM.{' '}
        {vm === null && 'To create a backup, open a VM and select its Backups tab.'}
      </p>
    </Empty>
  );
  return (
    <>
      {followed && followed.jobId !== vm?.task?.jobId && <JobNotice key={followed.jobId} {...followed} />}
      <ComputeFailure failure={scan.failure} what="Failed to scan for backups" />
      <ComputeFailure failure={prove.failure} what="Failed to verify the backup" />
      <Panel
        title={vm ? 'Backups' : 'All VM backups'}
        note={vm ? <Schedules name={vm.name} /> : undefined}
        actions={actions}
        flush
      >
        <ListState query={query} what="The VM backups" isEmpty={backups.length === 0} empty={empty}>
          {tableOf('Backups', backups)}
        </ListState>
      </Panel>
      {unauthenticated.length > 0 && (
        <Panel
          title="Unauthenticated backups"
          note="These backups have no valid signature and could be forged. The retention policy ignores them."
          flush
        >
          {tableOf('Unauthenticated backups', unauthenticated)}
        </Panel>
      )}
      {doing?.deed === 'create' && vm && (
        <CreateBackupDialog vm={vm} onBegun={follow('Creating the backup')} onClose={onClose} />
      )}
      {doing?.deed === 'schedule' && vm && <ScheduleBackupsDialog vm={vm} onClose={onClose} />}
      {doing?.deed === 'restore' && <RestoreBackupDialog backup={doing.backup} onClose={onClose} />}
      {doing?.deed === 'delete' && (
        <DeleteBackupDialog backup={doing.backup} onBegun={follow('Deleting the backup')} onClose={onClose} />
      )}
    </>
  );
};

/** When the next one is taken. */
const Schedules = ({ name }: { readonly name: string }) => {
  const trpc = useTRPC();
  const { data } = useQuery(trpc.schedules.list.queryOptions({ search: BACKUP_KIND, limit: 200 }, ABORT_ON_UNMOUNT));
  if (!data) return null;
  const own = data.schedules.filter(({ job }) => job.kind === BACKUP_KIND && job.payload['vm'] === name);
  if (own.length === 0) return 'No backups are scheduled.';
  return own.map(({ name: schedule, next: [next] }) => (
    <span key={schedule} className="mr-3">
      {next ? (
        <>
          Next backup <RelativeTime at={next} />
        </>
      ) : (
        'Scheduled backups are paused'
      )}{' '}
      (schedule{' '}
      <PageLink href={`/jobs?tab=schedules&search=${schedule}`} className={LINK}>
        {schedule}
      </PageLink>
      )
    </span>
  ));
};

type RowProps = {
  readonly backup: VmBackup;
  readonly isNamed: boolean;
  readonly onDeed: (deed: 'restore' | 'prove' | 'delete') => void;
};

const BackupRow = ({ backup, isNamed, onDeed }: RowProps) => {
  const refusal = useFrame().refusalFor('operator');
  const restoreRefusal = useFrame().refusalFor(backup.isAuthenticated ? 'operator' : 'admin');
  const { vm, takenAt, place, verification } = backup;
  const name = `backup of ${vm} from ${takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <tr>
      <RowHead>
        <TimeText at={takenAt} />
        <span className="block text-xs whitespace-nowrap text-soft">
          {backup.wasRunning ? 'VM was running' : 'VM was stopped'}
        </span>
      </RowHead>
      {isNamed && (
        <Cell>
          <span className="whitespace-nowrap">
            <MachineLink name={vm} />
          </span>
        </Cell>
      )}
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(backup.sizeBytes)}</span>
      </Cell>
      <Cell>
        <span className="block min-w-32">
          {place.kind === 'node'
            ? `Pool ${place.pool} on ${place.node}`
            : `Object store (S3)${place.isEncrypted ? ', encrypted' : ''}`}
        </span>
      </Cell>
      <Cell>
        <VerificationMark backup={backup} />
        {verification && (
          <span className="block min-w-48 text-xs text-soft">{beginSentence(verification.message)}</span>
        )}
        {verification?.consoleText && (
          <details className="text-xs">
            <summary className="w-fit rounded-sm py-1 text-soft select-none">Console output</summary>
            <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{verification.consoleText}</pre>
          </details>
        )}
      </Cell>
      <ActionsCell>
        <RowButton verb="Restore…" name={name} refusal={restoreRefusal} onClick={() => onDeed('restore')} />
        <ActionMenu
          name={name}
          actions={[
            { label: 'Verify', disabledReason: refusal, onSelect: () => onDeed('prove') },
            { label: 'Delete…', disabledReason: refusal, isDanger: true, onSelect: () => onDeed('delete') },
          ]}
        />
      </ActionsCell>
    </tr>
  );
};

/** Shows the result of a backup's boot test. */
export const VerificationMark = ({ backup: { verification } }: { readonly backup: VmBackup }) => {
  if (verification === null) return <ToneMark tone="neutral">not verified</ToneMark>;
  return verification.passed ? (
    <ToneMark tone="ok">verified</ToneMark>
  ) : (
    <ToneMark tone="critical">verification failed</ToneMark>
  );
};
