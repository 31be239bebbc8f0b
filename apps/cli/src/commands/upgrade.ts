import { createHash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  GiveProgramOutputSchema,
  UpgradeOutputSchema,
  UpgradePlanSchema,
  type UpgradeStatus,
} from '@quorate/core/api/upgrade';
import { PROGRAM_MAX_BYTES } from '@quorate/core/cluster/programs';
import { wordsOf } from '@quorate/core/cluster/upgrade';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { upgradePlanView, upgradeView } from '../view/upgrade';
import { type AddCommand, confirm, isRetryableQueryError, show, verb } from './command';

type WishOptions = { readonly etcd?: readonly string[]; readonly downgrade?: boolean; readonly snapshot?: boolean };

/** The same for the plan and for what follows from it. */
const withWish = (command: Command): Command =>
  command
    .option(
      '--etcd <file...>',
      'absolute paths of additional etcd binaries to use for the upgrade (must be the same on every host)',
    )
    .option('--downgrade', 'allow a downgrade to an older version')
    .option('--no-snapshot', 'skip the cluster backup before the first restart');

const toWish = ({ etcd = [], downgrade = false, snapshot = true }: WishOptions) => ({
  etcd: [...etcd],
  downgrade,
  snapshot,
});

const LOOK_EVERY_MS = 500;

/** Tells what it does, until it is over or waits for somebody. What a replica that restarts cannot answer is asked again. Throws CONFLICT when it stopped. */
const followUpgrade = async (session: Session, client: QuorateClient, begun: UpgradeStatus): Promise<void> => {
  let told = '';
  for (let state = begun; ; ) {
    const line = lineOf(state);
    if (!session.isJson && line !== told) session.terminal.out(`${line}\n`);
    told = line;
    if (state.state === 'stopped')
      throw new AppError('CONFLICT', {
        message: `the upgrade stopped: ${state.now}`,
        hint: 'Run "quorate upgrade plan" to see which check fails. After you fix the cause, run "quorate upgrade resume".',
      });
    if (state.state !== 'running') return show(session, { upgrade: state }, () => `\n${upgradeView(state)}`);
    await sleep(LOOK_EVERY_MS, undefined, { signal: session.signal });
    const next = await client
      .ask(UpgradeOutputSchema, (api, at) => api.upgrade.status.query(undefined, at))
      .catch((thrown: unknown) => {
        if (!isRetryableQueryError(toAppError(thrown))) throw thrown;
        return null;
      });
    if (next?.upgrade?.id === begun.id) state = next.upgrade;
  }
};

const lineOf = ({ rounds, now, state }: UpgradeStatus): string => {
  const at = rounds.findIndex((round) => round.state === 'now');
  const round = rounds[at];
  return round === undefined ? state : `round ${at + 1} of ${rounds.length}, ${wordsOf(round)}: ${now ?? state}`;
};

const upgradePlanCommand: AddCommand = (run) =>
  withWish(new Command('plan'))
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
      run(async (session, options: WishOptions) => {
        const client = await session.connect();
        const plan = await client.ask(UpgradePlanSchema, (api, at) => api.upgrade.plan.query(toWish(options), at));
        show(session, plan, () => upgradePlanView(plan));
      }),
    );

const giveCommand: AddCommand = (run) =>
  verb(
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
        if (content.length > PROGRAM_MAX_BYTES)
          throw new AppError('PAYLOAD_TOO_LARGE', {
            message: `${file} is too large to be a Quorate release`,
            hint: 'Upload a release archive or the quorate package, as built by "npm run package".',
          });
        const input = {
          archive: content.toString('base64'),
          sha256: createHash('sha256').update(content).digest('hex'),
        };
        const answer = await (await session.connect()).ask(GiveProgramOutputSchema, (api, at) =>
          api.upgrade.uploadPackage.mutate(input, at),
        );
        show(
          session,
          answer,
          () => `uploaded Quorate ${answer.program.version}; run "quorate upgrade start" to install it\n`,
        );
      }),
    );

type StartOptions = WishOptions & { readonly yes?: boolean; readonly wait?: boolean };

const upgradeStartCommand: AddCommand = (run) =>
  withWish(new Command('start'))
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
    .action(run((session, options: StartOptions) => start(session, options)));

const start = async (session: Session, options: StartOptions): Promise<void> => {
  const client = await session.connect();
  const wish = toWish(options);
  const plan = await client.ask(UpgradePlanSchema, (api, at) => api.upgrade.plan.query(wish, at));
  if (!session.isJson) session.terminal.out(upgradePlanView(plan));
  if (options.yes !== true && plan.confirm !== null)
    await confirm(session, {
      word: 'upgrade',
      doing: 'starting the upgrade',
      act: `switch all replicas to ${plan.confirm}`,
      done: 'changed',
    });
  const { upgrade } = await client.ask(UpgradeOutputSchema, (api, at) =>
    api.upgrade.start.mutate({ ...wish, confirm: plan.confirm ?? '' }, at),
  );
  if (upgrade === null) throw new AppError('CONFLICT', { message: 'the upgrade did not start' });
  if (options.wait === false)
    return show(
      session,
      { upgrade },
      () => `started upgrade ${upgrade.id}; check its progress with "quorate upgrade status"\n`,
    );
  await followUpgrade(session, client, upgrade);
};

const statusCommand: AddCommand = (run) =>
  verb('status', 'Show the progress of the latest upgrade on each replica.', [
    'quorate upgrade status',
    'quorate upgrade status --json',
  ]).action(
    run(async (session) => {
      const answer = await (await session.connect()).ask(UpgradeOutputSchema, (api, at) =>
        api.upgrade.status.query(undefined, at),
      );
      show(session, answer, () => upgradeView(answer.upgrade));
    }),
  );

const pauseCommand: AddCommand = (run) =>
  verb(
    'pause',
    'Pause an upgrade after the current replica has restarted. The cluster keeps running with mixed versions.',
    ['quorate upgrade pause'],
  ).action(
    run(async (session) => {
      const answer = await (await session.connect()).ask(UpgradeOutputSchema, (api, at) =>
        api.upgrade.pause.mutate(undefined, at),
      );
      show(session, answer, () => upgradeView(answer.upgrade));
    }),
  );

const resumeCommand: AddCommand = (run) =>
  verb('resume', 'Resume a paused or stopped upgrade. Failed steps are retried.', ['quorate upgrade resume']).action(
    run(async (session) => {
      const answer = await (await session.connect()).ask(UpgradeOutputSchema, (api, at) =>
        api.upgrade.resume.mutate(undefined, at),
      );
      show(session, answer, () => upgradeView(answer.upgrade));
    }),
  );

/** `quorate upgrade …`. */
export const upgradeCommand: AddCommand = (run) =>
  verb('upgrade', 'Perform a rolling upgrade of Quorate and etcd.')
    .addCommand(giveCommand(run))
    .addCommand(upgradePlanCommand(run))
    .addCommand(upgradeStartCommand(run))
    .addCommand(pauseCommand(run))
    .addCommand(resumeCommand(run))
    .addCommand(statusCommand(run));
