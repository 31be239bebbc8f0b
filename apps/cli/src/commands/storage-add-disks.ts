/** The commands of `quorate storage` that erase disks and give them to Ceph: `enable`, `add-disk` and `replace-disk`. */

import {
  AddStorageDisksInputSchema,
  DEFAULT_STORAGE_POOL,
  EnableStorageInputSchema,
  type PlanStorageInput,
  PlanStorageInputSchema,
  type StoragePlan,
  StoragePlanSchema,
} from '@quorate/core/api/storage';
import { isTaskOpen, type Task } from '@quorate/core/api/tasks';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';
import { COPIES } from '@quorate/core/storage/ceph';
import type { CandidateDisk, StorageStatus } from '@quorate/core/storage/schemas';
import { pluralize } from '@quorate/core/text/format';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import type { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatCandidates, formatLines, formatStoragePlan, formatStorageStatus } from '../view/storage';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { NO_WAIT_OPERATION, printTask, readTask, requestTask, requireSuccess, waitForTask } from './follow-operation';
import { DISK_ARGUMENT, findDisk, nameDisk, readEnabledStatus, readStatus } from './storage-requests';
import { type TaskOptions, YES_OPTION } from './vm-task';

type Options = TaskOptions &
  Partial<Record<'yes' | 'dryRun' | 'acceptWarnings', boolean>> &
  Partial<Record<'pool' | 'network', string>> & { readonly disk?: readonly string[] };
type NamedDisk = { readonly host: string; readonly id: string; readonly fingerprint?: string | undefined };
/** `minHosts` is the number of hosts that must have a candidate. `note` follows the plan. */
type Selection = Options & { readonly minHosts?: number; readonly note?: string; readonly replaces?: number };

const NEXT_STEPS = [
  'Replicated storage is ready, and new VMs use it by default.',
  '',
  'Next steps:',
  '  1. Save the recovery kit again:  quorate cluster recovery-kit create --to FILE',
  '  2. Protect existing VMs with it: quorate vm protect --all',
];

const withDiskOptions = (command: Command): Command =>
  command
    .option(
      '--disk <host:id>',
      'disk to erase; with --yes, HOST:ID@FINGERPRINT from --dry-run (repeatable; default: choose from a list)',
      (value, all: string[] = []) => [...all, value],
    )
    .option('--dry-run', 'show the plan, or without --disk the available disks, and fail if a check fails')
    .option('--accept-warnings', 'continue although a check has a warning')
    .option(...NO_WAIT_OPERATION)
    .option(YES_OPTION[0], `${YES_OPTION[1]}, without accepting warnings`);

const parseDisk = (value: string): NamedDisk => {
  const [, host, id, fingerprint] = /^([^:]+):(.+?)(?:@([0-9a-f]{32}))?$/.exec(value) ?? [];
  if (host !== undefined && id !== undefined) return { host, id, fingerprint };
  throw new AppError('INVALID_INPUT', {
    message: `invalid --disk ${JSON.stringify(value)}`,
    hint: 'Use HOST:ID, such as n1:S4EWNX0R1. To list the available disks, run the command with only --dry-run.',
  });
};

const readPlan = async (session: Session, { disks, network, replaces }: PlanStorageInput): Promise<StoragePlan> => {
  const request = { disks: disks.map(({ host, id }) => ({ host, id })), network, replaces };
  const input = validateInput(PlanStorageInputSchema, request, 'storage');
  return (await session.connect()).request(StoragePlanSchema, (api, call) => api.storage.plan.query(input, call));
};

/** Prints text that leads up to a result. With JSON output, only a user who will be prompted sees it. */
const show = ({ terminal, isJson }: Session, text: string, { yes }: Options): void => {
  if (!isJson || (terminal.isInteractive && !yes)) terminal.err(text);
};

