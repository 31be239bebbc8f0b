/** `quorate storage move-vms`, which plans the migration of each VM to replicated storage, and starts the move. */

import type { MoveVmsInput } from '@quorate/core/api/tasks';
import { type ListVmsOutput, ListVmsOutputSchema, type Vm, vmKind } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import type { StorageStatus } from '@quorate/core/storage/schemas';
import { formatBytes, pluralize } from '@quorate/core/text/format';
import {
  downtimeError,
  isDowntime,
  type PlannedMigration,
  PlannedMigrationSchema,
  toDowntime,
} from '@quorate/core/vms/downtime';
import { Option } from 'commander';
import type { CallOptions } from '../client';
import type { Session } from '../session';
import { formatLines } from '../view/storage';
import { formatTable } from '../view/table';
import { type CommandFactory, confirm, defineCommand, printResult } from './command';
import { followOperation, NO_WAIT_OPERATION, requestTask } from './follow-operation';
import { MAX_PAGE_SIZE } from './paging';
import { getResource } from './resource-requests';
import { readEnabledStatus } from './storage-requests';
import { parseSize, YES_OPTION } from './vm-task';

type MoveOptions = Partial<Record<'yes' | 'allowDowntime' | 'liveOnly' | 'dryRun' | 'ha' | 'wait', boolean>> & {
  readonly bandwidth?: string;
};
/**
 * The method is `stay` if the VM cannot be moved. A move has no target node, because each migration changes which node
 * is best for the next one. `sizeBytes` is the size of the disks to copy, as the guest sees it.
 */
type Move = Pick<PlannedMigration, 'name' | 'method' | 'reason'> & {
  readonly sizeBytes: number;
  /** `on` and `off` keep the VM's HA setting, and `enable` turns HA on after the migration. */
  readonly ha: 'on' | 'off' | 'enable';
};

const HA_TEXTS = { on: 'stays on', off: 'stays off', enable: 'will be enabled' } as const;

export const moveVmsCommand: CommandFactory = (run) =>
  defineCommand(
    'move-vms',
    'Move the disks of VMs to replicated storage, one VM at a time. Requires the admin role. A running VM is live-migrated to another node. If that is not possible, the VM is restarted or paused only after your confirmation, or with --allow-downtime.',
    [
      'quorate storage move-vms --dry-run',
      'quorate storage move-vms web1 db1 --ha',
      'quorate storage move-vms --all-projects --live-only --yes',
    ],
  )
    .argument('[vms...]', 'names of the VMs (default: all VMs of the selected project, or of all projects)')
    .option('--dry-run', 'show the plan without moving a VM')
    .option('--ha', 'also enable high availability for the VMs')
    .option('--allow-downtime', 'accept the plan without a prompt, including its restarts and pauses')
    .addOption(new Option('--live-only', 'skip the VMs that would have downtime').conflicts('allowDowntime'))
    .option('--bandwidth <size>', 'bandwidth limit per second for a live migration, such as 100M')
    .option(...NO_WAIT_OPERATION)
    .option(YES_OPTION[0], `${YES_OPTION[1]}, without accepting downtime`)
    .action(run(moveVms));

const moveVms = async (session: Session, options: MoveOptions, names: readonly string[]): Promise<void> => {
  const { yes, allowDowntime, liveOnly, bandwidth } = options;
  const bytesPerSecond = bandwidth === undefined ? undefined : parseSize('--bandwidth', bandwidth);
  const { pool: poolName, capacity } = await readEnabledStatus(session);
  const pool = poolName ?? '';
  const vms: Move[] = [];
  for (const vm of await readVms(session, names))
    if (listDisksOutside(vm, pool).length > 0)
      vms.push(await planMove(session, vm, { pool, enablesHa: options.ha === true }));
  const moves = vms.filter(({ method }) => method !== 'stay' && !(liveOnly && isDowntime(method)));
  const text =
    vms.length === 0 ? `No VM needs to be moved to ${pool}.\n` : formatPlan(session, { vms, moves, capacity });
  if (options.dryRun || vms.length === 0) return printResult(session, { pool, vms }, () => text);

  const asks = moves.length > 0 && !yes && !allowDowntime;
  if (!session.isJson) session.terminal.out(text);
  else if (asks && session.terminal.isInteractive) session.terminal.err(text);
  const interrupted = moves.filter(({ method }) => isDowntime(method));
  const downtime = interrupted.length === 0 ? '' : `, with downtime for ${pluralize(interrupted.length, 'VM')}`;
  if (asks)
    await confirm(session, {
      expected: pool,
      operation: `moving VMs to storage pool ${pool}`,
      action: `move ${pluralize(moves.length, 'VM')} to this pool${downtime}`,
      pastParticiple: 'moved',
      flag: downtime === '' ? '--yes' : '--allow-downtime',
    });
  else if (interrupted.length > 0 && !allowDowntime) throw downtimeError(interrupted);

  if (moves.length > 0) {
    // Only the downtime that was shown is accepted, so a VM that was planned as live is never restarted.
    const accepted = moves.map(({ name, method, ha }) => ({
      name,
      acceptedDowntime: toDowntime(method),
      enablesHa: ha === 'enable',
    }));
    const request = { kind: 'storage.move-vms', input: { pool, bytesPerSecond, vms: accepted } satisfies MoveVmsInput };
    await followOperation(
      session,
      await requestTask(session, (api, call) => api.tasks.start.mutate(request, call)),
      options,
    );
  }
  const remaining = vms.filter((vm) => !moves.includes(vm));
  if (remaining.length === 0) return;
  const describe = ({ name, method, reason }: Move) =>
    `${name} (${method === 'stay' ? reason : `it requires a ${method}`})`;
  throw new AppError('VM_STATE', {
    message: `these VMs were not moved: ${remaining.map(describe).join('; ')}`,
    hint: 'Fix the causes, and run the command again. It skips the VMs that have been moved.',
    data: { vms: remaining.map(({ name }) => name) },
  });
};

