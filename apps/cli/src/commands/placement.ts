/** `quorate vm show --placement`, `quorate cluster rebalance`, and the placement options of `vm create` and `vm set`. */

import {
  ExplainVmOutputSchema,
  PlanRebalanceInputSchema,
  type PlanRebalanceOutput,
  PlanRebalanceOutputSchema,
} from '@quorate/core/api/placement';
import { NamedVmSchema, VmTaskSchema } from '@quorate/core/api/vms';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { toDowntime } from '@quorate/core/vms/downtime';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import type { Command } from 'commander';
import pMap from 'p-map';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { formatExplanation, formatRebalancePlan } from '../view/placement';
import { confirm, defineCommand, parseWholeNumber, printResult, validateInput } from './command';
import { followTask, VM_ARGUMENT, YES_OPTION } from './vm-task';

/** The values of the repeatable placement options. */
export type PlacementOptions = Partial<
  Record<'requireNode' | 'preferNode' | 'requireAntiAffinity' | 'preferAntiAffinity' | 'antiAffinity', string[]>
>;
type RebalanceOptions = {
  readonly maxMigrations: string;
  readonly parallel: string;
  readonly includeLocalDisks?: boolean;
  readonly allowDowntime?: boolean;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
};
type Migration = PlanRebalanceOutput['migrations'][number];

const MAX_PARALLEL_MIGRATIONS = 16;
const PLACEMENT_OPTIONS = [
  ['--require-node <selector>', 'run only on hosts whose labels match, such as disk=ssd'],
  ['--prefer-node <selector>', 'prefer hosts whose labels match'],
  ['--require-anti-affinity <selector>', 'never share a host with VMs whose labels match, such as app=db'],
  ['--prefer-anti-affinity <selector>', 'avoid sharing a host with VMs whose labels match'],
  ['--anti-affinity <vm>', 'avoid sharing a host with the specified VM'],
] as const;

export const withPlacementOptions = (command: Command): Command => {
  for (const [flags, help] of PLACEMENT_OPTIONS)
    command.option(flags, `${help}; can be repeated, or "none"`, (value: string, before: string[] = []) => [
      ...before,
      value,
    ]);
  return command;
};

/** Converts the placement options to request fields. A field is undefined if none of its options was specified. */
export const parsePlacementOptions = (options: PlacementOptions) => {
  const toList = (values?: readonly string[]) => values?.filter((value) => value !== 'none');
  const rules = {
    requiredNodeSelectors: toList(options.requireNode),
    preferredNodeSelectors: toList(options.preferNode),
    requiredAntiAffinity: toList(options.requireAntiAffinity),
    preferredAntiAffinity: toList(options.preferAntiAffinity),
  };
  const hasRules = Object.values(rules).some((list) => list !== undefined);
  return { placement: hasRules ? rules : undefined, spread: toList(options.antiAffinity) };
};

export const vmExplainCommand: CommandFactory = (run) =>
  defineCommand('--placement', 'Show which hosts can run a VM, how they rank, and why the other hosts are rejected.', [
    'quorate vm show --placement web1',
  ])
    .argument(...VM_ARGUMENT)
    .action(
      run(async (session, _options, [name = '']) => {
        const input = validateInput(NamedVmSchema, { name }, 'vm show --placement');
        const explanation = await (await session.connect()).request(ExplainVmOutputSchema, (api, callOptions) =>
          api.vms.explain.query(input, callOptions),
        );
        printResult(session, explanation, () => formatExplanation(explanation));
      }),
    );

/** The `quorate cluster rebalance` command. */
export const rebalanceCommand: CommandFactory = (run) =>
  defineCommand(
    'rebalance',
    'Live-migrate VMs to fix violated placement rules and to even out the load of the hosts. Shows the plan and asks for confirmation first.',
    ['quorate cluster rebalance --dry-run', 'quorate cluster rebalance --parallel 4 --yes'],
  )
    .option('--dry-run', 'show the plan without migrating any VM')
    .option('--max-migrations <n>', 'maximum number of migrations', '20')
    .option('--parallel <n>', 'number of migrations that run concurrently', '2')
    .option('--include-local-disks', 'also migrate VMs whose disks must be copied')
    .option('--allow-downtime', 'also migrate VMs that must be restarted or paused')
    .option(...YES_OPTION)
    .action(run(rebalance));

const rebalance = async (session: Session, options: RebalanceOptions): Promise<void> => {
  const parallel = parseWholeNumber('--parallel', options.parallel);
  if (parallel < 1 || parallel > MAX_PARALLEL_MIGRATIONS)
    throw new AppError('INVALID_INPUT', { message: `--parallel must be between 1 and ${MAX_PARALLEL_MIGRATIONS}` });
  const input = validateInput(PlanRebalanceInputSchema, {
    maxMigrations: parseWholeNumber('--max-migrations', options.maxMigrations),
    includeLocalDisks: options.includeLocalDisks ?? false,
    allowDowntime: options.allowDowntime,
  });
  const plan = await (await session.connect()).request(PlanRebalanceOutputSchema, (api, callOptions) =>
    api.vms.planRebalance.query(input, callOptions),
  );
  printResult(session, plan, () => formatRebalancePlan(plan, session.terminal));
  if (options.dryRun || plan.migrations.length === 0) return;
  if (!options.yes)
    await confirm(session, {
      expected: 'rebalance',
      operation: 'rebalancing the cluster',
      action: 'start these migrations',
      pastParticiple: 'migrated',
    });
  const failures = await runMigrations(session, plan.migrations, parallel);
  if (failures.length > 0)
    throw new AppError('JOB_FAILED', {
      message: `${failures.length} of ${plan.migrations.length} migrations failed: ${failures.join('; ')}`,
      hint: 'Check these VMs with "quorate vm show", and run "quorate cluster rebalance" again for a new plan.',
    });
};

/** Runs the migrations, `parallel` at a time, and returns a message for each one that failed. */
const runMigrations = async (session: Session, migrations: readonly Migration[], parallel: number) => {
  const client = await session.connect();
  const failures: string[] = [];
  let finished = 0;
  const report = (line: string): void => {
    if (!session.isJson) session.terminal.err(`${sanitizeLine(line)}\n`);
  };
  const migrate = async ({ name, from, to, method }: Migration): Promise<string> => {
    report(`Migrating VM ${name} from ${from} to ${to}.`);
    try {
      const { jobId } = await client.request(VmTaskSchema, (api, callOptions) =>
        api.vms.migrate.mutate({ name, node: to, acceptedDowntime: toDowntime(method) }, callOptions),
      );
      await followTask(session, client, { jobId, prefix: `${name}: ` });
      return `Migrated VM ${name} to ${to}.`;
    } catch (error) {
      session.signal.throwIfAborted();
      const { message } = toAppError(error);
      failures.push(`${name}: ${message}`);
      return `Failed to migrate VM ${name}: ${message}`;
    }
  };
  const migrateAndReport = async (migration: Migration): Promise<void> => {
    const outcome = await migrate(migration);
    finished += 1;
    report(`[${finished}/${migrations.length}] ${outcome}`);
  };
  await pMap(migrations, migrateAndReport, { concurrency: parallel });
  return failures;
};
