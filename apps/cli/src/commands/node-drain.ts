/** `quorate node drain`, which shows a plan for each VM and waits until the VMs have left the node. */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type DrainedVm,
  type DrainNodeInput,
  type DrainNodeOutput,
  DrainNodeOutputSchema,
  DrainPlanSchema,
  nodeKind,
} from '@quorate/core/api/nodes';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { listDowntime } from '@quorate/core/vms/downtime';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { Session } from '../session';
import { count } from '../view/format';
import { formatMigrationPlan } from '../view/placement';
import { type CommandFactory, confirm, defineCommand, printResult, validateInput } from './command';
import { followTask, type TaskOptions, YES_OPTION } from './vm-task';

type DrainOptions = TaskOptions & Partial<Record<'yes' | 'allowDowntime' | 'liveOnly' | 'dryRun', boolean>>;

/** A VM that is busy with another job is moved in a later round. */
const MAX_ROUNDS = 3;
const BUSY_POLL_MS = 2_000;

export const nodeDrainCommand: CommandFactory = (run) =>
  defineCommand(
    'drain',
    'Put a node into maintenance mode, migrate its VMs to other nodes, and wait until they have left. A VM is restarted, paused or shut down only after your confirmation, or with --allow-downtime. The command fails if a VM still runs on the node.',
    [
      'quorate node drain rack-4 --dry-run',
      'quorate node drain rack-4 --yes',
      'quorate node drain rack-4 --allow-downtime',
    ],
  )
    .argument('<node>', 'name of the node')
    .option('--dry-run', 'show the plan without changing anything')
    .option('--allow-downtime', 'accept the plan without a prompt, including its restarts, pauses and shutdowns')
    .addOption(
      new Option('--live-only', 'leave the VMs running on the node that would have downtime').conflicts(
        'allowDowntime',
      ),
    )
    .option('--no-wait', 'print the job IDs and exit without waiting for the VMs to leave')
    .option(YES_OPTION[0], `${YES_OPTION[1]}, without accepting downtime`)
    .action(run(drain));

const drain = async (session: Session, options: DrainOptions, [name = '']: readonly (string | undefined)[]) => {
  const { yes, allowDowntime, liveOnly } = options;
  validateInput(nodeKind.namedSchema, { name }, 'node drain');
  const vms = await readPlan(session, name);
  const table = vms.length === 0 ? `Node ${name} has no VMs.\n` : formatMigrationPlan(vms, session.terminal);
  if (options.dryRun) return printResult(session, { vms }, () => table);
  const asks = vms.length > 0 && !yes && !allowDowntime;
  if (asks || !session.isJson) session.terminal[session.isJson ? 'err' : 'out'](table);
  // Only the downtime that was shown is accepted, so a VM that was planned as live is never restarted.
  const confirmed = allowDowntime || (asks && !liveOnly) ? listDowntime(vms) : [];
  if (asks)
    await confirm(session, {
      expected: name,
      operation: `draining node ${name}`,
      action: `drain this node${confirmed.length === 0 ? '' : `, with downtime for ${count(confirmed.length, 'VM')}`}`,
      pastParticiple: 'changed',
      flag: confirmed.length === 0 ? '--yes' : '--allow-downtime',
    });
  const drained = await requestDrain(session, { name, confirmed, liveOnly });
  if (!options.wait) return printResult(session, drained, () => formatStarted(drained));

  const { tasks, failures } = await waitForVms(session, { name, confirmed }, drained);
  const remaining = await readPlan(session, name);
  const unfinished = remaining.filter((vm) => vm.isRunning || vm.isBusy || failures.has(vm.name));
  const stopped = remaining.map((vm) => vm.name).join(', ');
  const note = stopped === '' ? '' : ` These stopped VMs stay on the node: ${stopped}.`;
  printResult(session, { node: drained.node, tasks, vms: remaining }, () =>
    unfinished.length === 0 ? `Node ${name} is in maintenance mode, and runs no VMs.${note}\n` : '',
  );
  if (unfinished.length === 0) return;
  const describe = (vm: DrainedVm) => `${vm.name} (${failures.get(vm.name) ?? vm.reason ?? 'not migrated yet'})`;
  throw new AppError('DRAIN_INCOMPLETE', {
    message: sanitizeLine(`these VMs remain on node ${name}: ${unfinished.map(describe).join('; ')}`),
    data: { vms: unfinished.map((vm) => vm.name) },
  });
};

const readPlan = async (session: Session, name: string): Promise<DrainedVm[]> => {
  const client = await session.connect();
  return (await client.request(DrainPlanSchema, (api, callOptions) => api.nodes.planDrain.query({ name }, callOptions)))
    .vms;
};

const requestDrain = async (session: Session, input: DrainNodeInput): Promise<DrainNodeOutput> =>
  (await session.connect()).request(DrainNodeOutputSchema, (api, callOptions) =>
    api.nodes.drain.mutate(input, callOptions),
  );

/** Follows the jobs of a drain. `failures` has the error of each VM whose last job has failed. */
const waitForVms = async (session: Session, input: DrainNodeInput, first: DrainNodeOutput) => {
  const client = await session.connect();
  const tasks: DrainNodeOutput['tasks'] = [];
  const failures = new Map<string, string>();
  const report = (line: string): void => {
    if (!session.isJson) session.terminal.err(`${sanitizeLine(line)}\n`);
  };
  for (let round = 1, drained = first; ; round += 1) {
    for (const [index, { name, jobId }] of drained.tasks.entries()) {
      failures.delete(name);
      await followTask(session, client, { jobId, prefix: `${name}: ` }).catch((error: unknown) => {
        session.signal.throwIfAborted();
        failures.set(name, toAppError(error).message);
      });
      const outcome = failures.has(name) ? `failed: ${failures.get(name)}` : 'done';
      report(`[${index + 1}/${drained.tasks.length}] ${name}: ${outcome}`);
    }
    tasks.push(...drained.tasks);
    const busy = drained.vms.filter(({ isBusy }) => isBusy).map(({ name }) => name);
    if (busy.length === 0 || round === MAX_ROUNDS) return { tasks, failures };
    report(`Waiting for the VMs that are busy with another operation: ${busy.join(', ')}`);
    while ((await readPlan(session, input.name)).some(({ isBusy }) => isBusy))
      await sleep(BUSY_POLL_MS, undefined, { signal: session.signal });
    drained = await requestDrain(session, { ...input, liveOnly: true });
  }
};

const formatStarted = ({ node, tasks, vms }: DrainNodeOutput): string => {
  const name = node.metadata.fullName;
  const staying = vms.filter((vm) => !tasks.some((task) => task.name === vm.name));
  const lines = [
    `Node ${name} is in maintenance mode.`,
    ...tasks.map((task) => `  ${task.name}: job ${task.jobId}`),
    ...staying.map((vm) => sanitizeLine(`  ${vm.name}: stays on the node (${vm.isBusy ? 'busy' : vm.reason})`)),
    ...(vms.length === 0 ? [] : [`To wait until the VMs have left, run "quorate node drain ${name}".`]),
  ];
  return `${lines.join('\n')}\n`;
};
