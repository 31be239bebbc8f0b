/** Assembles the commander program from the commands in `commands/`. Commands have the form `quorate NOUN VERB`. */

import { QUORATE_VERSION } from '@quorate/core/version';
import { Command, InvalidArgumentError, Option } from 'commander';
import { accountCommand } from './commands/account';
import { alertCommand } from './commands/alert';
import { auditCommand } from './commands/audit';
import { backupCommand } from './commands/backup';
import { caCommand } from './commands/ca';
import { certificateCommand } from './commands/certificate';
import { clusterCommand } from './commands/cluster';
import { clusterKeyCommand } from './commands/cluster-key';
import type { ActionWrapper, CommandFactory } from './commands/command';
import { completionCommand } from './commands/completion';
import { configCommand } from './commands/config';
import { debugCommand } from './commands/debug';
import { fileCommand } from './commands/file';
import { imageCommand } from './commands/image';
import { inventoryCommand } from './commands/inventory';
import { jobCommand } from './commands/job';
import { kvCommand } from './commands/kv';
import { loadBalancerCommand } from './commands/load-balancer';
import { loginCommand } from './commands/login';
import { logoutCommand } from './commands/logout';
import { applyCommand, deleteCommand, diffCommand } from './commands/manifest';
import { exportCommand, schemaCommand } from './commands/manifest-export';
import { metricsCommand } from './commands/metrics';
import { networkCommand } from './commands/network';
import { nodeCommand } from './commands/node';
import { poolCommand } from './commands/pool';
import { portForwardCommand } from './commands/port-forward';
import { projectCommand } from './commands/project';
import { queueCommand } from './commands/queue';
import { recoverCommand } from './commands/recover';
import { recoveryKitCommand } from './commands/recovery-kit';
import { resourceCommand } from './commands/resource';
import { restoreCommand } from './commands/restore';
import { scheduleCommand } from './commands/schedule';
import { securityGroupCommand } from './commands/security-group';
import { sessionCommand } from './commands/session';
import { settingsCommand } from './commands/settings';
import { siteCommand } from './commands/site';
import { sshCommand, sshConfigCommand } from './commands/ssh';
import { sshKeyCommand } from './commands/ssh-key';
import { statusCommand } from './commands/status';
import { tokenCommand } from './commands/token';
import { upgradeCommand } from './commands/upgrade';
import { userCommand } from './commands/user';
import { versionCommand } from './commands/version';
import { vmCommand } from './commands/vm';
import { whoamiCommand } from './commands/whoami';
import { workerCommand } from './commands/worker';
import { OUTPUT_FORMATS } from './output';
import { applyConventions } from './usage/conventions';
import { HELP_LAYOUT, helpFooter } from './usage/help';
import { flattenCommands } from './usage/tree';

/** The top-level commands, grouped and ordered as in the help text. */
const GROUPS: Readonly<Record<string, readonly CommandFactory[]>> = {
  'Getting started:': [statusCommand, loginCommand, logoutCommand, whoamiCommand, configCommand],
  'Compute:': [
    vmCommand,
    nodeCommand,
    imageCommand,
    poolCommand,
    networkCommand,
    securityGroupCommand,
    projectCommand,
    loadBalancerCommand,
    sshKeyCommand,
    resourceCommand,
  ],
  'Manifests:': [applyCommand, diffCommand, deleteCommand, exportCommand, schemaCommand],
  'Access to VMs:': [sshCommand, sshConfigCommand, portForwardCommand, inventoryCommand],
  'Cluster:': [clusterCommand, upgradeCommand, settingsCommand, certificateCommand, caCommand, clusterKeyCommand],
  'Backup and recovery:': [backupCommand, restoreCommand, recoverCommand, recoveryKitCommand, siteCommand],
  'Jobs and data:': [jobCommand, queueCommand, scheduleCommand, workerCommand, kvCommand, fileCommand],
  'Monitoring:': [alertCommand, metricsCommand, auditCommand, debugCommand],
  'Access control:': [userCommand, sessionCommand, tokenCommand, accountCommand],
};

/**
 * Creates the program. `run` wraps the action of each command, and `write` receives the help text. The program throws
 * parse errors instead of exiting the process.
 */
