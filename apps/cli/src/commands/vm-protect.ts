/** `quorate vm protect`, which shows the plan of the action Protect, and then starts and follows the operation. */

import {
  type PlannedProtection,
  PlanProtectionInputSchema,
  type ProtectionPlan,
  ProtectionPlanSchema,
} from '@quorate/core/api/vm-protection';
import { AppError } from '@quorate/core/errors/app-error';
import {
  describeNewPolicy,
  describePlannedBackup,
  describePlannedHa,
  hasPlannedChange,
  listProtectionDowntime,
  listProtectionProblems,
  withoutDowntime,
} from '@quorate/core/safety/describe-protection';
import { pluralize } from '@quorate/core/text/format';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatLines } from '../view/storage';
import { formatTable } from '../view/table';
import { defineCommand, printResult, validateInput } from './command';
import { followOperation, NO_WAIT_OPERATION, requestTask } from './follow-operation';
import { VM_SELECTOR_OPTION } from './vm-selection';
import { parseSize, YES_OPTION } from './vm-task';

type ProtectOptions = Partial<Record<'all' | 'yes' | 'allowDowntime' | 'dryRun' | 'ha' | 'backup' | 'wait', boolean>> &
  Partial<Record<'selector' | 'pool' | 'policy' | 'bandwidth', string>>;

export const vmProtectCommand: CommandFactory = (run) =>
  defineCommand(
    'protect',
    'Give VMs high availability and backups, and move their local disks to the default shared pool. The plan is shown first.',
    [
      'quorate vm protect web1 db1',
      'quorate vm protect -l env=prod --dry-run',
      'quorate vm protect --all --pool nas --no-ha --no-backup',
    ],
  )
    .argument('[names...]', 'names of the VMs')
    .option(...VM_SELECTOR_OPTION)
    .option('--all', 'protect all VMs of the selected project')
    .option('--pool <pool>', 'move all disks to this pool (default: move only local disks, to the default shared pool)')
    .option('--policy <policy>', 'backup policy for the VMs that have none (default: daily)')
    .option('--no-ha', 'do not enable high availability')
    .option('--no-backup', 'do not schedule or create backups')
    .option('--dry-run', 'show the plan without changing a VM')
    .option('--allow-downtime', 'also move the VMs that must be restarted or paused for it')
    .option('--bandwidth <size>', 'bandwidth limit per second for a live migration, such as 100M')
    .option(...NO_WAIT_OPERATION)
    .option(YES_OPTION[0], `${YES_OPTION[1]}, without accepting downtime`)
    .action(run(protect));

const protect = async (session: Session, options: ProtectOptions, names: readonly string[]): Promise<void> => {
  const { selector, pool, policy, ha, backup, bandwidth, allowDowntime } = options;
  // An empty selector, such as an unset shell variable, would match every VM.
  if ([names.length > 0, selector?.trim(), options.all].filter(Boolean).length !== 1)
    throw new AppError('INVALID_INPUT', {
      message: 'exactly one of VM names, --selector and --all is required',
      hint: 'For example, run "quorate vm protect web1".',
    });
  const bytesPerSecond = bandwidth === undefined ? undefined : parseSize('--bandwidth', bandwidth);
  const parts = { pool, policy, ha, backup };
  const request = { ...parts, selector, names: names.length === 0 ? undefined : [...names] };
  validateInput(PlanProtectionInputSchema, request, 'vm protect');
  const fullPlan = await (await session.connect()).request(ProtectionPlanSchema, (api, call) =>
    api.vms.planProtection.mutate(request, call),
  );
  const plan = allowDowntime ? fullPlan : { ...fullPlan, vms: fullPlan.vms.map(withoutDowntime) };
  const needsConsent = !allowDowntime && listProtectionDowntime(fullPlan.vms).length > 0;
  const text = formatPlan(session, plan) + (needsConsent ? 'Add --allow-downtime to accept the downtime.\n' : '');
  const changed = plan.vms.filter(hasPlannedChange);
  if (options.dryRun || changed.length === 0) printResult(session, plan, () => text);
  else {
    if (!session.isJson || !options.yes) session.terminal.err(text);
    if (!options.yes) await askToProtect(session, changed.length);
    // Only the VMs and the downtime that were shown are accepted. The names are full names, so no project is selected.
    const input = {
      ...parts,
      names: changed.map(({ name }) => name),
      confirmed: listProtectionDowntime(changed),
      zone: Intl.DateTimeFormat().resolvedOptions().timeZone,
      bytesPerSecond,
    };
    const task = await requestTask(session, (api, call) =>
      api.vms.protect.mutate(input, { ...call, context: { ...call.context, project: null } }),
    );
    await followOperation(session, task, options);
  }
  const incomplete = plan.vms.filter((vm) => listProtectionProblems(vm).length > 0).map(({ name }) => name);
  if (!options.dryRun && incomplete.length > 0)
    throw new AppError('VM_STATE', {
      message: `these VMs are not fully protected: ${incomplete.join(', ')}`,
      hint: 'Fix the causes that the plan names, and run the command again. It skips what is complete.',
      data: { vms: incomplete },
    });
};

/** Protect destroys nothing, so "y" is enough. */
const askToProtect = async ({ terminal, signal }: Session, count: number): Promise<void> => {
  const question = `\nProtect ${pluralize(count, 'VM')}? [y/N] `;
  if (terminal.isInteractive && /^y(es)?$/i.test((await terminal.prompt(question, signal)).trim())) return;
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: 'the plan was not confirmed, so nothing was changed',
    hint: 'To confirm without a prompt, run the command again with --yes.',
  });
};

const formatPlan = ({ terminal }: Session, { vms, newPolicies, warnings, isPartial }: ProtectionPlan): string => {
  if (vms.length === 0) return 'No VM needs further protection.\n';
  const table = formatTable<PlannedProtection>(
    [
      { title: 'VM', cell: ({ name }) => name },
      { title: 'HA', cell: describePlannedHa },
      { title: 'BACKUPS', cell: describePlannedBackup },
    ],
    vms,
    terminal,
  );
  const hints = new Set(vms.flatMap(({ ha, backup }) => [ha.problem?.hint ?? [], backup.problem?.hint ?? []].flat()));
  const notes = [
    ...newPolicies.map(describeNewPolicy),
    ...vms.flatMap(listProtectionProblems),
    ...hints,
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...(isPartial ? [`Only the first ${vms.length} VMs are planned. Run the command again for the others.`] : []),
  ];
  return notes.length === 0 ? table : `${table}\n${formatLines(notes)}`;
};
