// Implements the commands of `quorate host` that change one host at a time: maintenance, reboot, update and upgrade.

import { setTimeout as sleep } from 'node:timers/promises';
import { findPlanRejection, getRequiredConsent } from '@quorate/core/api/host-operation-plan';
import {
  CheckHostUpdatesOutputSchema,
  type HostOperationKind,
  HostOperationPlanSchema,
  nameHostOperation,
  PlanHostOperationInputSchema,
} from '@quorate/core/api/host-operations';
import {
  EndHostMaintenanceOutputSchema,
  ListHostsOutputSchema,
  ListHostUpdatesOutputSchema,
  NamedHostSchema,
} from '@quorate/core/api/hosts';
import { AppError } from '@quorate/core/errors/app-error';
import { describePackageState, describeUpdates, type PackageUpdate } from '@quorate/core/hosts/updates';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { withForms } from '../usage/forms';
import { formatHostPlan } from '../view/host-operations';
import { formatTable } from '../view/table';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { defineQueryCommand } from './declared-commands';
import { followOperation, NO_WAIT_OPERATION, readTask, requestTask } from './follow-operation';
import { nodeDrainCommand } from './node-drain';

type Options = Partial<Record<'yes' | 'allowDowntime' | 'dryRun' | 'all' | 'wait', boolean>> & { reason?: string };

const POLL_MS = 1_000;
const ALLOW_DOWNTIME = [
  '--allow-downtime',
  'accept the plan without a prompt, including its downtime of VMs and of a cluster with fewer than three voters',
] as const;

const readPlan = async (session: Session, input: { kind: HostOperationKind; name?: string | undefined }) =>
  (await session.connect()).request(HostOperationPlanSchema, (api, call) => api.hostOperations.plan.query(input, call));

const start =
  (kind: HostOperationKind) =>
  async (session: Session, options: Options, [name]: readonly string[]) => {
    if (kind === 'update' && (name === undefined) !== (options.all === true))
      throw new AppError('INVALID_INPUT', { message: 'specify either the name of a host or --all' });
    const target = validateInput(PlanHostOperationInputSchema, { kind, name }, 'host');
    const plan = await readPlan(session, target);
    const text = formatHostPlan(plan, session.terminal);
    if (options.dryRun) return printResult(session, plan, () => text);
    // The server rejects a plan that is not possible, and names the reason.
    const asks = findPlanRejection(plan) === null && !options.yes && !options.allowDowntime;
    if (asks || !session.isJson) session.terminal[session.isJson ? 'err' : 'out'](text);
    const consent = getRequiredConsent(plan);
    const hasDowntime = consent.confirmed.length > 0 || consent.allowQuorumLoss;
    if (asks)
      await confirm(session, {
        expected: name ?? 'all',
        operation: `the ${nameHostOperation(plan)}`,
        action: `start the ${kind}${hasDowntime ? ', with the downtime above' : ''}`,
        pastParticiple: 'changed',
        flag: hasDowntime ? '--allow-downtime' : '--yes',
      });
    const input = {
      ...target,
      ...((asks || options.allowDowntime) && consent),
      version: plan.version,
      reason: options.reason,
    };
    await followOperation(
      session,
      await requestTask(session, (api, call) => api.hostOperations.start.mutate(input, call)),
      options,
    );
  };

const withStartOptions = (command: Command): Command =>
  command
    .option('--dry-run', 'show the safety check and the plan without changing anything')
    .option('--reason <text>', 'reason that other administrators see')
    .option(...ALLOW_DOWNTIME)
    .option(...NO_WAIT_OPERATION)
    .option('--yes', 'skip the confirmation prompt, without accepting downtime');

const startMaintenanceCommand: CommandFactory = (run) =>
  withStartOptions(
    defineCommand(
      'maintenance',
      'Check that a host can be taken out of service, move its VMs away, and lock out other hosts.',
      ['quorate host maintenance n2 --reason "replace a fan"'],
    ).argument('<host>', 'name of the host'),
  ).action(run(start('maintenance')));

const findHostInMaintenance = async (session: Session): Promise<string> => {
  const { id, state, subject } = await readTask(session, 'host.maintenance');
  if (state === 'paused' && subject !== null) return subject.name;
  throw new AppError('CONFLICT', {
    message: 'no host is in maintenance',
    hint: `Run "quorate task show ${id}" to see the latest maintenance, or name the host.`,
  });
};

