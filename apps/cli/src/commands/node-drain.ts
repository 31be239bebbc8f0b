import { type DrainedVm, DrainPlanSchema, nodeKind } from '@quorate/core/api/nodes';
import { listDowntime } from '@quorate/core/vms/downtime';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { count } from '../view/format';
import { formatMigrationPlan } from '../view/placement';
import { confirm, defineCommand, printResult, validateInput } from './command';
import { followOperation, requestTask } from './follow-operation';
import { type TaskOptions, YES_OPTION } from './vm-task';

type DrainOptions = TaskOptions & Partial<Record<'yes' | 'allowDowntime' | 'liveOnly' | 'dryRun', boolean>>;

export const nodeDrainCommand: CommandFactory = (run) =>
  defineCommand(
    '--vms-only',
    'Migrate the VMs of a host to other hosts, and wait until they have left. The host accepts no new VMs until the maintenance ends. A VM is restarted, paused or shut down only after your confirmation, or with --allow-downtime. The command fails if a VM still runs on the host.',
    [
      'quorate host maintenance --vms-only rack-4 --dry-run',
      'quorate host maintenance --vms-only rack-4 --yes',
      'quorate host maintenance --vms-only rack-4 --allow-downtime',
    ],
  )
    .argument('<host>', 'name of the host')
    .option('--dry-run', 'show the plan without changing anything')
    .option('--allow-downtime', 'accept the plan without a prompt, including its restarts, pauses and shutdowns')
    .addOption(
      new Option('--live-only', 'leave the VMs running on the host that would have downtime').conflicts(
        'allowDowntime',
      ),
    )
    .option('--no-wait', 'exit without waiting for the VMs to leave')
    .option(YES_OPTION[0], `${YES_OPTION[1]}, without accepting downtime`)
    .action(run(drain));

const drain = async (session: Session, options: DrainOptions, [name = '']: readonly (string | undefined)[]) => {
  const { yes, allowDowntime, liveOnly } = options;
  validateInput(nodeKind.namedSchema, { name }, 'host maintenance --vms-only');
  const vms = await readPlan(session, name);
  const table = vms.length === 0 ? `Host ${name} has no VMs.\n` : formatMigrationPlan(vms, session.terminal);
  if (options.dryRun) return printResult(session, { vms }, () => table);
  const asks = vms.length > 0 && !yes && !allowDowntime;
  if (asks || !session.isJson) session.terminal[session.isJson ? 'err' : 'out'](table);
  // Only the downtime that was shown is accepted, so a VM that was planned as live is never restarted.
  const confirmed = allowDowntime || (asks && !liveOnly) ? listDowntime(vms) : [];
  if (asks)
    await confirm(session, {
      expected: name,
      operation: `draining host ${name}`,
      action: `drain this host${confirmed.length === 0 ? '' : `, with downtime for ${count(confirmed.length, 'VM')}`}`,
      pastParticiple: 'changed',
      flag: confirmed.length === 0 ? '--yes' : '--allow-downtime',
    });
  const input = { name, confirmed, liveOnly };
  await followOperation(
    session,
    await requestTask(session, (api, call) => api.nodes.drain.mutate(input, call)),
    options,
  );
};

const readPlan = async (session: Session, name: string): Promise<DrainedVm[]> => {
  const client = await session.connect();
  return (await client.request(DrainPlanSchema, (api, callOptions) => api.nodes.planDrain.query({ name }, callOptions)))
    .vms;
};
