import { setTimeout as sleep } from 'node:timers/promises';
import { CaRotationOutputSchema, type CaRotationStatus, TrustedCasSchema } from '@quorate/core/api/ca-rotation';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { caPhaseText, caRotationView } from '../view/ca-rotation';
import { type AddCommand, confirm, isRetryableQueryError, show, verb } from './command';

const caBundleCommand: AddCommand = (run) =>
  new Command('bundle')
    .description(
      'Print the cluster CA certificate in PEM format. During a CA rotation, prints both the old and the new certificate.',
    )
    .addHelpText(
      'after',
      `
Use the output with --ca-file, in browsers or in Prometheus. If the current context pins a CA fingerprint,
the context is updated to trust all printed certificates.

Examples:
  quorate ca bundle > cluster-cas.crt
  quorate ca bundle --json | jq -r '.certificates[].fingerprint'`,
    )
    .action(
      run(async (session) => {
        const client = await session.connect();
        const cas = await client.ask(TrustedCasSchema, (api, at) => api.ca.trusted.query(undefined, at));
        await session.keepPins(cas.certificates.map(({ fingerprint }) => fingerprint));
        show(session, cas, () => cas.certificates.map(({ certPem }) => certPem).join(''));
      }),
    );

const caRotateAbortCommand: AddCommand = (run) =>
  verb(
    'abort',
    'Abort a CA rotation. Possible only before certificates from the new CA are in use. Replicas that already trust both CAs will restart again.',
    ['quorate ca rotate abort'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(CaRotationOutputSchema, (api, at) => api.ca.abort.mutate(undefined, at));
      show(session, answer, () => caRotationView(answer.rotation));
    }),
  );

const caRotateResumeCommand: AddCommand = (run) =>
  verb(
    'resume',
    'Resume a CA rotation that was paused by "start --pause". Replicas then switch to certificates from the new CA.',
    ['quorate ca rotate resume'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(CaRotationOutputSchema, (api, at) => api.ca.resume.mutate(undefined, at));
      show(session, answer, () => caRotationView(answer.rotation));
    }),
  );

const LOOK_EVERY_MS = 500;

const caRotateStartCommand: AddCommand = (run) =>
  new Command('start')
    .description(
      'Rotate the cluster CA. Creates a new CA, distributes it to all replicas, reissues all certificates, and removes the old CA.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .option(
      '--pause',
      'pause when all replicas trust both CAs, so that you can update clients before running "quorate ca rotate resume"',
    )
    .option('--no-wait', 'return immediately and let the rotation continue in the background')
    .addHelpText(
      'after',
      `
Examples:
  quorate ca rotate start
  quorate ca rotate start --pause        # then give clients "quorate ca bundle" and run "quorate ca rotate resume"
  quorate ca rotate start --yes --no-wait --json

Each replica restarts twice. Replicas restart one at a time, and only while all others are healthy, so a cluster of three
or more replicas stays available. Afterward, update clients that pin the old CA fingerprint, replace unused invitations,
and create a new recovery kit.`,
    )
    .action(run((session, options: StartOptions) => start(session, options)));

type StartOptions = { readonly yes?: boolean; readonly wait?: boolean; readonly pause?: boolean };

const start = async (session: Session, options: StartOptions): Promise<void> => {
  const client = await session.connect();
  const { caFingerprint, members } = await client.ask(ClusterStatusSchema, (api, at) =>
    api.cluster.status.query(undefined, at),
  );
  if (!session.isJson) session.terminal.out(`The CA ${caFingerprint} will be replaced. ${wordsFor(members.length)}\n`);
  if (options.yes !== true)
    await confirm(session, { word: 'rotate', doing: 'rotating the CA', act: 'rotate the cluster CA', done: 'changed' });
  const { rotation } = await client.ask(CaRotationOutputSchema, (api, at) =>
    api.ca.start.mutate({ confirm: caFingerprint, hold: options.pause === true }, at),
  );
  if (rotation === null) throw new AppError('CONFLICT', { message: 'the CA rotation did not start' });
  if (!session.isJson) session.terminal.out(`started CA rotation ${rotation.id}; the new CA is ${rotation.to}\n`);
  // The commands that follow meet certificates of either.
  await session.keepPins([rotation.from, rotation.to]);
  if (options.wait === false) return show(session, { rotation }, () => '');
  await follow(session, client, rotation);
};

const wordsFor = (members: number): string =>
  members >= 3
    ? 'Replicas restart one at a time, and the cluster stays available.'
    : 'With fewer than three replicas, each restart pauses writes for a few seconds.';

/** Tells what it does, until it is over. What a replica that restarts cannot answer is asked again. */
const follow = async (session: Session, client: QuorateClient, begun: CaRotationStatus): Promise<void> => {
  let told = '';
  for (let state = begun; ; ) {
    const line = `${caPhaseText(state.phase)}${state.now === null ? '' : ` (${state.now})`}`;
    if (!session.isJson && line !== told) session.terminal.out(`${line}\n`);
    told = line;
    if (state.isHeld && state.replicas.every(({ isStepComplete }) => isStepComplete))
      return show(
        session,
        { rotation: state },
        () =>
          '\nThe rotation is paused. Give clients both CA certificates ("quorate ca bundle"), then run: quorate ca rotate resume\n',
      );
    if (state.phase === 'done' || state.phase === 'aborted')
      return show(session, { rotation: state }, () => `\n${caRotationView(state)}`);
    await sleep(LOOK_EVERY_MS, undefined, { signal: session.signal });
    const next = await client
      .ask(CaRotationOutputSchema, (api, at) => api.ca.rotation.query(undefined, at))
      .catch((thrown: unknown) => passing(thrown, begun.to));
    if (next?.rotation?.id === begun.id) state = next.rotation;
  }
};

const passing = (thrown: unknown, fingerprint: string): null => {
  const error = toAppError(thrown);
  // Whoever pins the old CA does not know the certificates that are in use now.
  if (isAppError(error, 'JOIN_FINGERPRINT_MISMATCH'))
    throw new AppError('JOIN_FINGERPRINT_MISMATCH', {
      message:
        'the replicas now use certificates from the new CA, which this client does not trust; the rotation continues in the background',
      hint: `To trust the new CA, run "quorate login --ca-fingerprint ${fingerprint}".`,
      cause: error,
    });
  if (!isRetryableQueryError(error)) throw error;
  return null;
};

const caRotateStatusCommand: AddCommand = (run) =>
  verb('status', 'Show the progress of the latest CA rotation on each replica.', [
    'quorate ca rotate status',
    'quorate ca rotate status --json',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(CaRotationOutputSchema, (api, at) => api.ca.rotation.query(undefined, at));
      show(session, answer, () => caRotationView(answer.rotation));
    }),
  );

/** `quorate ca …`. */
export const caCommand: AddCommand = (run) =>
  verb('ca', 'Export or rotate the cluster certificate authority (CA).')
    .addCommand(caBundleCommand(run))
    .addCommand(
      verb('rotate', 'Rotate the cluster CA while the cluster is running.')
        .addCommand(caRotateStartCommand(run))
        .addCommand(caRotateStatusCommand(run))
        .addCommand(caRotateResumeCommand(run))
        .addCommand(caRotateAbortCommand(run)),
    );
