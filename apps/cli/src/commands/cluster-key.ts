// Implements `quorate cluster rotate --key`, which rotates the key that encrypts stored secrets and backups. The rotation runs
// in the cluster, and the CLI only starts it.

import { Command } from 'commander';
import type { CommandFactory } from '../usage/command-factory';
import { confirm } from './command';
import { followOperation, requestTask } from './follow-operation';

export const clusterKeyRotateCommand: CommandFactory = (run) =>
  new Command('--key')
    .description(
      'Rotate the cluster encryption key. Distributes a new key to all voters, then re-encrypts the stored secrets.',
    )
    .option('--yes', 'skip the confirmation prompt')
    .option('--no-wait', 'return immediately and let the rotation continue in the background')
    .addHelpText(
      'after',
      `
Examples:
  quorate cluster rotate --key
  quorate cluster rotate --key --yes --no-wait --json

No replica restarts. Dashboard users are signed out at the end, and API tokens stay valid.
Voters keep the old key to decrypt older backups.
Create a new recovery kit after the rotation.`,
    )
    .action(
      run(async (session, options: { yes?: boolean; wait?: boolean }) => {
        if (options.yes !== true)
          await confirm(session, {
            expected: 'rotate',
            operation: 'rotating the cluster key',
            action: 'rotate the cluster key',
            pastParticiple: 'changed',
          });
        const input = { kind: 'cluster-key.rotate' };
        await followOperation(
          session,
          await requestTask(session, (api, call) => api.tasks.start.mutate(input, call)),
          options,
        );
      }),
    );
