// Implements `quorate restore --in-place`.

import { VmBackupSchema } from '@quorate/core/api/vm-backups';
import { RestoreInPlacePlanSchema } from '@quorate/core/api/vm-restore-in-place';
import { describeDiskChange } from '@quorate/core/descriptions/disk-change';
import { AppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { Session } from '../session';
import { confirm } from './command';
import { describeBackgroundCopy } from './vm-instant-restore';
import { runTask, type TaskOptions } from './vm-task';

export type InPlaceOptions = TaskOptions & {
  readonly inPlace?: boolean;
  readonly deleteSnapshots?: boolean;
  readonly yes?: boolean;
  readonly start?: boolean;
  readonly copyFirst?: boolean;
};

/** Creates the option `--in-place`, which excludes the options that describe a new VM. */
export const createInPlaceOption = (): Option =>
  new Option(
    '--in-place',
    'replace the disks of the stopped original VM, which keeps its identity, labels and settings',
  ).conflicts(['name', 'newIdentity', 'isolated', 'node', 'pool', 'network', 'ha']);

/** Shows what the restore changes, asks for confirmation, and runs the restore. */
export const restoreInPlace = async (session: Session, id: string, options: InPlaceOptions): Promise<void> => {
  const { inPlace, wait, yes, start, copyFirst, deleteSnapshots } = options;
  if (!inPlace)
    throw new AppError('INVALID_INPUT', {
      message: '--delete-snapshots requires --in-place',
      hint: 'Add --in-place, or remove --delete-snapshots.',
    });
  const client = await session.connect();
  const {
    vm,
    isStopped,
    disks,
    snapshots,
    warnings = [],
  } = await client.request(RestoreInPlacePlanSchema, (api, callOptions) =>
    api.vmBackups.planRestoreInPlace.query({ id }, callOptions),
  );
  // A request that cannot succeed is sent unconfirmed, so that the user sees the error without a prompt.
  const shouldPrompt = !yes && isStopped && (snapshots.length === 0 || deleteSnapshots === true);
  if (shouldPrompt) {
    const { damage, verification } = await client.request(VmBackupSchema, (api, callOptions) =>
      api.vmBackups.get.query({ id }, callOptions),
    );
    const lines = [
      ...disks.map(describeDiskChange),
      ...snapshots.map((name) => `Snapshot ${name} will be deleted.`),
      ...warnings.map(({ message }) => message),
      ...(damage === null ? [] : ['Warning: This backup is corrupt.']),
      ...(verification?.outcome === 'failed' ? ['Warning: This backup failed verification.'] : []),
    ];
    if (!session.isJson) session.terminal.err(`${lines.join('\n')}\n`);
    await confirm(session, {
      expected: vm,
      operation: `restoring VM ${vm} in place`,
      action: `replace the current data of VM ${vm} with backup ${id}`,
      pastParticiple: 'restored',
    });
  }
  const input = { id, confirm: yes || shouldPrompt ? vm : undefined, start, copyFirst, deleteSnapshots };
  await runTask(session, {
    wait,
    request: (api, callOptions) => api.vmBackups.restoreInPlace.mutate(input, callOptions),
    formatSuccess: async () =>
      `Restored VM ${vm} in place. The VM is ${start ? 'running' : 'stopped'}.${await describeBackgroundCopy(client, vm)}`,
  });
};
