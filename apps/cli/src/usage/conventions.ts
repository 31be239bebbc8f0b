/** Aliases and short options that every command gets, so that all nouns behave alike. */

import { type Command, Option } from 'commander';
import { flattenWithForms } from './forms';
import { commandPath, findSubcommand } from './tree';
import { getImpact } from './verbs';

/** In order of precedence. An alias is skipped if a sibling already uses the word, as `kv get` does. */
const ALIASES: readonly (readonly [verb: string, alias: string])[] = [
  ['list', 'ls'],
  ['show', 'get'],
  ['list', 'get'],
  ['delete', 'rm'],
  ['remove', 'rm'],
  ['remove', 'delete'],
  ['revoke', 'rm'],
  ['revoke', 'delete'],
];

/** In order of precedence, for commands that have both `--follow` and `--force`. */
const SHORT_FLAGS: readonly (readonly [long: string, short: string])[] = [
  ['--yes', '-y'],
  ['--watch', '-w'],
  ['--follow', '-f'],
  ['--force', '-f'],
];

/** The name of the hidden command that completion scripts run. */
export const COMPLETE_COMMAND = '__complete';

/** The option of a command that would otherwise show only the selected project. */
export const ALL_PROJECTS_OPTION = [
  '-A, --all-projects',
  'ignore the selected project, and include all projects that you can see',
] as const;

/** The commands that get `--all-projects`, other than the `list` commands that are derived from a kind. */
const PROJECT_LISTS = ['export', 'status', 'vm list', 'backup list', 'job list', 'cluster events', 'vm protect'];

const CONSENT_HELP = 'accept consequences, such as the end of the backups of a VM, without a prompt';
/** The commands without a prompt of their own whose change can have consequences. Their help lists `--yes`. */
const CONSENT_COMMANDS = [
  ...['vm label', 'vm set', 'vm nic add', 'vm nic set', 'vm nic delete', 'network security-group set'],
  ...['backup policy set', 'backup policy set --pause', 'job schedule set', 'job schedule set --pause', 'project set'],
  ...['storage set', 'host set', 'cluster backup policy set', 'vm resize', 'vm disk create'],
  ...['vm start', 'vm stop', 'host device create', 'host device set'],
];

/** Adds the standard aliases and short options to a complete command tree. */
export const applyConventions = (program: Command): void => {
  for (const command of flattenWithForms(program)) {
    for (const [verb, alias] of ALIASES) {
      const child = command.commands.find((candidate) => candidate.name() === verb);
      if (child !== undefined && findSubcommand(command, alias) === undefined) child.alias(alias);
    }
    const path = commandPath(command).slice(1).join(' ');
    if (PROJECT_LISTS.includes(path)) command.option(...ALL_PROJECTS_OPTION);
    // A replica can ask for consent to any change, so every command that changes something accepts `--yes`.
    const isChange = command !== program && getImpact(command) !== 'read-only';
    if (isChange && !command.options.some(({ long }) => long === '--yes'))
      command.addOption(new Option('--yes', CONSENT_HELP).hideHelp(!CONSENT_COMMANDS.includes(path)));
    addShortFlags(command);
  }
};

const addShortFlags = ({ options }: Command): void => {
  for (const [long, short] of SHORT_FLAGS) {
    const option = options.find((candidate) => candidate.long === long);
    if (option === undefined || options.some((other) => other.short === short)) continue;
    option.short = short;
    option.flags = `${short}, ${option.flags}`;
  }
};
