// Implements `quorate vm backup policy` and `quorate vm backup status`.

import { setTimeout as sleep } from 'node:timers/promises';
import {
  type BackupCoverageInput,
  BackupCoverageSchema,
  CreateVmBackupPolicyInputSchema,
  DEFAULT_POLICY_RETENTION,
  ListVmBackupPoliciesOutputSchema,
  NamedVmBackupPolicySchema,
  RunVmBackupPolicyOutputSchema,
  SavedVmBackupPolicySchema,
  UpdateVmBackupPolicyInputSchema,
  VmBackupPolicySchema,
  type VmBackupPolicySpec,
} from '@quorate/core/api/vm-backup-policies';
import { describePolicyRetention, describePolicyRun } from '@quorate/core/compute/describe-backup-policy';
import { AppError } from '@quorate/core/errors/app-error';
import { type Command, Option } from 'commander';
import type { Api, QuorateClient } from '../client';
import type { Session } from '../session';
import { createProgressDisplay } from '../view/progress';
import { formatCoverage, formatPolicies, formatPolicy } from '../view/vm-backup-policies';
import { type CommandFactory, confirm, defineCommand, defineCommandGroup, printResult, validateInput } from './command';
import { defineListCommand } from './declared-commands';
import { defineLabelCommand, SELECTOR_OPTION } from './labels';
import { type ListOptions, printPages, withPaging } from './paging';
import { followTask, NO_WAIT_OPTION, printWarnings, type TaskOptions, YES_OPTION } from './vm-task';

const POLL_INTERVAL_MS = 500;
const RETENTION_OPTIONS = {
  newest: 'keepLast',
  hourly: 'keepHourly',
  daily: 'keepDaily',
  weekly: 'keepWeekly',
  monthly: 'keepMonthly',
} as const;

type SpecOptions = VmBackupPolicySpec['destination'] &
  Partial<Record<(typeof RETENTION_OPTIONS)[keyof typeof RETENTION_OPTIONS] | 'selector' | 'cron' | 'zone', string>> & {
    readonly allVms?: boolean;
    readonly verify?: boolean;
    readonly paused?: boolean;
  };

const definePolicyCommand = (verb: string, description: string, examples = ['nightly']): Command =>
  defineCommand(
    verb,
    description,
    examples.map((args) => `quorate vm backup policy ${verb} ${args}`),
  ).argument('<policy>', 'name of the VM backup policy');

const withSpecOptions = (command: Command): Command =>
  command
    .option('-l, --selector <selector>', 'back up the VMs whose labels match, such as env=prod')
    .addOption(new Option('--all-vms', 'back up all VMs').conflicts('selector'))
    .option('--cron <expression>', 'when to run, such as "0 3 * * *"')
    .option('--zone <zone>', 'time zone for --cron, such as Europe/Berlin (default: UTC)')
    .addOption(
      new Option(
        '--to <destination>',
        'where to store the backups (default: the object store if one is configured, otherwise another node)',
      ).choices(['node', 'object-store']),
    )
    .option('--node <node>', 'node to store the backups on')
    .option('--pool <pool>', 'storage pool to store the backups in')
    .option('--keep-last <n>', 'keep the latest N backups of each VM')
    .option('--keep-hourly <n>', 'keep one backup for each of N hours')
    .option('--keep-daily <n>', 'keep one backup for each of N days')
    .option('--keep-weekly <n>', 'keep one backup for each of N weeks')
    .option('--keep-monthly <n>', 'keep one backup for each of N months')
    .option('--verify', 'verify each backup with a boot test (default)')
    .option('--no-verify', 'skip the boot test');

/** Builds the unvalidated spec of a request. The schedule and the retention are merged with the current values. */
const toSpec = (options: SpecOptions, current?: VmBackupPolicySpec) => {
  const { to, node, pool, cron = current?.schedule.cron ?? '', zone = current?.schedule.zone } = options;
  const counts = Object.entries(RETENTION_OPTIONS).flatMap(([tier, option]) => {
    const text = options[option];
    return text === undefined ? [] : [[tier, /^\d+$/.test(text) ? Number(text) : text]];
  });
  return {
    selector: options.allVms ? '' : (options.selector ?? current?.selector ?? ''),
    schedule: { cron, zone },
    destination: (to ?? node ?? pool) === undefined ? undefined : { to, node, pool },
    retention: counts.length === 0 ? undefined : { ...current?.retention, ...Object.fromEntries(counts) },
    verify: options.verify,
    isPaused: options.paused,
  };
};

