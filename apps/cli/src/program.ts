/** Assembles the commander program from the commands in `commands/`. Commands have the form `quorate NOUN VERB`. */

import { QUORATE_VERSION } from '@quorate/core/version';
import { Command, InvalidArgumentError, Option } from 'commander';
import type { ActionWrapper, CommandFactory } from './commands/command';
import { OUTPUT_FORMATS } from './output';
import { applyConventions } from './usage/conventions';
import { HELP_LAYOUT, helpFooter } from './usage/help';
import { flattenCommands } from './usage/tree';

type CommandLoader = () => Promise<CommandFactory>;

/**
 * The top-level commands by name, grouped and ordered as in the help text. They are imported on demand, because
 * creating the schemas of all commands takes most of the time of a short command.
 */
const GROUPS: Readonly<Record<string, Readonly<Record<string, CommandLoader>>>> = {
  'Getting started:': {
    status: async () => (await import('./commands/status')).statusCommand,
    login: async () => (await import('./commands/login')).loginCommand,
    logout: async () => (await import('./commands/logout')).logoutCommand,
    whoami: async () => (await import('./commands/whoami')).whoamiCommand,
    config: async () => (await import('./commands/config')).configCommand,
  },
  'Compute:': {
    vm: async () => (await import('./commands/vm')).vmCommand,
    node: async () => (await import('./commands/node')).nodeCommand,
    ha: async () => (await import('./commands/ha')).haCommand,
    image: async () => (await import('./commands/image')).imageCommand,
    pool: async () => (await import('./commands/pool')).poolCommand,
    storage: async () => (await import('./commands/storage')).storageCommand,
    device: async () => (await import('./commands/device')).deviceCommand,
    network: async () => (await import('./commands/network')).networkCommand,
    'security-group': async () => (await import('./commands/security-group')).securityGroupCommand,
    project: async () => (await import('./commands/project')).projectCommand,
    'load-balancer': async () => (await import('./commands/load-balancer')).loadBalancerCommand,
    'ssh-key': async () => (await import('./commands/ssh-key')).sshKeyCommand,
  },
  'Manifests:': {
    apply: async () => (await import('./commands/manifest')).applyCommand,
    diff: async () => (await import('./commands/manifest')).diffCommand,
    delete: async () => (await import('./commands/manifest')).deleteCommand,
    export: async () => (await import('./commands/manifest-export')).exportCommand,
    schema: async () => (await import('./commands/manifest-export')).schemaCommand,
  },
  'Access to VMs:': {
    ssh: async () => (await import('./commands/ssh')).sshCommand,
    'ssh-config': async () => (await import('./commands/ssh')).sshConfigCommand,
    'port-forward': async () => (await import('./commands/port-forward')).portForwardCommand,
    inventory: async () => (await import('./commands/inventory')).inventoryCommand,
  },
  'Cluster:': {
    cluster: async () => (await import('./commands/cluster')).clusterCommand,
    task: async () => (await import('./commands/task')).taskCommand,
    host: async () => (await import('./commands/host')).hostCommand,
    settings: async () => (await import('./commands/settings')).settingsCommand,
    certificate: async () => (await import('./commands/certificate')).certificateCommand,
    ca: async () => (await import('./commands/ca')).caCommand,
    'cluster-key': async () => (await import('./commands/cluster-key')).clusterKeyCommand,
  },
  'Backup and recovery:': {
    backup: async () => (await import('./commands/backup')).backupCommand,
    restore: async () => (await import('./commands/restore')).restoreCommand,
    recover: async () => (await import('./commands/recover')).recoverCommand,
    'recovery-kit': async () => (await import('./commands/recovery-kit')).recoveryKitCommand,
    site: async () => (await import('./commands/site')).siteCommand,
  },
  'Jobs and data:': {
    job: async () => (await import('./commands/job')).jobCommand,
    queue: async () => (await import('./commands/queue')).queueCommand,
    schedule: async () => (await import('./commands/schedule')).scheduleCommand,
    worker: async () => (await import('./commands/worker')).workerCommand,
    kv: async () => (await import('./commands/kv')).kvCommand,
    file: async () => (await import('./commands/file')).fileCommand,
  },
  'Monitoring:': {
    incident: async () => (await import('./commands/incident')).incidentCommand,
    alert: async () => (await import('./commands/alert')).alertCommand,
    metrics: async () => (await import('./commands/metrics')).metricsCommand,
    audit: async () => (await import('./commands/audit')).auditCommand,
    debug: async () => (await import('./commands/debug')).debugCommand,
  },
  'Access control:': {
    user: async () => (await import('./commands/user')).userCommand,
    session: async () => (await import('./commands/session')).sessionCommand,
    token: async () => (await import('./commands/token')).tokenCommand,
    account: async () => (await import('./commands/account')).accountCommand,
  },
  'Other commands:': {
    completion: async () => (await import('./commands/completion')).completionCommand,
    version: async () => (await import('./commands/version')).versionCommand,
  },
};
const COMMAND_NAMES = Object.values(GROUPS).flatMap((group) => Object.keys(group));

/**
 * Returns the names of the top-level commands that a command line needs. That is one command, none for `--version`, or
 * all of them for the main help, for shell completion and for anything that is not recognized.
 */
export const findNeededCommands = (args: readonly string[]): readonly string[] => {
  const [word = '', ...rest] = args;
  if (word === '--version' || word === '-V') return [];
  if (word !== 'completion' && COMMAND_NAMES.includes(word)) return [word];
  const [flag, inlineValue] = word.split('=');
  const option = withGlobalOptions(new Command()).options.find(({ long, short }) => flag === long || flag === short);
  if (option === undefined) return COMMAND_NAMES;
  return findNeededCommands(option.required && inlineValue === undefined ? rest.slice(1) : rest);
};

/**
 * Creates the program. `run` wraps the action of each command, and `write` receives the help text. The program throws
 * parse errors instead of exiting the process.
 *
 * @param names - The top-level commands to load.
 */
export const createProgram = async (
  run: ActionWrapper,
  write: { readonly out: (text: string) => void },
  names: readonly string[] = COMMAND_NAMES,
): Promise<Command> => {
  const program = withGlobalOptions(new Command('quorate'))
    .description('Manage a Quorate cluster, its VMs and its jobs.')
    .version(QUORATE_VERSION, '-V, --version', 'print the version')
    .addHelpText('after', EXAMPLES);
  for (const [heading, loaders] of Object.entries(GROUPS)) {
    program.commandsGroup(heading);
    for (const [name, load] of Object.entries(loaders))
      if (names.includes(name)) program.addCommand((await load())(run));
  }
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
