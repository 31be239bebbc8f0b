/** `quorated recover` restarts the cluster with this host as its only replica, after the quorum is permanently lost. */

import { join } from 'node:path';
import { describeDisarmedHostRisk, describeOldQuorumRisk } from '@quorate/core/cluster-restore/recovery/generation';
import type { RecoveryPlan } from '@quorate/core/cluster-restore/recovery/recovery-plan';
import type { SurvivorReport } from '@quorate/core/cluster-restore/recovery/survivor-report';
import { AppError } from '@quorate/core/errors/app-error';
import { listBlockingChecks } from '@quorate/core/plans/check';
import { formatTime } from '@quorate/core/text/format';
import { readEnvironment } from '@quorate/kit/environment';
import { createFailpoint } from '@quorate/kit/failpoint';
import { acquireLock } from '@quorate/kit/file-lock';
import { formatChecks } from '@quorate/kit/terminal/check-text';
import { RECOVERY_PHASE_TEXT } from '@quorate/kit/terminal/phase-text';
import { Command } from 'commander';
import { resolvePaths } from '../config/paths';
import {
  createHostReport,
  createRecoverDeps,
  type HostRecoveryPlan,
  planHostRecovery,
  type RecoverHost,
  recordCompletedRecovery,
} from '../main/recover-host';
import { dismissNewerGeneration } from '../modules/cluster-restore/recovery/generation-evidence';
import { recoverMember } from '../modules/cluster-restore/recovery/recover-member';
import { type RecoveryState, readRecoveryState } from '../modules/cluster-restore/recovery/recovery-state';
import { requireConfirmation } from './confirm';
import { type ConfigOptions, loadConfigForWriting, withConfigOptions } from './options';
import { runCommand } from './print-error';

type Options = ConfigOptions & {
  readonly json?: boolean;
  readonly report?: readonly string[];
  readonly confirm?: string;
  readonly acceptLoss?: boolean;
};

const LOST_REVOCATIONS_NOTE =
  'Lost writes can include revocations and network rules. After the recovery, repeat the latest of those changes, and then run "quorate cluster restore accept".';
const NEVER_ABORTED = new AbortController().signal;

export const recoverCommand = (): Command => {
  const command = new Command('recover')
    .description('Recover from permanent quorum loss by restarting the cluster with this host as its only replica.')
    .addHelpText(
      'after',
      `
Examples:
  quorated recover report --json > $(hostname).json     # run on every surviving host
  quorated recover plan --report n2.json                # find the latest Raft log and show possible data loss
  quorated recover apply --report n2.json --confirm n1-g2`,
    );
  const subcommand = (name: string, description: string): Command =>
    withConfigOptions(new Command(name).description(description)).option('--json', 'print the result as JSON');
  const withReports = (target: Command): Command =>
    target.option(
      '--report <file>',
      'file with the output of "quorated recover report --json" from another surviving host (repeatable)',
      (file: string, all: string[]) => [...all, file],
      [],
    );
  command.addCommand(
    subcommand(
      'report',
      "Show the latest Raft log position in this host's data. Read-only, and safe while quorated is running.",
    ).action((options: Options) => runCommand(() => report(options))),
  );
  command.addCommand(
    withReports(
      subcommand(
        'plan',
        'Check whether the cluster can be recovered from this host, and show possible data loss and blockers. Makes no changes.',
      ),
    ).action((options: Options) => runCommand(() => plan(options))),
  );
  command.addCommand(
    withReports(
      subcommand(
        'apply',
        'Recover the cluster with this host as its only replica. This cannot be undone. If the command is interrupted, run it again to resume.',
      ),
    )
      .option(
        '--confirm <text>',
        'confirmation text shown by "recover plan", for example n1-g2 (default: prompt for it)',
      )
      .option('--accept-loss', 'continue even if the plan shows a recovery option that loses less data')
      .action((options: Options) => runCommand(() => apply(options))),
  );
  command.addCommand(
    subcommand('status', 'Show the progress of a quorum recovery on this host.').action((options: Options) =>
      runCommand(() => status(options)),
    ),
  );
  command.addCommand(
    subcommand(
      'dismiss',
      'Declare that the reported newer generation is permanently gone. The cluster then accepts credentials again, including those that only the newer generation has revoked.',
    ).action((options: Options) => runCommand(() => dismiss(options))),
  );
  return command;
};