/** Lists the candidates, and lets the user choose. Returns null for a dry run. */
const chooseDisks = async (session: Session, selection: Selection): Promise<readonly CandidateDisk[] | null> => {
  const { terminal, signal } = session;
  const { dryRun, yes, network, minHosts = 1 } = selection;
  const plan = await readPlan(session, { disks: [], network });
  const { candidates } = plan;
  const hostCount = new Set(candidates.map(({ host }) => host)).size;
  const isPossible = hostCount >= minHosts;
  const hasNumbers = isPossible && terminal.isInteractive && !dryRun && !yes;
  // The failed checks explain the alternatives to three hosts.
  const failures = isPossible ? [] : plan.checks.filter(({ verdict }) => verdict === 'fail');
  const text = [formatCandidates(candidates, { hasNumbers, display: terminal }), formatChecks(failures)]
    .filter(Boolean)
    .join('\n');
  if (dryRun) {
    printResult(session, plan, () => text);
    return null;
  }
  show(session, text, selection);
  if (!isPossible)
    throw new AppError('STORAGE_CHECK_FAILED', {
      message: `an available disk is required on ${pluralize(minHosts, 'host')}, but was found on ${hostCount}`,
      hint: 'Add hosts or disks. To see why a disk is not available, run "quorate host disk list HOST".',
    });
  if (!hasNumbers)
    throw new AppError('INVALID_INPUT', {
      message: 'no disk was specified',
      hint: 'Repeat --disk HOST:ID for each disk. With --yes, use HOST:ID@FINGERPRINT.',
    });
  const typed = await terminal.prompt('\nType the numbers of the disks to use, separated by spaces: ', signal);
  const numbers = typed.split(/[\s,]+/).filter(Boolean);
  const chosen = candidates.filter((_, index) => numbers.includes(String(index + 1)));
  if (chosen.length > 0 && chosen.length === new Set(numbers).size) return chosen;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(typed)} is not a list of numbers from 1 to ${candidates.length}, so nothing was changed`,
  });
};

const requireChecks = ({ checks }: StoragePlan, acceptsWarnings: boolean): void => {
  const failed = checks.filter(({ verdict }) => verdict === 'fail');
  const blocking = failed.length > 0 ? failed : listBlockingChecks(checks, acceptsWarnings);
  if (blocking.length === 0) return;
  throw new AppError('STORAGE_CHECK_FAILED', {
    message: blocking.map(({ detail }) => detail).join(' '),
    hint: failed.length > 0 ? 'Fix the failed checks first.' : 'To continue anyway, add --accept-warnings.',
  });
};

/**
 * Gives each disk the fingerprint of the content that the user has seen. A script must pass that fingerprint, so that it
 * cannot erase other data when it runs again later. A plan omits the disks that an unfinished set-up has already added.
 */
const withFingerprints = (named: readonly NamedDisk[], plan: StoragePlan, { yes }: Options) =>
  plan.disks.map(({ host, id, fingerprint }) => {
    const typed = named.find((disk) => disk.host === host && disk.id === id)?.fingerprint;
    if (typed !== undefined || !yes) return { host, id, fingerprint: typed ?? fingerprint };
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `erasing disk ${host}:${id} with --yes requires its fingerprint`,
      hint: 'Pass the disk as HOST:ID@FINGERPRINT. To list both, run the command with only --dry-run.',
    });
  });

/** Shows the plan, and returns the request once the user has confirmed it. Returns null for a dry run. */
const confirmDisks = async (session: Session, selection: Selection) => {
  const { disk, dryRun, yes, network, replaces, note = '' } = selection;
  const named = disk?.map(parseDisk) ?? (await chooseDisks(session, selection));
  if (named === null) return null;
  const plan = await readPlan(session, { disks: [...named], network, replaces });
  const text = formatStoragePlan(plan, session.terminal) + formatLines(note === '' ? [] : ['', note]);
  if (dryRun) printResult(session, plan, () => text);
  else show(session, disk === undefined ? `\n${text}` : text, selection);
  const hasWarnings = plan.checks.some(({ verdict }) => verdict === 'warn');
  // The prompt names the warnings, so its confirmation accepts them.
  const acceptWarnings = selection.acceptWarnings === true || (hasWarnings && !yes);
  requireChecks(plan, acceptWarnings || dryRun === true);
  if (dryRun) return null;
  const disks = withFingerprints(named, plan, selection);
  const amount = pluralize(disks.length, 'disk');
  if (!yes && disks.length > 0)
    await confirm(session, {
      expected: `erase ${amount}`,
      operation: `erasing ${amount}`,
      action: `${hasWarnings ? 'accept the warnings and ' : ''}destroy all data on the ${amount} above`,
      pastParticiple: 'erased',
    });
  return { disks, acceptWarnings };
};

/** Follows the operation, and then prints the status and the lines. */
const finish = async (
  session: Session,
  { task, wait }: TaskOptions & { readonly task: Task },
  lines: readonly string[],
) => {
  if (!wait) return printTask(session, task);
  requireSuccess(await waitForTask(session, task));
  const status = await readStatus(session);
  printResult(session, status, () => `${formatStorageStatus(status, session.terminal)}\n${formatLines(lines)}`);
};

/** Returns the operation that is still setting up the storage, or null. */
const findRunningTask = async (session: Session, { taskId }: StorageStatus): Promise<Task | null> => {
  if (taskId === null) return null;
  const task = await readTask(session, taskId).catch((error: unknown) =>
    isAppError(error, 'NOT_FOUND') ? null : Promise.reject(error),
  );
  return task !== null && isTaskOpen(task) ? task : null;
};

const enable = async (session: Session, options: Options): Promise<void> => {
  const { pool, network } = options;
  validateInput(EnableStorageInputSchema, { disks: [], pool, network });
  const status = await readStatus(session);
  if (status.state === 'enabled' || status.state === 'detached')
    throw new AppError('CONFLICT', {
      message: 'the hosts already run replicated storage',
      hint: `Run "quorate storage ${status.state === 'enabled' ? 'add-disk" to add disks' : 'enable --attach" to use it'}.`,
    });
  const isResuming = status.state === 'incomplete' && options.disk === undefined && !options.dryRun;
  const running = isResuming ? await findRunningTask(session, status) : null;
  if (running !== null) return finish(session, { ...options, task: running }, NEXT_STEPS);
  if (isResuming && !session.isJson) session.terminal.err('Resuming the set-up with the disks that were confirmed.\n');
  const request = isResuming
    ? { disks: [] }
    : await confirmDisks(session, { ...options, minHosts: status.state === 'incomplete' ? 1 : COPIES });
  if (request === null) return;
  const task = await requestTask(session, (api, call) =>
    api.storage.enable.mutate({ ...request, pool, network }, call),
  );
  await finish(session, { ...options, task }, NEXT_STEPS);
};

