// Implements `quorate ca`, which prints the cluster CA certificates and controls a CA rotation.

import { setTimeout as sleep } from 'node:timers/promises';
import { CaRotationOutputSchema, type CaRotationStatus, TrustedCasSchema } from '@quorate/core/api/ca-rotation';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { AppError, isAppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { QuorateClient } from '../client';
import type { Session } from '../session';
import { formatCaPhase, formatCaRotation } from '../view/ca-rotation';
import { type CommandFactory, confirm, defineCommand, isRetryableQueryError, printResult } from './command';

const caBundleCommand: CommandFactory = (run) =>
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
        const cas = await client.request(TrustedCasSchema, (api, callOptions) =>
          api.ca.trusted.query(undefined, callOptions),
        );
        await session.saveCaPins(cas.certificates.map(({ fingerprint }) => fingerprint));
        printResult(session, cas, () => cas.certificates.map(({ certPem }) => certPem).join(''));
      }),
    );

const caRotateAbortCommand: CommandFactory = (run) =>
  defineCommand(
    'abort',
    'Abort a CA rotation. Possible only before certificates from the new CA are in use. Replicas that already trust both CAs will restart again.',
    ['quorate ca rotate abort'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const response = await client.request(CaRotationOutputSchema, (api, callOptions) =>
        api.ca.abort.mutate(undefined, callOptions),
      );
      printResult(session, response, () => formatCaRotation(response.rotation));
    }),
  );

const caRotateResumeCommand: CommandFactory = (run) =>
  defineCommand(
    'resume',
    'Resume a CA rotation that was paused by "start --pause". Replicas then switch to certificates from the new CA.',
    ['quorate ca rotate resume'],
  ).action(
    run(async (session) => {
      const client = await session.connect();
      const response = await client.request(CaRotationOutputSchema, (api, callOptions) =>
        api.ca.resume.mutate(undefined, callOptions),
      );
      printResult(session, response, () => formatCaRotation(response.rotation));
    }),
  );

const POLL_INTERVAL_MS = 500;

const caRotateStartCommand: CommandFactory = (run) =>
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
    .action(run((session, options: StartOptions) => startRotation(session, options)));

type StartOptions = { readonly yes?: boolean; readonly wait?: boolean; readonly pause?: boolean };

const startRotation = async (session: Session, options: StartOptions): Promise<void> => {
  const client = await session.connect();
  const { caFingerprint, members } = await client.request(ClusterStatusSchema, (api, callOptions) =>
    api.cluster.status.query(undefined, callOptions),
  );
  if (!session.isJson)
    session.terminal.out(`The CA ${caFingerprint} will be replaced. ${describeAvailability(members.length)}\n`);
  if (options.yes !== true)
    await confirm(session, {
      expected: 'rotate',
      operation: 'rotating the CA',
      action: 'rotate the cluster CA',
      pastParticiple: 'changed',
    });
  const { rotation } = await client.request(CaRotationOutputSchema, (api, callOptions) =>
    api.ca.start.mutate({ confirm: caFingerprint, hold: options.pause === true }, callOptions),
  );
  if (rotation === null) throw new AppError('CONFLICT', { message: 'the CA rotation did not start' });
  if (!session.isJson) session.terminal.out(`started CA rotation ${rotation.id}; the new CA is ${rotation.to}\n`);
  // Pin both CAs, because later commands may be presented with a certificate from either CA.
  await session.saveCaPins([rotation.from, rotation.to]);
  if (options.wait === false) return printResult(session, { rotation }, () => '');
  await followRotation(session, client, rotation);
};

const describeAvailability = (memberCount: number): string =>
  memberCount >= 3
    ? 'Replicas restart one at a time, and the cluster stays available.'
    : 'With fewer than three replicas, each restart pauses writes for a few seconds.';

/**
 * Prints the progress of a rotation until it finishes, is aborted or pauses. Retryable errors are ignored, because the
 * replicas restart during the rotation.
 */
const followRotation = async (session: Session, client: QuorateClient, initial: CaRotationStatus): Promise<void> => {
  let lastLine = '';
  for (let state = initial; ; ) {
    const line = `${formatCaPhase(state.phase)}${state.now === null ? '' : ` (${state.now})`}`;
    if (!session.isJson && line !== lastLine) session.terminal.out(`${line}\n`);
    lastLine = line;
    if (state.isHeld && state.replicas.every(({ isStepComplete }) => isStepComplete))
      return printResult(
        session,
        { rotation: state },
        () =>
          '\nThe rotation is paused. Give clients both CA certificates ("quorate ca bundle"), then run: quorate ca rotate resume\n',
      );
    if (state.phase === 'done' || state.phase === 'aborted')
      return printResult(session, { rotation: state }, () => `\n${formatCaRotation(state)}`);
    await sleep(POLL_INTERVAL_MS, undefined, { signal: session.signal });
    const next = await client
      .request(CaRotationOutputSchema, (api, callOptions) => api.ca.rotation.query(undefined, callOptions))
      .catch((thrown: unknown) => ignoreRetryableError(thrown, initial.to));
    if (next?.rotation?.id === initial.id) state = next.rotation;
  }
};

/** Returns null for a retryable error, so that polling continues. Throws any other error. */
const ignoreRetryableError = (thrown: unknown, fingerprint: string): null => {
  const error = toAppError(thrown);
  // A client that pins only the old CA rejects the certificates that the replicas use now.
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

const caRotateStatusCommand: CommandFactory = (run) =>
  defineCommand('status', 'Show the progress of the latest CA rotation on each replica.', [
    'quorate ca rotate status',
    'quorate ca rotate status --json',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const response = await client.request(CaRotationOutputSchema, (api, callOptions) =>
        api.ca.rotation.query(undefined, callOptions),
      );
      printResult(session, response, () => formatCaRotation(response.rotation));
    }),
  );

export const caCommand: CommandFactory = (run) =>
  defineCommand('ca', 'Export or rotate the cluster certificate authority (CA).')
    .addCommand(caBundleCommand(run))
    .addCommand(
      defineCommand('rotate', 'Rotate the cluster CA while the cluster is running.')
        .addCommand(caRotateStartCommand(run))
        .addCommand(caRotateStatusCommand(run))
        .addCommand(caRotateResumeCommand(run))
        .addCommand(caRotateAbortCommand(run)),
    );