const getPolicy = (client: QuorateClient, name: string) => {
  const input = validateInput(NamedVmBackupPolicySchema, { name }, 'vm backup policy');
  return client.request(VmBackupPolicySchema, (api, callOptions) => api.vmBackupPolicies.get.query(input, callOptions));
};

const savePolicy = async (
  session: Session,
  request: (api: Api, callOptions: { readonly signal: AbortSignal }) => Promise<unknown>,
): Promise<void> => {
  const policy = await (await session.connect()).request(SavedVmBackupPolicySchema, request);
  printWarnings(session, policy);
  printResult(session, policy, () => formatPolicy(policy, session.terminal));
};

const listCommand = defineListCommand({
  description: 'List the VM backup policies with their next run and last result.',
  examples: ['quorate vm backup policy list'],
  output: ListVmBackupPoliciesOutputSchema,
  call: (api, _input, callOptions) => api.vmBackupPolicies.list.query(undefined, callOptions),
  format: ({ policies }, { terminal }) => formatPolicies(policies, terminal),
});

const showCommand: CommandFactory = (run) =>
  definePolicyCommand('show', 'Show a VM backup policy, its VMs and the failures of its last run.').action(
    run(async (session, _options, [name = '']) => {
      const policy = await getPolicy(await session.connect(), name);
      printResult(session, policy, () => formatPolicy(policy, session.terminal));
    }),
  );

const createCommand: CommandFactory = (run) =>
  withSpecOptions(
    definePolicyCommand(
      'create',
      `Create a VM backup policy. Quorate checks the destination first. Without a --keep option, the retention is: ${describePolicyRetention(DEFAULT_POLICY_RETENTION)}.`,
      [
        "nightly --all-vms --cron '0 3 * * *'",
        "hourly --selector env=prod --cron '0 * * * *' --pool nas --keep-last 24",
      ],
    ),
  )
    .option('--paused', 'create the policy in the paused state')
    .action(
      run(async (session, options: SpecOptions, [name = '']) => {
        if (options.cron === undefined || !(options.selector || options.allVms))
          throw new AppError('INVALID_INPUT', {
            message: 'a VM backup policy requires a schedule and a selection of VMs',
            hint: 'Specify --cron, and either --selector or --all-vms.',
          });
        const input = validateInput(
          CreateVmBackupPolicyInputSchema,
          { name, spec: toSpec(options) },
          'vm backup policy create',
        );
        await savePolicy(session, (api, callOptions) => api.vmBackupPolicies.create.mutate(input, callOptions));
      }),
    );

const setCommand: CommandFactory = (run) =>
  withSpecOptions(
    definePolicyCommand(
      'set',
      'Change a VM backup policy. Omitted options keep their values, except that --to, --node and --pool replace the whole destination. The next scheduled run applies a changed retention.',
      ['nightly --keep-monthly 6'],
    ),
  ).action(
    run(async (session, options: SpecOptions, [name = '']) => {
      const { spec, metadata } = await getPolicy(await session.connect(), name);
      const request = { name, spec: toSpec(options, spec), resourceVersion: metadata.resourceVersion };
      const input = validateInput(UpdateVmBackupPolicyInputSchema, request, 'vm backup policy set');
      await savePolicy(session, (api, callOptions) => api.vmBackupPolicies.update.mutate(input, callOptions));
    }),
  );

const definePauseCommand =
  (verb: 'pause' | 'resume', description: string): CommandFactory =>
  (run) =>
    definePolicyCommand(verb, description).action(
      run(async (session, _options, [name = '']) => {
        const input = validateInput(
          UpdateVmBackupPolicyInputSchema,
          { name, spec: { isPaused: verb === 'pause' } },
          `vm backup policy ${verb}`,
        );
        await savePolicy(session, (api, callOptions) => api.vmBackupPolicies.update.mutate(input, callOptions));
      }),
    );

