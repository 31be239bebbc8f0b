'use client';

import type { VmBackup } from '@quorate/core/api/vm-backups';
import type { Vm } from '@quorate/core/api/vms';
import { useQuery } from '@tanstack/react-query';
import { Archive, CalendarClock } from 'lucide-react';
import { useState } from 'react';
import { Actions, ComputeFailure, Heads, JobNotice, LINK, MachineLink, RowButton } from '../../components/compute-parts';
import { useFrame } from '../../components/frame';
import { ListState } from '../../components/list-state';
import { PageLink } from '../../components/page-link';
import { RelativeTime, TimeText } from '../../components/time-text';
import { useApi } from '../../lib/api-context';
import { COMPUTE, useComputeChange, useVmBackups } from '../../lib/compute-queries';
import { formatBytes } from '../../lib/format';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Cell, RowHead, Table } from '../../ui/table';
import { ToneMark } from '../../ui/tone-mark';
import { BACKUP_KIND, DeleteBackupDialog, RestoreBackupDialog, ScheduleBackupsDialog } from './backup-dialogs';
import { obstacleOf } from './describe-machine';

type Doing = { readonly deed: 'restore' | 'delete'; readonly backup: VmBackup } | { readonly deed: 'schedule' };
type Followed = { readonly jobId: string; readonly doing: string };

/** The backups of one machine; null: of all, also of those that are gone. */
export const BackupsPanel = ({ vm }: { readonly vm: Vm | null }) => {
  const api = useApi();
  const refusal = useFrame().refusalFor('operator');
  const query = useVmBackups(vm?.name);
  const [doing, setDoing] = useState<Doing | null>(null);
  const [followed, setFollowed] = useState<Followed | null>(null);
  const follow = (words: string) => (task: { readonly jobId: string }) => setFollowed({ jobId: task.jobId, doing: words });
  const take = useComputeChange({ run: (name: string, once) => api.vmBackups.take.mutate({ vm: name }, once), onSuccess: follow('Backing up') });
  const prove = useComputeChange({ run: (id: string, once) => api.vmBackups.prove.mutate({ id }, once), onSuccess: follow('Trying the backup') });
  const backups = query.data?.backups ?? [];
  const unauthenticated = query.data?.unauthenticated ?? [];
  const onClose = (): void => setDoing(null);
  const scan = useComputeChange({ run: (_input: undefined, once) => api.vmBackups.scan.mutate(undefined, once), onSuccess: follow('Looking for backups') });
  const actions =
    vm === null ? (
      <Button size="small" disabledReason={refusal} busy={scan.isPending} onClick={() => scan.mutate(undefined)}>
        Look for backups that are not listed
      </Button>
    ) : (
      <>
        <Button size="small" icon={CalendarClock} disabledReason={refusal} onClick={() => setDoing({ deed: 'schedule' })}>
          Schedule…
        </Button>
        <Button
          size="small"
          look="primary"
          icon={Archive}
          disabledReason={refusal ?? obstacleOf(vm, 'snapshot')}
          busy={take.isPending}
          onClick={() => take.mutate(vm.name)}
        >
          Back up now
        </Button>
      </>
    );
  const tableOf = (label: string, rows: readonly VmBackup[]) => (
    <Table label={label} head={<Heads names={['Taken', ...(vm ? [] : ['Machine']), 'Size', 'Lies', 'Started in a trial']} actions />}>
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
    <Empty icon={Archive} title="There is no backup">
      <p className="max-w-prose">
        A backup holds all disks of a machine, on another host or in the object store, and comes back as a new machine. It is taken while the machine runs
        {vm ? '.' : ': see the tab Backups of a machine.'}
      </p>
    </Empty>
  );
  return (
    <>
      {followed && followed.jobId !== vm?.task?.jobId && <JobNotice key={followed.jobId} {...followed} />}
      <ComputeFailure failure={take.failure} what="No backup is taken" />
      <ComputeFailure failure={scan.failure} what="No backups are looked for" />
      <ComputeFailure failure={prove.failure} what="The backup is not tried" />
      <Panel
        title={vm ? 'Backups' : 'Backups of machines'}
        note={vm ? <Schedules name={vm.name} /> : 'also of those that were deleted'}
        actions={actions}
        flush
      >
        <ListState query={query} what="The backups" isEmpty={backups.length === 0} empty={empty}>
          {tableOf('Backups', backups)}
        </ListState>
      </Panel>
      {unauthenticated.length > 0 && (
        <Panel title="Unauthenticated backups" note="These have no valid signature and could be forged. Retention ignores them." flush>
          {tableOf('Unauthenticated backups', unauthenticated)}
        </Panel>
      )}
      {doing?.deed === 'schedule' && vm && <ScheduleBackupsDialog name={vm.name} onClose={onClose} />}
      {doing?.deed === 'restore' && <RestoreBackupDialog backup={doing.backup} onClose={onClose} />}
      {doing?.deed === 'delete' && <DeleteBackupDialog backup={doing.backup} onBegun={follow('Deleting the backup')} onClose={onClose} />}
    </>
  );
};

