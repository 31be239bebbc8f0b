// Implements `quorate host replace` and its form `--finish`, which replace a dead host with a blank one.

import { setTimeout as sleep } from 'node:timers/promises';
import {
  describeReplacedRoles,
  describeUnrecoverableVms,
  FinishHostReplacementInputSchema,
  type HostReplacement,
  type HostReplacementPlan,
  HostReplacementPlanSchema,
  HostReplacementSchema,
  type ReplacedVm,
  type StartHostReplacementOutput,
  StartHostReplacementOutputSchema,
  VM_RECOVERY_TEXTS,
} from '@quorate/core/api/host-replacements';
import { NamedHostSchema } from '@quorate/core/api/hosts';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { describeInterfaces, type NetworkTakeover } from '@quorate/core/hosts/network/takeover';
import { splitList } from '@quorate/core/text/address';
import { pluralize } from '@quorate/core/text/format';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatTimeAgo, formatTimestamp } from '../view/format';
import { formatTable } from '../view/table';
import { confirm, defineCommand, isRetryableQueryError, printResult, validateInput } from './command';
import { followOperation, NO_WAIT_OPERATION, printTask, readTask, requestTask } from './follow-operation';

type ReplaceOptions = { readonly yes?: boolean; readonly dryRun?: boolean; readonly wait: boolean };
type FinishOptions = {
  readonly restoreVms?: boolean | undefined;
  readonly fallbackPool?: string;
  readonly nics?: string;
  readonly keepNetwork?: boolean;
  readonly wait: boolean;
};

const POLL_MS = 2_000;
const HOST_ARGUMENT = ['<name>', 'name of the host'] as const;

const formatWarnings = (warnings: readonly (string | null)[]): string =>
  warnings.map((warning) => (warning === null ? '' : `Warning: ${sanitizeLine(warning)}\n`)).join('');

const formatVms = (vms: readonly ReplacedVm[], { terminal }: Session): string => {
  if (vms.length === 0) return '';
  const table = formatTable<ReplacedVm>(
    [
      { title: 'VM', cell: ({ name }) => name },
      { title: 'BACKUP', cell: ({ backedUpAt: at }) => (at === null ? 'NONE' : formatTimeAgo(at, terminal.now())) },
      { title: 'OUTCOME', cell: ({ recovery }) => VM_RECOVERY_TEXTS[recovery] },
    ],
    vms,
  );
  return `\n${table}\n${formatWarnings([describeUnrecoverableVms(vms)])}`;
};

const formatPlan = (plan: HostReplacementPlan, session: Session): string =>
  [
    `A new host takes over the name ${plan.name} and its role as ${describeReplacedRoles(plan)}.\n`,
    plan.isInProgress ? 'This continues an earlier replacement, whose invitation is revoked.\n' : '',
    'The old host is removed now, and can never rejoin. It must be off, and must stay off.\n',
    formatVms(plan.vms, session),
    formatWarnings(plan.warnings),
  ].join('');

const formatInvitation = (started: StartHostReplacementOutput, { terminal }: Session): string =>
  [
    started.installCommand === null ? '' : `Run this command on the blank host:\n\n  ${started.installCommand}\n\n`,
    `If Quorate is already installed on the new host, run:\n\n  ${started.joinCommand}\n\n`,
    `The invitation is secret, and is shown only once. It expires at ${formatTimestamp(started.expiresAt, terminal.now())}.\n`,
  ].join('');

const readReplacement = async (session: Session, name: string): Promise<HostReplacement> =>
  (await session.connect()).request(HostReplacementSchema, (api, call) =>
    api.hostReplacements.get.query({ name }, call),
  );

