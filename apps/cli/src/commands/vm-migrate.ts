/** `quorate vm migrate`, which shows its plan and causes downtime only with the user's consent. */
import { MigrateVmInputSchema, vmKind } from '@quorate/core/api/vms';
import { AppError } from '@quorate/core/errors/app-error';
import { formatElapsed } from '@quorate/core/text/format';
import { describePlannedMigration, isDowntime, PlannedMigrationSchema, toDowntime } from '@quorate/core/vms/downtime';
import { describeRelay } from '@quorate/core/vms/migration-report';
import { sanitizeLine } from '@quorate/kit/terminal/sanitize-line';
import { Option } from 'commander';
import type { Session } from '../session';
import type { CommandFactory } from '../usage/command-factory';
import { confirm, printResult, validateInput } from './command';
import { getResource } from './resource-requests';
import { defineVmTaskCommand, parseSize, runTask, type TaskOptions } from './vm-task';

type MigrateOptions = TaskOptions &
  Partial<Record<'node' | 'target' | 'to' | 'pool' | 'bandwidth', string>> &
  Partial<Record<'allowDowntime' | 'liveOnly' | 'dryRun', boolean>>;

export const vmMigrateCommand: CommandFactory = (run) =>
  defineVmTaskCommand(
    'migrate',
    'Migrate a VM to another host or storage pool. A running VM is live-migrated. If that is not possible, the VM is restarted or paused only after your confirmation, or with --allow-downtime.',
    [
      'quorate vm migrate web1 n2',
      'quorate vm migrate web1                      # choose the target host automatically',
      'quorate vm migrate web1 n2 --pool nas --dry-run',
    ],
  )
    .argument('[node]', 'target host (default: the host with the smallest share of its memory allocated)')
    .option('--node <node>', 'target host, as an alternative to the argument (also --target or --to)')
    .addOption(new Option('--target <node>').hideHelp())
    .addOption(new Option('--to <node>').hideHelp())
    .option('--pool <pool>', "target storage pool for the VM's disks (default: the current pool)")
    .option('--bandwidth <size>', 'bandwidth limit per second, such as 100M (a lower limit of either host applies)')
    .option('--dry-run', 'show the plan without migrating the VM')
    .option('--allow-downtime', 'restart or pause a running VM that cannot be live-migrated')
    .addOption(new Option('--live-only', 'fail instead of asking to accept downtime').conflicts('allowDowntime'))
    .action(run(migrate));

const migrate = async (
  session: Session,
  options: MigrateOptions,
  [name = '', node]: readonly (string | undefined)[],
) => {
  const { wait, pool, bandwidth, allowDowntime } = options;
  const bytesPerSecond = bandwidth === undefined ? undefined : parseSize('--bandwidth', bandwidth);
  const target = { name, node: resolveTargetNode(options, node), pool };
  const input = validateInput(MigrateVmInputSchema, { ...target, bytesPerSecond }, 'vm migrate');
  const plan = await (await session.connect()).request(PlannedMigrationSchema, (api, callOptions) =>
    api.vms.planMigration.query(target, callOptions),
  );
  const summary = `${sanitizeLine(`Plan: VM ${name} ${describePlannedMigration(plan)}.`)}\n`;
  if (options.dryRun) return printResult(session, plan, () => summary);
  const asks = isDowntime(plan.method) && !allowDowntime && !options.liveOnly && session.terminal.isInteractive;
  if (asks || (!session.isJson && (wait || isDowntime(plan.method)))) session.terminal.err(summary);
  if (asks)
    await confirm(session, {
      expected: name,
      operation: `migrating VM ${name}`,
      action: 'accept this downtime',
      pastParticiple: 'migrated',
    });
  // Only the downtime that was shown is accepted, so a VM that was planned as live is never restarted.
  const acceptedDowntime = asks || allowDowntime ? toDowntime(plan.method) : undefined;
  const request = { ...input, ...(asks && { node: plan.to ?? undefined }), acceptedDowntime };
  await runTask(session, {
    wait,
    request: (api, callOptions) => api.vms.migrate.mutate(request, callOptions),
    formatSuccess: async (task) => {
      const { lastMigration } = (await getResource(session, vmKind, name)).status;
      const report = lastMigration?.jobId === task.jobId ? lastMigration : undefined;
      if (report?.relayReason) session.terminal.err(`Warning: ${sanitizeLine(describeRelay(report.relayReason))}\n`);
      const pause = report?.pauseMs ? ` The guest was paused for ${formatElapsed(report.pauseMs)}.` : '';
      return `Migrated VM ${name} to host ${task.node}${pool ? `, storage pool ${pool}` : ''}.${pause}`;
    },
  });
};

/**
 * Returns the target node, which can be an argument (as in Proxmox's qm), `--target` (as in Incus), `--to` or `--node`.
 * @throws AppError `INVALID_INPUT` if these name different nodes.
 */
const resolveTargetNode = ({ node, target, to }: MigrateOptions, argument: string | undefined): string | undefined => {
  const names = [...new Set([argument, node, target, to])].filter((name) => name !== undefined);
  if (names.length <= 1) return names[0];
  throw new AppError('INVALID_INPUT', {
    message: `more than one target host was specified: ${names.join(', ')}`,
    hint: 'Specify only one target host.',
  });
};
