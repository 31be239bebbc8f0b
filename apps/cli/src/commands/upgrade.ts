// Implements `quorate upgrade`, which plans, starts and monitors a rolling upgrade of Quorate and etcd.

import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  UpgradeOutputSchema,
  UpgradePlanSchema,
  type UpgradeStatus,
  UploadPackageOutputSchema,
} from '@quorate/core/api/upgrade';
import { PACKAGE_MAX_BYTES } from '@quorate/core/cluster/programs';
import { describeRound, findGateFailure } from '@quorate/core/cluster/upgrade';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatUpgrade, formatUpgradePlan } from '../view/upgrade';
import { type CommandFactory, confirm, defineCommand, isRetryableQueryError, printResult } from './command';

type UpgradeOptions = { readonly etcd?: readonly string[]; readonly downgrade?: boolean; readonly snapshot?: boolean };

/** Adds the options that `upgrade plan` and `upgrade start` share. */
const withUpgradeOptions = (command: Command): Command =>
  command
    .option(
      '--etcd <file...>',
      'absolute paths of additional etcd binaries to use for the upgrade (must be the same on every host)',
    )
    .option('--downgrade', 'allow a downgrade to an older version')
    .option('--no-snapshot', 'skip the cluster backup before the first restart');

const toUpgradeInput = ({ etcd = [], downgrade = false, snapshot = true }: UpgradeOptions) => ({
  etcd: [...etcd],
  downgrade,
  snapshot,
});

const POLL_INTERVAL_MS = 500;

/**
 * Prints the progress of an upgrade until it finishes or pauses. Retryable errors are ignored, because the replicas
 * restart during the upgrade.
 * @throws AppError `CONFLICT` if the upgrade stops because of a failure.
 */
const followUpgrade = async (session: Session, client: QuorateClient, initial: UpgradeStatus): Promise<void> => {
  let lastLine = '';
  for (let state = initial; ; ) {
    const line = formatProgress(state);
    if (!session.isJson && line !== lastLine) session.terminal.out(`${line}\n`);
    lastLine = line;
    if (state.state === 'stopped')
      throw new AppError('CONFLICT', {
        message: `the upgrade stopped: ${state.now}`,
        hint: 'Run "quorate upgrade plan" to see which check fails. After you fix the cause, run "quorate upgrade resume".',
      });
    if (state.state !== 'running') return printResult(session, { upgrade: state }, () => `\n${formatUpgrade(state)}`);
    await sleep(POLL_INTERVAL_MS, undefined, { signal: session.signal });
    const next = await client
      .request(UpgradeOutputSchema, (api, callOptions) => api.upgrade.status.query(undefined, callOptions))
      .catch((thrown: unknown) => {
        if (!isRetryableQueryError(toAppError(thrown))) throw thrown;
        return null;
      });
    if (next?.upgrade?.id === initial.id) state = next.upgrade;
  }
};

const formatProgress = ({ rounds, now, state }: UpgradeStatus): string => {
  const index = rounds.findIndex((round) => round.state === 'now');
  const round = rounds[index];
  return round === undefined
    ? state
    : `round ${index + 1} of ${rounds.length}, ${describeRound(round)}: ${now ?? state}`;
};

const upgradePlanCommand: CommandFactory = (run) =>
  withUpgradeOptions(new Command('plan'))
    .description(
      'Show the running and installed versions on each replica, the planned upgrade steps and any failed checks. Makes no changes.',
    )
    .addHelpText(
      'after',
      `
Examples:
  quorate upgrade plan
  quorate upgrade plan --etcd /opt/etcd-3.6/etcd /opt/etcd-3.7/etcd
  quorate upgrade plan --json`,
    )
    .action(
      run(async (session, options: UpgradeOptions) => {
        const client = await session.connect();
        const plan = await client.request(UpgradePlanSchema, (api, callOptions) =>
          api.upgrade.plan.query(toUpgradeInput(options), callOptions),
        );
        printResult(session, plan, () => formatUpgradePlan(plan));
      }),
    );

const uploadCommand: CommandFactory = (run) =>
  defineCommand(
    'upload',
    'Upload a Quorate release to the cluster. The package is verified and stored on every replica until you run "quorate upgrade start".',
    ['quorate upgrade upload quorate_0.5.0_linux_amd64.tar.gz', 'quorate upgrade upload quorate_0.5.0_all.deb --json'],
  )
    .argument('<file>', 'release archive (.tar.gz) or Debian package (.deb)')
    .action(
      run(async (session, _options: object, [file = '']) => {
        const content = await readFile(file).catch((cause: unknown) => {
          throw new AppError('INVALID_INPUT', { message: `cannot read ${file}`, cause });
        });
        if (content.length > PACKAGE_MAX_BYTES)
          throw new AppError('PAYLOAD_TOO_LARGE', {
            message: `${file} is too large to be a Quorate release`,
            hint: 'Upload a release archive or the quorate package, as built by "npm run package".',
          });
        const input = {
          archive: content.toString('base64'),
          sha256: createHash('sha256').update(content).digest('hex'),
        };
        const response = await (await session.connect()).request(UploadPackageOutputSchema, (api, callOptions) =>
          api.upgrade.uploadPackage.mutate(input, callOptions),
        );
        printResult(
          session,
          response,
          () => `uploaded Quorate ${response.package.version}; run "quorate upgrade start" to install it\n`,
        );
      }),
    );