const loadHost = async (options: ConfigOptions): Promise<RecoverHost> => {
  const { config } = await loadConfigForWriting(options);
  return { config, paths: resolvePaths(config), searchPath: readEnvironment().PATH ?? '' };
};

const print = (options: Options, value: unknown, text: string): void =>
  void process.stdout.write(options.json ? `${JSON.stringify(value)}\n` : text);

const report = async (options: Options): Promise<void> => {
  const localReport = await createHostReport(await loadHost(options));
  print(options, localReport, describeReport(localReport));
};

const plan = async (options: Options): Promise<void> => {
  const recoveryPlan = await planHostRecovery(await loadHost(options), options.report ?? [], NEVER_ABORTED);
  print(options, recoveryPlan, describePlan(recoveryPlan));
  requireNoBlockers(recoveryPlan, options);
};

const status = async (options: Options): Promise<void> => {
  const state = await readRecoveryState((await loadHost(options)).paths.dataDir);
  print(options, { state }, state === null ? 'no recovery has been run on this host\n' : describeState(state));
};

const apply = async (options: Options): Promise<void> => {
  const host = await loadHost(options);
  await withDataDirLock(host, async () => {
    const interrupted = await readInterruptedRecovery(host);
    const recoveryPlan =
      interrupted === null ? await planHostRecovery(host, options.report ?? [], NEVER_ABORTED) : null;
    if (recoveryPlan !== null) {
      if (!options.json) process.stdout.write(describePlan(recoveryPlan));
      else if (recoveryPlan.pauseWarning !== null) process.stderr.write(`warning: ${recoveryPlan.pauseWarning}\n`);
      if (options.json && options.confirm === undefined)
        process.stderr.write(`warning: ${describeDisarmedHostRisk(recoveryPlan.memberName)}\n`);
      requireNoBlockers(recoveryPlan, options);
      await requireConfirmation(options.confirm, recoveryPlan.confirmation);
    } else printProgress(options, 'resuming an earlier recovery on this host');
    const deps = await createRecoveryDeps(host, options);
    const clusterToken = `${host.config.etcd.cluster_token}-recovered-${Date.now().toString(36)}`;
    const request = interrupted ?? {
      memberName: host.config.etcd.name,
      peerUrl: deps.peerUrl,
      ...pickPlan(recoveryPlan),
    };
    const state = await recoverMember(deps, { ...request, clusterToken });
    await recordCompletedRecovery(host, { ...request, clusterToken });
    print(options, { ok: true, state }, `\n${describeState(state)}${formatNextSteps(host, state)}`);
  });
};

const pickPlan = (
  recoveryPlan: RecoveryPlan | null,
): Pick<RecoveryPlan, 'fromGeneration' | 'toGeneration' | 'losses'> => {
  if (recoveryPlan === null)
    throw new AppError('INTERNAL', { message: 'no recovery plan exists and no recovery is in progress' });
  return recoveryPlan;
};

/** Returns the state of an interrupted recovery, or null. Such a recovery was already confirmed when it started. */
const readInterruptedRecovery = async ({ paths }: RecoverHost): Promise<RecoveryState | null> => {
  const state = await readRecoveryState(paths.dataDir);
  return state === null || state.phase === 'done' || state.phase === 'undone' ? null : state;
};

const dismiss = async (options: Options): Promise<void> => {
  const host = await loadHost(options);
  await withDataDirLock(host, async () => {
    const generation = await dismissNewerGeneration(host.paths.dataDir);
    const text = `dismissed generation ${generation}\nwarning: ${describeDisarmedHostRisk('this one')}\nStart quorated, and then repeat the revocations of that generation.\n`;
    print(options, { ok: true, generation }, text);
  });
};

const createRecoveryDeps = (host: RecoverHost, options: Options) =>
  createRecoverDeps(host, {
    failpoint: createFailpoint(readEnvironment().QUORATE_FAILPOINT ?? null),
    report: (line) => printProgress(options, line),
    signal: NEVER_ABORTED,
  });

const printProgress = (options: Options, line: string): void => {
  if (!options.json) process.stdout.write(`${line}\n`);
};

