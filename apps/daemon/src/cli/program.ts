/** Defines the command line of `quorated`. A process loads only the command that it runs. */

import { QUORATE_VERSION } from '@quorate/core/version';
import { Command } from 'commander';
import { parseAndRun } from './print-error';

const COMMANDS: Readonly<Record<string, () => Promise<Command>>> = {
  serve: async () => (await import('./host-commands')).serveCommand(),
  join: async () => (await import('./join')).joinCommand(),
  agent: async () => (await import('./host-commands')).agentCommand(),
  node: async () => (await import('./host-commands')).nodeCommand(),
  'network-service': async () => (await import('./network-service')).networkServiceCommand(),
  'host-service': async () => (await import('./host-service')).hostServiceCommand(),
  init: async () => (await import('./init')).initCommand(),
  user: async () => (await import('./user')).userCommand(),
  ca: async () => (await import('./ca')).caCommand(),
  config: async () => (await import('./config')).configCommand(),
  address: async () => (await import('./address')).addressCommand(),
  backup: async () => (await import('./backup')).backupCommand(),
  restore: async () =>
    (await import('./restore-undo')).withRestoreSubcommands((await import('./restore')).restoreCommand()),
  recover: async () => (await import('./recover')).recoverCommand(),
  'recovery-kit': async () => (await import('./recovery-kit')).recoveryKitCommand(),
  'install-recommended': async () => (await import('./host-commands')).installRecommendedCommand(),
  installer: async () => (await import('./host-commands')).installerCommand(),
  uninstall: async () => (await import('./uninstall')).uninstallCommand(),
};

const VERSION_ARGUMENTS = ['version', '--version', '-V'];

/** Creates the program with the commands that a command line needs, given its first argument. */
export const createProgram = async (first = ''): Promise<Command> => {
  const program = new Command('quorated')
    .description(
      'Run and administer a Quorate replica or node on this host. Quorate is a self-hosted, highly available control plane for VMs and background jobs.',
    )
    .version(QUORATE_VERSION, '-V, --version')
    // `restore` and its subcommands have options with the same names, so options must be positional.
    .enablePositionalOptions()
    .addHelpText(
      'after',
      `
Examples:
  quorated serve                 # start this replica with /etc/quorate/quorate.yaml
  quorated config check          # validate the configuration
  quorated init --user ada       # set up the first host of a new cluster
  quorated join --invite qri_…   # join an existing cluster`,
    );
  // The help and the suggestions for a mistyped name need all commands.
  const needsAll = !Object.hasOwn(COMMANDS, first) && !VERSION_ARGUMENTS.includes(first);
  for (const [name, loadCommand] of Object.entries(COMMANDS))
    if (needsAll || name === first) program.addCommand(await loadCommand());
  program
    .command('version')
    .description('Print the version.')
    .action(() => {
      process.stdout.write(`quorated ${QUORATE_VERSION}\n`);
    });
  return program;
};

/** Runs the command in `args`, and prints its error if it fails. */
export const runProgram = async (args: readonly string[]): Promise<void> =>
  parseAndRun(await createProgram(args[0]), args);
