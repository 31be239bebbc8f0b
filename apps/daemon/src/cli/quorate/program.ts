/** The tree of commands: nouns, then verbs. Each command is one file in `commands/`. */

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
import type { AddCommand, Run } from './commands/command';
import { completionCommand } from './commands/completion';
import { configCommand } from './commands/config';
import { debugCommand } from './commands/debug';
import { fileCommand } from './commands/file';
import { imageCommand } from './commands/image';
import { jobCommand } from './commands/job';
import { kvCommand } from './commands/kv';
import { loginCommand } from './commands/login';
import { logoutCommand } from './commands/logout';
import { metricsCommand } from './commands/metrics';
import { networkCommand } from './commands/network';
import { nodeCommand } from './commands/node';
import { poolCommand } from './commands/pool';
import { queueCommand } from './commands/queue';
import { recoverCommand } from './commands/recover';
import { recoveryKitCommand } from './commands/recovery-kit';
import { restoreCommand } from './commands/restore';
import { scheduleCommand } from './commands/schedule';
import { sessionCommand } from './commands/session';
import { settingsCommand } from './commands/settings';
import { tokenCommand } from './commands/token';
import { upgradeCommand } from './commands/upgrade';
import { userCommand } from './commands/user';
import { versionCommand } from './commands/version';
import { vmCommand } from './commands/vm';
import { whoamiCommand } from './commands/whoami';
import { workerCommand } from './commands/worker';

/** What brings a cluster back. */
const RESCUE_COMMANDS: readonly AddCommand[] = [restoreCommand, recoverCommand, recoveryKitCommand];
/** What it proves itself with, and seals with. */
const KEY_COMMANDS: readonly AddCommand[] = [certificateCommand, caCommand, clusterKeyCommand];

/** The nouns about who may come in. */
const ACCESS_COMMANDS: readonly AddCommand[] = [userCommand, sessionCommand, tokenCommand, accountCommand];

/** The nouns about work, and about what is kept of it. */
const JOB_COMMANDS: readonly AddCommand[] = [jobCommand, queueCommand, scheduleCommand, workerCommand, kvCommand, fileCommand, nodeCommand, backupCommand];

/** The nouns about machines, and what they run on. */
const MACHINE_COMMANDS: readonly AddCommand[] = [vmCommand, networkCommand, poolCommand, imageCommand];

/** In the order of the help: coming in, the cluster, its work, who may come in, what was done, what it runs with. */
const COMMANDS = [
  loginCommand,
  logoutCommand,
  whoamiCommand,
  configCommand,
  clusterCommand,
  alertCommand,
  ...MACHINE_COMMANDS,
  ...JOB_COMMANDS,
  ...ACCESS_COMMANDS,
  ...RESCUE_COMMANDS,
  auditCommand,
  ...KEY_COMMANDS,
  upgradeCommand,
  settingsCommand,
  metricsCommand,
  debugCommand,
];

/** The program, its actions run by `run`. It prints help and errors through `write` and never ends the process. */
export const createProgram = (run: Run, write: { readonly out: (text: string) => void }): Command => {
  const program = withGlobalOptions(new Command('quorate'))
    .description('Client of a Quorate cluster. Asks the replicas of the current context, the admin socket of this host, or any replica that is named.')
    .version(QUORATE_VERSION, '-V, --version')
    .addHelpText('after', EXAMPLES);
  for (const add of COMMANDS) program.addCommand(add(run));
  program.addCommand(completionCommand(run, () => program)).addCommand(versionCommand(run));
  // Those may stand in an alias, which what is typed behind it goes before.
  const isOfAll = ({ long }: Option): boolean => program.options.some((option) => option.long === long);
  for (const one of allOf(program)) {
    one
      .exitOverride()
      .configureOutput({ writeOut: write.out, writeErr: () => undefined })
      .addHelpText('after', one === program ? '' : OF_ALL);
    for (const option of one.options) if (takesOne(option) && !isOfAll(option)) option.argParser(oneOf(option));
  }
  return program;
};

const takesOne = ({ variadic, required, optional }: Option): boolean => !variadic && (required || optional);
/** Whoever gives an option twice means both: the last one alone must not count in silence. One that collects a list may be repeated. */
const oneOf =
  ({ long, defaultValue, parseArg }: Option) =>
  (value: string, before: unknown): unknown => {
    if (before !== undefined && before !== defaultValue && !Array.isArray(before)) throw new InvalidArgumentError(`${long} is given twice`);
    return parseArg === undefined ? value : parseArg(value, before);
  };

const OF_ALL = `
Options of all commands, as --endpoint, --context, --token-file and --json: "quorate --help".`;

/** A command and all below it. */
export const allOf = (command: Command): readonly Command[] => [command, ...command.commands.flatMap(allOf)];

const EXAMPLES = `
Examples:
  quorate cluster status                         as root on a replica: through its admin socket
  quorate login --endpoint https://10.0.0.10:8080,https://10.0.0.11:8080 --ca-fingerprint sha256:…
  quorate cluster status --watch                 from then on, wherever you are
  quorate cluster join-token create              let another host join

Environment:
  QUORATE_ENDPOINTS       like --endpoint
  QUORATE_TOKEN           like --token
  QUORATE_CA_FINGERPRINT  like --ca-fingerprint
  QUORATE_CONTEXT         like --context
  NO_COLOR                no colours
Flags go before the environment, the environment before the context.

Exit status: 0 done, 64 wrong usage, 65 no such record, 69 unreachable, 70 a defect, 75 try again, 77 not allowed, 130 interrupted;
10, 11, 12 a job that was waited for failed, was cancelled, was set aside.`;

const withGlobalOptions = (command: Command): Command =>
  command
    .option('--endpoint <urls>', 'public listeners of replicas, https://HOST:8080; several separated by commas, asked in this order')
    .option('--token <token>', 'API token; other users of this host can see it, prefer --token-file')
    .option('--token-file <file>', 'file that holds the API token')
    .option('--socket <path>', 'admin socket of the replica on this host (default: that of an installed replica)')
    .option('--ca-file <file>', 'CA certificate that endpoints must show, in PEM')
    .option('--ca-fingerprint <sha256:…>', 'fingerprint of the cluster CA that endpoints must show')
    .option('--context <name>', 'context to use instead of the current one, as "quorate config list" shows them')
    .option('--json', 'print JSON, errors too')
    .addOption(new Option('--output <form>', 'form of the answer').choices(['text', 'json']));
