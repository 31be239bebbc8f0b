import { QUORATE_VERSION } from '@quorate/core/version';
import { type CommandFactory, defineCommand, printResult } from './command';
/** `quorate version`: prints the version of the CLI without contacting a cluster. */
export const versionCommand: CommandFactory = (run) =>
  defineCommand(
    'version',
    'Print the version of the CLI. To see the versions of the replicas, run "quorate cluster member list".',
    ['quorate version', 'quorate version --json'],
  ).action(
    run(async (session) => {
      printResult(session, { version: QUORATE_VERSION }, () => `quorate ${QUORATE_VERSION}\n`);
    }),
  );