export const createProgram = (run: ActionWrapper, write: { readonly out: (text: string) => void }): Command => {
  const program = withGlobalOptions(new Command('quorate'))
    .description('Manage a Quorate cluster, its VMs and its jobs.')
    .version(QUORATE_VERSION, '-V, --version', 'print the version')
    .addHelpText('after', EXAMPLES);
  for (const [heading, commands] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const add of commands) program.addCommand(add(run));
  }
  program.commandsGroup('Other commands:');
  program.addCommand(completionCommand(run, () => program)).addCommand(versionCommand(run));
  applyConventions(program);
  // A global option may be repeated, so that the command line can override a shell alias.
  const isGlobal = ({ long }: Option): boolean => program.options.some((option) => option.long === long);
  for (const command of flattenCommands(program)) {
    command
      .exitOverride()
      .configureOutput({ writeOut: write.out, writeErr: () => undefined })
      .configureHelp(HELP_LAYOUT)
      .helpOption('-h, --help', 'show this help')
      .addHelpText('after', command === program ? '' : helpFooter(command));
    if (command.commands.length > 0) command.helpCommand('help [command]', 'Show help for a command.');
    for (const option of command.options)
      if (takesSingleValue(option) && !isGlobal(option)) option.argParser(createSingleValueParser(option));
  }
  return program;
};

const takesSingleValue = ({ variadic, required, optional }: Option): boolean => !variadic && (required || optional);
/**
 * Returns a parser that rejects a repeated option instead of silently using the last value. Options that collect a list
 * may be repeated.
 */
const createSingleValueParser =
  ({ long, defaultValue, parseArg }: Option) =>
  (value: string, previous: unknown): unknown => {
    if (previous !== undefined && previous !== defaultValue && !Array.isArray(previous))
      throw new InvalidArgumentError(`${long} can be specified only once.`);
    return parseArg === undefined ? value : parseArg(value, previous);
  };

const EXAMPLES = `
Examples:
  quorate login --endpoint https://10.0.0.10:8080,https://10.0.0.11:8080 --ca-fingerprint sha256:…
  quorate status
  quorate vm create web --image tiny --cpus 2 --memory 1G
  quorate vm list -o wide

On a replica, root can run commands without signing in. These commands use the local admin socket.
Run "quorate COMMAND --help" for help with a command.

Environment variables:
  QUORATE_ENDPOINTS       default for --endpoint
  QUORATE_TOKEN           default for --token
  QUORATE_CA_FINGERPRINT  default for --ca-fingerprint
  QUORATE_CONTEXT         default for --context
  QUORATE_PROJECT         default for --project
  NO_COLOR                disables colored output
Options override environment variables, and environment variables override the context.

Exit status:
  0    success
  1    "quorate diff" found changes
  10   the job that the command waited for failed
  11   the job that the command waited for was canceled
  12   the job that the command waited for was quarantined
  13   the result of the change is unknown
  64   invalid command line
  65   the resource does not exist, or its state does not allow the operation
  69   the cluster or a node is unreachable
  70   internal error
  75   temporary failure (retry the command)
  77   not signed in, or permission denied
  130  interrupted`;

const withGlobalOptions = (command: Command): Command =>
  command
    .addOption(
      new Option('-o, --output <format>', 'output format; "wide" adds columns to tables').choices(OUTPUT_FORMATS),
    )
    .option('--json', 'print results and errors as JSON (same as --output json)')
    .option('--endpoint <urls>', 'comma-separated API URLs of replicas (https://HOST:8080), tried in order')
    .option('--token <token>', 'API token; prefer --token-file, because other local users can see command lines')
    .option('--token-file <file>', 'file that contains the API token')
    .option(
      '--socket <path>',
      'path of the admin socket of a local replica (default: the socket of the installed replica)',
    )
    .option('--ca-file <file>', 'PEM file with the CA certificate used to verify the endpoints')
    .option('--ca-fingerprint <sha256:…>', 'fingerprint of the cluster CA, used to verify the endpoints')
    .option(
      '--project <name>',
      'project in which names resolve and to which lists are limited (see "quorate project use")',
    )
    .option('--context <name>', 'context to use instead of the current context (see "quorate config list")');
