import { setTimeout as sleep } from 'node:timers/promises';
import { KeyRotationOutputSchema } from '@quorate/core/api/key-rotation';
import { AppError, toAppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import { keyRotationView } from '../view/key-rotation';
import { type AddCommand, confirm, isRetryableQueryError, show, verb } from './command';

const LOOK_EVERY_MS = 500;

const clusterKeyRotateCommand: AddCommand = (run) =>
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
            word: 'rotate',
            doing: 'rotating the cluster key',
            act: 'rotate the cluster key',
            done: 'changed',
          });
        const begun = await client.ask(KeyRotationOutputSchema, (api, at) =>
          api.clusterKey.start.mutate(undefined, at),
        );
        let state = begun.rotation;
        if (state === null) throw new AppError('CONFLICT', { message: 'the key rotation did not start' });
        const { id } = state;
        while (options.wait !== false && state.phase !== 'done') {
          await sleep(LOOK_EVERY_MS, undefined, { signal: session.signal });
          const next = await client
            .ask(KeyRotationOutputSchema, (api, at) => api.clusterKey.rotation.query(undefined, at))
            .catch((thrown: unknown) => {
              if (!isRetryableQueryError(toAppError(thrown))) throw thrown;
              return null;
            });
          if (next?.rotation?.id === id) state = next.rotation;
        }
        show(session, { rotation: state }, () => keyRotationView(state));
      }),
    );

const clusterKeyStatusCommand: AddCommand = (run) =>
  verb('status', 'Show the progress of the latest cluster key rotation on each replica.', [
    'quorate cluster-key status',
    'quorate cluster-key status --json',
  ]).action(
    run(async (session) => {
      const client = await session.connect();
      const answer = await client.ask(KeyRotationOutputSchema, (api, at) =>
        api.clusterKey.rotation.query(undefined, at),
      );
      show(session, answer, () => keyRotationView(answer.rotation));
    }),
  );

/** `quorate cluster-key …`. */
export const clusterKeyCommand: AddCommand = (run) =>
  verb('cluster-key', 'Manage the cluster key, which encrypts stored secrets and backups.')
    .addCommand(clusterKeyRotateCommand(run))
    .addCommand(clusterKeyStatusCommand(run));
