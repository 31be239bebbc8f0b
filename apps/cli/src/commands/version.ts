import { QUORATE_VERSION } from '@quorate/core/version';
import { type AddCommand, show, verb } from './command';
export const versionCommand: AddCommand = (run) =>
  verb(
    'version',
    'Print the version of the CLI. To see the versions of the replicas, run "quorate cluster member list".',
    ['quorate version', 'quorate version --json'],
  ).action(
    run(async (session) => {
      show(session, { version: QUORATE_VERSION }, () => `quorate ${QUORATE_VERSION}\n`);
    }),
  );
