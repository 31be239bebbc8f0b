// Implements `quorate cluster-key`, which rotates the key that encrypts stored secrets and backups. The rotation runs
// in the cluster, and the CLI only starts it and polls its status.

import { setTimeout as sleep } from 'node:timers/promises';
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import { formatKeyRotation } from '../view/key-rotation';
import { type CommandFactory, confirm, defineCommand, isRetryableQueryError, printResult } from './command';

const POLL_INTERVAL_MS = 500;

const clusterKeyRotateCommand: CommandFactory = (run) =>
  new Command('rotate')
    .description(
      'Rotate the cluster encryption key. Distributes a new key to all voters, then re-encrypts the stored secrets.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .option('--no-wait', 'return immediately and let the rotation continue in the background')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster-key rotate
  quorate cluster-key rotate --yes --no-wait --json

No replica restarts, and users stay signed in. Voters keep the old key to decrypt older backups.
Create a new recovery kit after the rotation.`,
    )
    .action(
      run(async (session, options: { yes?: boolean; wait?: boolean }) => {
        const client = await session.connect();
        if (options.yes !== true)
          await confirm(session, {
            expected: 'rotate',
            operation: 'rotating the cluster key',
            action: 'rotate the cluster key',
            pastParticiple: 'changed',
          });
        const started = await client.request(KeyRotationOutputSchema, (api, callOptions) =>
          api.clusterKey.start.mutate(undefined, callOptions),
        );
        let state = started.rotation;
        if (state === null) throw new AppError('CONFLICT', { message: 'the key rotation did not start' });
        const { id } = state;
        while (options.wait !== false && state.phase !== 'done') {
          await sleep(POLL_INTERVAL_MS, undefined, { signal: session.signal });
          const next = await client
            .request(KeyRotationOutputSchema, (api, callOptions) =>
              api.clusterKey.rotation.query(undefined, callOptions),
            )
            .catch((thrown: unknown) => {
              if (!isRetryableQueryError(toAppError(thrown))) throw thrown;
              return null;
            });
          if (next?.rotation?.id === id) state = next.rotation;
        }
        printResult(session, { rotation: state }, () => formatKeyRotation(state));
      }),
    );

const clusterKeyStatusCommand: CommandFactory = (run) =>
  defineCommand('status', 'Show the progress of the latest cluster key rotation on each replica.', [
    'quorate cluster-key status',
    'quorate cluster-key status --json',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const response = await client.request(KeyRotationOutputSchema, (api, callOptions) =>
        api.clusterKey.rotation.query(undefined, callOptions),
      );
      printResult(session, response, () => formatKeyRotation(response.rotation));
    }),
  );

export const clusterKeyCommand: CommandFactory = (run) =>
  defineCommand('cluster-key', 'Manage the cluster key, which encrypts stored secrets and backups.')
    .addCommand(clusterKeyRotateCommand(run))
    .addCommand(clusterKeyStatusCommand(run));