/** When the next one is taken. */
const Schedules = ({ name }: { readonly name: string }) => {
  const api = useApi();
  const { data } = useQuery({
    queryKey: [COMPUTE, 'schedules'],
    queryFn: ({ signal }) => api.schedules.list.query({ search: BACKUP_KIND, limit: 200 }, { signal }),
  });
  if (!data) return null;
  const own = data.schedules.filter(({ job }) => job.kind === BACKUP_KIND && job.payload['vm'] === name);
  if (own.length === 0) return 'none is scheduled';
  return own.map(({ name: schedule, next: [next] }) => (
    <span key={schedule} className="mr-3">
      {next ? <RelativeTime at={next} /> : 'paused'}, by{' '}
      <PageLink href={`/jobs?tab=schedules&search=${schedule}`} className={LINK}>
        the schedule {schedule}
      </PageLink>
    </span>
  ));
};

type RowProps = { readonly backup: VmBackup; readonly isNamed: boolean; readonly onDeed: (deed: 'restore' | 'prove' | 'delete') => void };

const BackupRow = ({ backup, isNamed, onDeed }: RowProps) => {
  const refusal = useFrame().refusalFor('operator');
  const restoreRefusal = useFrame().refusalFor(backup.isAuthenticated ? 'operator' : 'admin');
  const { vm, takenAt, place, proof } = backup;
  const name = `the backup of ${vm} of ${takenAt.slice(0, 16).replace('T', ' ')} UTC`;
  return (
    <tr>
      <RowHead>
        <TimeText at={takenAt} />
        <span className="block text-xs whitespace-nowrap text-soft">{backup.wasRunning ? 'while it ran' : 'while it was stopped'}</span>
      </RowHead>
      {isNamed && (
        <Cell>
          <MachineLink name={vm} />
        </Cell>
      )}
      <Cell>
        <span className="whitespace-nowrap">{formatBytes(backup.sizeBytes)}</span>
      </Cell>
      <Cell>
        <span className="block min-w-32">
          {place.kind === 'node' ? `on ${place.node}, in ${place.pool}` : `in the object store${place.isSealed ? ', sealed' : ''}`}
        </span>
      </Cell>
      <Cell>
        <ToneMark tone={proof === null ? 'neutral' : proof.isGood ? 'ok' : 'critical'}>
          {proof === null ? 'not tried' : proof.isGood ? 'it started' : 'it failed'}
        </ToneMark>
        {proof && <span className="block min-w-48 text-xs text-soft">{proof.words}</span>}
        {proof?.consoleText && (
          <details className="text-xs">
            <summary className="w-fit rounded-sm py-1 text-soft select-none">What its console said</summary>
            <pre className="max-w-xl font-mono whitespace-pre-wrap wrap-anywhere">{proof.consoleText}</pre>
          </details>
        )}
      </Cell>
      <Actions>
        <RowButton verb="Restore…" name={name} refusal={restoreRefusal} onClick={() => onDeed('restore')} />
        <RowButton verb="Try" name={name} refusal={refusal} onClick={() => onDeed('prove')} />
        <RowButton verb="Delete…" name={name} refusal={refusal} isDanger onClick={() => onDeed('delete')} />
      </Actions>
    </tr>
  );
};