const endMaintenanceCommand: CommandFactory = (run) =>
  defineCommand('--end', 'Wait until a host in maintenance is healthy, return its VMs, and let it get new VMs again.', [
    'quorate host maintenance n2 --end',
  ])
    .argument('[host]', 'name of the host (default: the host that is in maintenance)')
    .option(...NO_WAIT_OPERATION)
    .action(
      run(async (session, options: Options, [host]) => {
        const name = host ?? (await findHostInMaintenance(session));
        const input = validateInput(NamedHostSchema, { name }, 'host maintenance');
        const result = await (await session.connect()).request(EndHostMaintenanceOutputSchema, (api, call) =>
          api.hosts.endMaintenance.mutate(input, call),
        );
        if (result.task === null) return printResult(session, result, () => `Host ${name} is in service.\n`);
        await followOperation(session, result.task, options);
      }),
    );

export const rebootCommand: CommandFactory = (run) =>
  withStartOptions(
    defineCommand('reboot', 'Move the VMs of a host away, reboot it, verify it and return its VMs.', [
      'quorate host reboot n2',
    ]).argument('<host>', 'name of the host'),
  ).action(run(start('reboot')));

const updateCommand: CommandFactory = (run) =>
  withStartOptions(
    defineCommand(
      'update',
      'Install the updates of the operating system. One host at a time is drained, updated, rebooted and verified. The first failure stops the operation.',
      ['quorate host update --all --dry-run', 'quorate host update --all', 'quorate host update n2'],
    )
      .argument('[host]', 'name of the host')
      .option('--all', 'update all hosts'),
  ).action(run(start('update')));

export const upgradeCommand: CommandFactory = (run) =>
  defineCommand(
    'upgrade',
    'Upgrade Quorate and etcd. Installs the latest release with apt, unless it is already installed, and restarts one replica at a time. VMs keep running.',
    ['quorate cluster upgrade --dry-run', 'quorate cluster upgrade'],
  )
    .option('--dry-run', 'show the version and the checks without changing anything')
    .option(...NO_WAIT_OPERATION)
    .option('--yes', 'skip the confirmation prompt')
    .action(run(start('upgrade')));

const updatesCommand = defineQueryCommand('--list')({
  description: 'List the pending updates of a host.',
  examples: ['quorate host update --list n2'],
  argument: ['<host>', 'name of the host'],
  nameSchema: NamedHostSchema,
  output: ListHostUpdatesOutputSchema,
  call: (api, { name }, call) => api.hosts.listUpdates.query({ name }, call),
  format: ({ name, packages }, { terminal }) =>
    packages.length === 0
      ? `No updates are known for ${name}. Run "quorate host update --check" to refresh the package lists.\n`
      : formatTable<PackageUpdate>(
          [
            { title: 'PACKAGE', cell: (update) => update.name },
            { title: 'INSTALLED', cell: ({ installedVersion }) => installedVersion ?? '-' },
            { title: 'AVAILABLE', cell: ({ newVersion }) => newVersion },
            { title: 'SECURITY', cell: ({ isSecurity }) => (isSecurity ? 'yes' : 'no') },
            { title: 'STATE', cell: describePackageState },
          ],
          packages,
          terminal,
        ),
});

const checkUpdates = async (session: Session, _: object, [name]: readonly string[]): Promise<void> => {
  if (name !== undefined) validateInput(NamedHostSchema, { name }, 'host update --check');
  const client = await session.connect();
  const { hosts } = await client.request(CheckHostUpdatesOutputSchema, (api, call) =>
    api.hostOperations.checkUpdates.mutate({ name }, call),
  );
  for (;;) {
    const list = await client.request(ListHostsOutputSchema, (api, call) => api.hosts.list.query(undefined, call));
    const items = list.items.filter((host) => hosts.includes(host.name));
    if (items.some(({ problem, report }) => problem === null && report?.updates.isBusy)) {
      await sleep(POLL_MS, undefined, { signal: session.signal });
      continue;
    }
    const lines = items.map(
      (host) =>
        `${host.name}: ${host.problem ?? (host.report && describeUpdates(host.report.updates, host.quorateVersion))}`,
    );
    printResult(session, { ...list, items }, () => `${lines.map(sanitizeLine).join('\n')}\n`);
    const failed = items.find(({ report }) => report?.updates.checkError);
    if (failed === undefined) return;
    throw new AppError('HOST_COMMAND_FAILED', {
      message: sanitizeLine(`${failed.name} could not refresh its package lists: ${failed.report?.updates.checkError}`),
      hint: "Check the host's connection to its package mirror, and its apt sources.",
    });
  }
};

const checkUpdatesCommand: CommandFactory = (run) =>
  defineCommand('--check', 'Refresh the package lists of one host or of all hosts.', ['quorate host update --check'])
    .argument('[host]', 'name of the host (default: all hosts)')
    .action(run(checkUpdates));

export const hostMaintenanceCommand = withForms(startMaintenanceCommand, [endMaintenanceCommand, nodeDrainCommand]);
export const hostUpdateCommand = withForms(updateCommand, [checkUpdatesCommand, updatesCommand]);