/** With a selected project, the full name of a VM in the default project would resolve again. */
const withFullNames = (call: CallOptions) => ({ ...call, context: { ...call.context, project: null } });

const listDisksOutside = ({ status }: Vm, pool: string) =>
  [...status.disks, ...(status.unusedDisks ?? [])].filter((disk) => disk.pool !== pool);

const readVms = async (session: Session, names: readonly string[]): Promise<Vm[]> => {
  if (names.length > 0) return Promise.all([...new Set(names)].map((name) => getResource(session, vmKind, name)));
  const client = await session.connect();
  const vms: Vm[] = [];
  let cursor: string | undefined;
  do {
    const input = { limit: MAX_PAGE_SIZE, cursor };
    const page: ListVmsOutput = await client.request(ListVmsOutputSchema, (api, call) =>
      api.vms.list.query(input, call),
    );
    vms.push(...page.items);
    cursor = page.nextCursor ?? undefined;
  } while (cursor !== undefined);
  return vms;
};

type MoveTarget = { readonly pool: string; readonly enablesHa: boolean };

const planMove = async (session: Session, vm: Vm, { pool, enablesHa }: MoveTarget): Promise<Move> => {
  const name = vm.metadata.fullName;
  const sizeBytes = listDisksOutside(vm, pool).reduce((sum, disk) => sum + disk.sizeBytes, 0);
  const move = { name, sizeBytes, ha: vm.spec.ha ? 'on' : 'off' } as const;
  const client = await session.connect();
  try {
    const { method, reason } = await client.request(PlannedMigrationSchema, (api, call) =>
      api.vms.planMigration.query({ name, pool }, withFullNames(call)),
    );
    return { ...move, method, reason, ...(enablesHa && !vm.spec.ha && { ha: 'enable' }) };
  } catch (error) {
    session.signal.throwIfAborted();
    return { ...move, method: 'stay', reason: toAppError(error).message };
  }
};

type Plan = Pick<StorageStatus, 'capacity'> & Record<'vms' | 'moves', readonly Move[]>;

const formatPlan = ({ terminal }: Session, { vms, moves, capacity }: Plan): string => {
  const table = formatTable<Move>(
    [
      { title: 'VM', cell: ({ name }) => name },
      { title: 'METHOD', cell: (vm) => (isDowntime(vm.method) && !moves.includes(vm) ? 'skipped' : vm.method) },
      { title: 'DISKS', cell: ({ sizeBytes }) => formatBytes(sizeBytes), align: 'right' },
      { title: 'HA', cell: ({ ha }) => HA_TEXTS[ha] },
    ],
    vms,
    terminal,
  );
  const notes = vms.flatMap(({ name, method, reason }) => (reason === null ? [] : [`${name} (${method}): ${reason}`]));
  if (moves.some(({ method }) => method === 'live')) notes.push('A live migration also moves the VM to another node.');
  if (moves.some(({ ha }) => ha === 'off')) notes.push('A VM without HA does not fail over. Add --ha to enable it.');
  const totalBytes = moves.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
  const freeBytes = capacity === null ? totalBytes : Math.max(0, capacity.safeBytes - (capacity.usedBytes ?? 0));
  if (totalBytes > freeBytes)
    notes.push(
      `Warning: The disks can hold ${formatBytes(totalBytes)}, but only ${formatBytes(freeBytes)} more fit so that Ceph can restore all copies after a failure.`,
    );
  return notes.length === 0 ? table : `${table}\n${formatLines(notes)}`;
};