/** Never guesses, because a restore takes the VMs back in time. */
const askToRestore = async (session: Session, { vms }: HostReplacement): Promise<boolean> => {
  const { terminal, signal } = session;
  if (vms.length === 0) return true;
  if (!terminal.isInteractive)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the old host had ${pluralize(vms.length, 'VM')}, and the terminal is not interactive`,
      hint: 'Run the command again with --restore-vms or --no-restore-vms.',
    });
  terminal.err(formatVms(vms, session));
  return /^y(es)?$/i.test((await terminal.prompt('Restore the VMs on the new host now? [y/N] ', signal)).trim());
};

const formatNetwork = ({ config, oldNics, newNics }: NetworkTakeover): string =>
  [
    'The network of the old host:',
    ...describeInterfaces(config).map((line) => `  ${line}`),
    'Its NICs:',
    ...oldNics.map(({ name, description }) => `  ${name}: ${description}`),
    'The NICs of the new host:',
    ...newNics.map(({ name, description }) => `  ${name}: ${description}`),
  ]
    .map((line) => `${sanitizeLine(line)}\n`)
    .join('');

/** Parses "eno1=eth0,eno2=eth1". The schema of the request rejects a part without a new name. */
const parseNics = (text: string): Record<string, string> =>
  Object.fromEntries(splitList(text).map((pair) => [pair.split('=')[0] ?? '', pair.split('=').slice(1).join('=')]));

/** Returns the fields of the request that decide about the network. */
const askForNics = async ({ terminal, signal }: Session, network: NetworkTakeover) => {
  const suggested = network.oldNics.map(({ name, suggestion }) => `${name}=${suggestion ?? 'NIC'}`).join(',');
  terminal.err(formatNetwork(network));
  if (!terminal.isInteractive)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: 'the mapping of the NICs requires confirmation, but the terminal is not interactive',
      hint: sanitizeLine(
        `Check the mapping, and run the command again with --nics ${suggested || '""'}, or with --keep-network.`,
      ),
    });
  const question = `Map the old NICs to the new ones, or type "keep" to keep the current network [${suggested}]: `;
  const response = (await terminal.prompt(`${sanitizeLine(question.trim())} `, signal)).trim();
  return response === 'keep' ? { keepNetwork: true } : { nics: parseNics(response || suggested) };
};

const finish = async (session: Session, options: FinishOptions, [argument = '']: readonly string[]): Promise<void> => {
  const { name } = validateInput(NamedHostSchema, { name: argument }, 'host replace --finish');
  const replacement = await readReplacement(session, name);
  // The server rejects a replacement that is not ready, and names the reason.
  const isReady = !['removing', 'waiting', 'finishing'].includes(replacement.state);
  const { nics, keepNetwork } = options;
  const undecided = isReady && nics === undefined && !keepNetwork ? replacement.network : null;
  const network = undecided
    ? await askForNics(session, undecided)
    : { keepNetwork, nics: nics === undefined ? undefined : parseNics(nics) };
  const restoreVms = options.restoreVms ?? (isReady && (await askToRestore(session, replacement)));
  const input = validateInput(FinishHostReplacementInputSchema, {
    name,
    restoreVms,
    fallbackPool: options.fallbackPool,
    ...network,
  });
  const started = await requestTask(session, (api, call) => api.hostReplacements.finish.mutate(input, call));
  await followOperation(session, started, options);
  if (options.wait && !session.isJson)
    session.terminal.out(formatVms((await readReplacement(session, name)).vms, session));
};

/** The replicas can be unavailable for a moment while the new host joins. */
const waitForNewHost = async (session: Session, name: string): Promise<HostReplacement> => {
  for (;;) {
    const replacement = await readReplacement(session, name).catch((error: unknown) =>
      isRetryableQueryError(toAppError(error)) ? null : Promise.reject(error),
    );
    if (replacement !== null && replacement.state !== 'waiting') return replacement;
    await sleep(POLL_MS, undefined, { signal: session.signal });
  }
};

const replace = async (
  session: Session,
  options: ReplaceOptions,
  [argument = '']: readonly string[],
): Promise<void> => {
  const { name } = validateInput(NamedHostSchema, { name: argument }, 'host replace');
  const { terminal, isJson } = session;
  const client = await session.connect();
  const plan = await client.request(HostReplacementPlanSchema, (api, call) =>
    api.hostReplacements.plan.query({ name }, call),
  );
  if (options.dryRun) return printResult(session, plan, () => formatPlan(plan, session));
  if (!options.yes || !isJson) terminal.err(formatPlan(plan, session));
  if (!options.yes)
    await confirm(session, {
      expected: name,
      operation: `replacing host ${name}`,
      action: 'confirm that the old host is permanently off',
      pastParticiple: 'changed',
    });
  const started = await client.request(StartHostReplacementOutputSchema, (api, call) =>
    api.hostReplacements.start.mutate({ name, confirm: name }, call),
  );
  printResult(session, started, () => formatInvitation(started, session));
  if (isJson) return;
  const command = `"quorate host replace --finish ${name}"`;
  if (!options.wait || !terminal.isInteractive) return terminal.err(`When the new host has joined, run ${command}.\n`);
  terminal.err(`\nWaiting for the new host. You can press Ctrl-C, and run ${command} later.\n`);
  const replacement = await waitForNewHost(session, name);
  if (replacement.state === 'joined') await finish(session, { wait: true }, [name]);
  else printTask(session, await readTask(session, replacement.taskId));
};

const replaceCommand: CommandFactory = (run) =>
  defineCommand(
    'replace',
    'Remove a dead host, and print the command with which a blank host takes its place. Run it again to continue an interrupted replacement, or to get a new invitation.',
    ['quorate host replace host-4 --dry-run', 'quorate host replace host-4'],
  )
    .argument(...HOST_ARGUMENT)
    .option('--dry-run', 'show what is taken over and what is lost, without changing anything')
    .option('--yes', 'confirm that the old host is permanently off, without a prompt')
    .option('--no-wait', 'exit without waiting for the new host')
    .action(run(replace));

const finishCommand: CommandFactory = (run) =>
  defineCommand(
    '--finish',
    'Set up the new host after it has joined, and restore the VMs of the old host. The command can be repeated.',
    ['quorate host replace --finish host-4', 'quorate host replace --finish host-4 --nics eno1=eth0 --restore-vms'],
  )
    .argument(...HOST_ARGUMENT)
    .option('--nics <old=new,…>', 'NIC of the new host for each NIC in the network configuration of the old host')
    .option('--keep-network', 'leave the network of the new host unchanged')
    .option('--restore-vms', 'restore the VMs without a prompt')
    .option('--no-restore-vms', 'leave the VMs missing, so that they can be restored later')
    .option('--fallback-pool <pool>', 'storage pool for the disks whose own pool the new host lacks')
    .option(...NO_WAIT_OPERATION)
    .action(run(finish));

export const hostReplaceCommand = withForms(replaceCommand, [finishCommand]);