export const enableCommand: CommandFactory = (run) =>
  withDiskOptions(
    defineCommand(
      'enable',
      'Check the hosts, install Ceph, erase disks on at least three hosts, and create a storage pool with three copies. Without --disk, the command also resumes an interrupted set-up.',
      [
        'quorate storage enable',
        'quorate storage enable --disk n1:S4EWNX0R1 --disk n2:S4EWNX0R2 --disk n3:S4EWNX0R3 --dry-run',
        'quorate storage enable --network 10.1.0.0/24',
      ],
    )
      .option('--pool <name>', `name of the new storage pool (default: ${DEFAULT_STORAGE_POOL})`)
      .option('--network <cidr>', 'separate network for Ceph, in which every host has an address (cannot be changed)'),
  ).action(run(enable));

const addDisks = async (session: Session, options: Options, [old]: readonly string[]): Promise<void> => {
  const status = await readEnabledStatus(session);
  const replaced = old === undefined ? undefined : findDisk(status, old);
  const note = replaced && `Disk ${nameDisk(replaced)} is removed once the other disks have its data.`;
  const request = await confirmDisks(session, { ...options, ...(note && { note, replaces: replaced.osd }) });
  if (request === null) return;
  const input = validateInput(AddStorageDisksInputSchema, { ...request, replaces: replaced?.osd }, 'storage');
  const task = await requestTask(session, (api, call) => api.storage.addDisks.mutate(input, call));
  await finish(session, { ...options, task }, [
    `Added ${pluralize(request.disks.length, 'disk')}. To follow the copying of data, run "quorate storage status --watch".`,
    ...(note ? [note] : []),
  ]);
};

export const addDiskCommand: CommandFactory = (run) =>
  withDiskOptions(
    defineCommand(
      'add-disk',
      'Erase disks and add them to replicated storage. A disk of a further host adds that host.',
      ['quorate storage add-disk', 'quorate storage add-disk --disk n4:S4EWNX0R4'],
    ),
  ).action(run(addDisks));

export const replaceDiskCommand: CommandFactory = (run) =>
  withDiskOptions(
    defineCommand('replace-disk', 'Erase and add a new disk, and remove a working or failed disk after the copy.', [
      'quorate storage replace-disk 1 --disk n2:S4EWNX0R5',
    ]).argument(...DISK_ARGUMENT),
  ).action(run(addDisks));