/** Prints the progress of a policy's latest run, and returns the policy when all of its backup jobs have finished. */
const waitForRun = async (session: Session, client: QuorateClient, name: string) => {
  const display = createProgressDisplay(session.terminal, '');
  try {
    for (;;) {
      const policy = await getPolicy(client, name);
      const { lastRun } = policy.status;
      if (lastRun === null || lastRun.pending === 0) return policy;
      if (!session.isJson) display.update({ message: describePolicyRun(lastRun), percent: null });
      await sleep(POLL_INTERVAL_MS);
    }
  } finally {
    display.end();
  }
};

const runCommand: CommandFactory = (run) =>
  definePolicyCommand(
    'run',
    "Back up the VMs of a policy now. These backups are manual backups, so they do not count toward the policy's retention.",
  )
    .option(...NO_WAIT_OPTION)
    .action(
      run(async (session, { wait }: TaskOptions, [name = '']) => {
        const input = validateInput(NamedVmBackupPolicySchema, { name }, 'vm backup policy run');
        const client = await session.connect();
        const task = await client.request(RunVmBackupPolicyOutputSchema, (api, callOptions) =>
          api.vmBackupPolicies.run.mutate(input, callOptions),
        );
        if (!wait) return printResult(session, task, () => `${task.jobId}\n`);
        await followTask(session, client, task.jobId);
        const policy = await waitForRun(session, client, name);
        const [failure] = policy.status.lastRun?.failures ?? [];
        if (failure !== undefined)
          throw new AppError('JOB_FAILED', {
            message: `the backup of VM ${failure.vm} failed: ${failure.message}`,
            hint: `Run "quorate vm backup policy show ${name}" to see the results for the other VMs.`,
          });
        printResult(session, policy, () => formatPolicy(policy, session.terminal));
      }),
    );

const deleteCommand: CommandFactory = (run) =>
  definePolicyCommand('delete', 'Delete a VM backup policy. Its backups are kept until you delete them.')
    .option(...YES_OPTION)
    .action(
      run(async (session, { yes }: { readonly yes?: boolean }, [name = '']) => {
        const input = validateInput(NamedVmBackupPolicySchema, { name }, 'vm backup policy delete');
        const subject = `VM backup policy ${name}`;
        if (!yes)
          await confirm(session, {
            expected: name,
            operation: `deleting ${subject}`,
            action: `delete ${subject}`,
            pastParticiple: 'deleted',
          });
        const result = await (await session.connect()).request(NamedVmBackupPolicySchema, (api, callOptions) =>
          api.vmBackupPolicies.delete.mutate(input, callOptions),
        );
        printResult(session, result, () => `Deleted ${subject}. Its backups were kept.\n`);
      }),
    );

/** The `quorate vm backup policy` command group. */
export const vmBackupPolicyCommand = defineCommandGroup(
  'policy',
  'Manage VM backup policies, which back up VMs on a schedule. For cluster backups, use "quorate backup policy".',
  [
    listCommand,
    showCommand,
    createCommand,
    setCommand,
    defineLabelCommand('vm-backup-policy', 'nightly'),
    definePauseCommand('pause', 'Pause a VM backup policy. Backups that are already queued still run.'),
    definePauseCommand('resume', 'Resume a paused VM backup policy at its next scheduled time.'),
    runCommand,
    deleteCommand,
  ],
);

/** The `quorate vm backup status` command. */
export const vmBackupStatusCommand: CommandFactory = (run) =>
  withPaging(
    defineCommand('status', 'Show the latest backup and the backup policies of each VM.', [
      'quorate vm backup status',
      'quorate vm backup status --without backup',
    ]),
  )
    .option(...SELECTOR_OPTION)
    .addOption(
      new Option('--without <what>', 'show only VMs that have no backup, or no active policy or schedule').choices([
        'backup',
        'policy',
      ]),
    )
    .action(
      run(
        async (
          session,
          { selector, without, ...options }: ListOptions & Pick<BackupCoverageInput, 'selector' | 'without'>,
        ) => {
          const client = await session.connect();
          await printPages(session, options, {
            read: (page) =>
              client.request(BackupCoverageSchema, (api, callOptions) =>
                api.vmBackupPolicies.coverage.query({ ...page, selector, without }, callOptions),
              ),
            merge: (previous, next) => ({ ...next, vms: [...previous.vms, ...next.vms] }),
            view: (page) => formatCoverage(page, session.terminal),
          });
        },
      ),
    );