type StartOptions = UpgradeOptions & { readonly yes?: boolean; readonly wait?: boolean };

const upgradeStartCommand: CommandFactory = (run) =>
  withUpgradeOptions(new Command('start'))
    .description('Start a rolling upgrade to the Quorate and etcd versions available on the hosts.')
    .option('--yes', 'skip the confirmation prompt')
    .option('--no-wait', 'return immediately and let the upgrade continue in the background')
    .addHelpText(
      'after',
      `
Examples:
  quorate upgrade start
  quorate upgrade start --etcd /opt/etcd-3.6/etcd --yes --no-wait --json
  quorate upgrade start --etcd /opt/etcd-3.5/etcd --downgrade

The upgrade first creates and verifies a cluster backup. Replicas then restart one at a time, the leader last, and only while
all others are healthy. If a new etcd version fails to start, the replica reverts to the previous version and the upgrade stops.`,
    )
    .action(run((session, options: StartOptions) => startUpgrade(session, options)));

const startUpgrade = async (session: Session, options: StartOptions): Promise<void> => {
  const client = await session.connect();
  const input = toUpgradeInput(options);
  const plan = await client.request(UpgradePlanSchema, (api, callOptions) =>
    api.upgrade.plan.query(input, callOptions),
  );
  if (!session.isJson) session.terminal.out(formatUpgradePlan(plan));
  if (options.yes !== true && plan.confirm !== null)
    await confirm(session, {
      expected: 'upgrade',
      operation: 'starting the upgrade',
      action: `switch all replicas to ${plan.confirm}`,
      pastParticiple: 'changed',
    });
  const { upgrade } = await client
    .request(UpgradeOutputSchema, (api, callOptions) =>
      api.upgrade.start.mutate({ ...input, confirm: plan.confirm ?? '' }, callOptions),
    )
    .catch((error: unknown) => {
      if (!isAppError(error, 'CONFIRMATION_REQUIRED')) throw error;
      // The replica plans again, and a check that failed in the first plan can pass in the second.
      throw new AppError('CONFLICT', {
        message: `the upgrade was not started: ${findGateFailure(plan.gates) ?? 'the plan is outdated'}`,
        hint: 'The state of the cluster has changed since the plan was created. Run the command again.',
      });
    });
  if (upgrade === null) throw new AppError('CONFLICT', { message: 'the upgrade did not start' });
  if (options.wait === false)
    return printResult(
      session,
      { upgrade },
      () => `started upgrade ${upgrade.id}; check its progress with "quorate upgrade status"\n`,
    );
  await followUpgrade(session, client, upgrade);
};

const statusCommand: CommandFactory = (run) =>
  defineCommand('status', 'Show the progress of the latest upgrade on each replica.', [
    'quorate upgrade status',
    'quorate upgrade status --json',
  ]).action(
    run(async (session) => {
      const response = await (await session.connect()).request(UpgradeOutputSchema, (api, callOptions) =>
        api.upgrade.status.query(undefined, callOptions),
      );
      printResult(session, response, () => formatUpgrade(response.upgrade));
    }),
  );

const pauseCommand: CommandFactory = (run) =>
  defineCommand(
    'pause',
    'Pause an upgrade after the current replica has restarted. The cluster keeps running with mixed versions.',
    ['quorate upgrade pause'],
  ).action(
    run(async (session) => {
      const response = await (await session.connect()).request(UpgradeOutputSchema, (api, callOptions) =>
        api.upgrade.pause.mutate(undefined, callOptions),
      );
      printResult(session, response, () => formatUpgrade(response.upgrade));
    }),
  );

const resumeCommand: CommandFactory = (run) =>
  defineCommand('resume', 'Resume a paused or stopped upgrade. Failed steps are retried.', [
    'quorate upgrade resume',
  ]).action(
    run(async (session) => {
      const response = await (await session.connect()).request(UpgradeOutputSchema, (api, callOptions) =>
        api.upgrade.resume.mutate(undefined, callOptions),
      );
      printResult(session, response, () => formatUpgrade(response.upgrade));
    }),
  );

export const upgradeCommand: CommandFactory = (run) =>
  defineCommand(
    'upgrade',
    'Perform a rolling upgrade of Quorate and etcd. To install a release with apt, use "quorate host upgrade".',
  )
    .addCommand(uploadCommand(run))
    .addCommand(upgradePlanCommand(run))
    .addCommand(upgradeStartCommand(run))
    .addCommand(pauseCommand(run))
    .addCommand(resumeCommand(run))
    .addCommand(statusCommand(run));