/**
 * Runs `action` while holding the data directory's lock, which excludes the daemon and other commands.
 * @throws AppError `DATA_DIR_LOCKED`.
 */
const withDataDirLock = async (host: RecoverHost, action: () => Promise<void>): Promise<void> => {
  const lock = await acquireLock(join(host.paths.dataDir, 'quorated.lock'));
  try {
    await action();
  } finally {
    await lock.release();
  }
};

/** Throws `RECOVERY_REFUSED` if the plan has blockers that `--accept-loss` does not override. */
const requireNoBlockers = (recoveryPlan: RecoveryPlan, options: Options): void => {
  const blockers = listBlockingChecks(recoveryPlan.blockers, options.acceptLoss === true);
  const [first] = blockers;
  if (first === undefined) return;
  throw new AppError('RECOVERY_REFUSED', {
    message: blockers.map(({ detail }) => detail).join('; '),
    hint: `${blockers.map(({ fix }) => fix).join(' ')}${blockers.every(({ verdict }) => verdict === 'warn') ? ' To accept the data loss instead, use --accept-loss.' : ''}`,
    data: { blockers },
  });
};

const formatNextSteps = ({ paths }: RecoverHost, state: RecoveryState): string => `
Next steps:
  1. Start this replica: systemctl start quorated
  2. Create a join token: quorate host add
  3. On each new or wiped host, run: quorated join --invite qri_… --name NAME

Replicas from before the recovery exit with an error when they start. Rejoin them with "quorated join … --force".
The previous data is stored in ${join(paths.dataDir, 'set-aside', state.folder ?? '')}
`;

/** Formats the output of `quorated recover report`. */
const describeReport = (report: SurvivorReport): string =>
  [
    `member      ${report.memberName} (${report.memberId}) of cluster ${report.clusterId}, generation ${report.generation}`,
    `log         term ${report.lastTerm}, index ${report.lastIndex}, commit index ${report.commitIndex}`,
    `last write  ${formatTime(report.lastWriteAtMs)}`,
    `CA key      ${report.hasCaKey ? 'present' : 'missing'}`,
    `members     ${report.members.map(({ name, id, role }) => `${name || id} (${role})`).join(', ') || 'unknown'}`,
    '',
  ].join('\n');

const describePlan = (plan: HostRecoveryPlan): string =>
  [
    `${plan.memberName} will become the only replica of cluster ${plan.clusterId} (generation ${plan.fromGeneration} → ${plan.toGeneration})`,
    '',
    'Surviving replicas, latest Raft log first:',
    ...plan.survivors.map(
      (survivor) =>
        `  ${survivor.memberName.padEnd(20)} term ${survivor.lastTerm}, index ${survivor.lastIndex}${survivor.entriesBehind === '0' ? '' : ` (${survivor.entriesBehind} behind)`}, last write ${formatTime(survivor.lastWriteAtMs)}`,
    ),
    ...(plan.missing.length === 0 ? [] : [`  no report from: ${plan.missing.join(', ')}`]),
    '',
    ...(plan.losses.length === 0
      ? ['No acknowledged writes will be lost.']
      : ['Possible data loss:', ...plan.losses.map((loss) => `  ${loss}`), LOST_REVOCATIONS_NOTE]),
    '',
    `warning: ${describeOldQuorumRisk(plan.memberName)}`,
    `warning: ${describeDisarmedHostRisk(plan.memberName)}`,
    '',
    ...(plan.pauseWarning === null ? [] : [`warning: ${plan.pauseWarning}`, '']),
    plan.blockers.length === 0
      ? `To apply this plan, run: quorated recover apply --confirm ${plan.confirmation}\n`
      : formatChecks(plan.blockers),
  ].join('\n');

const describeState = (state: RecoveryState): string => {
  const lines = [
    `recovery    ${state.memberName}, generation ${state.fromGeneration} to ${state.toGeneration}: ${RECOVERY_PHASE_TEXT[state.phase]}`,
  ];
  if (state.summary !== null)
    lines.push(`data        ${state.summary.keys} keys, replayed to revision ${state.summary.revision}`);
  if (state.folder !== null) lines.push(`old data    set-aside/${state.folder}`);
  for (const loss of state.losses) lines.push(`may be lost ${loss}`);
  return `${lines.join('\n')}\n`;
};
