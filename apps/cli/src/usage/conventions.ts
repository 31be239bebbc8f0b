/** Aliases and short options that every command gets, so that all nouns behave alike. */
import { type Command, Option } from 'commander';
import { commandPath, findSubcommand, flattenCommands, isLeaf } from './tree';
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

/** Commands of these nouns accept `--yes` even if they never prompt, so scripts can pass it to all of them. */
const NOUNS_THAT_ACCEPT_YES = ['vm', 'node', 'pool', 'image', 'network', 'security-group'];

/** The commands that show only the selected project, unless `--all-projects` is set. */
const PROJECT_LISTS = [
  'export',
  'status',
  'vm list',
  'vm backup list',
  'vm backup policy list',
  'image list',
  'network list',
  'security-group list',
  'load-balancer list',
  'resource list',
  'job list',
  'cluster events',
];

/** Adds the standard aliases and short options to a complete command tree. */
export const applyConventions = (program: Command): void => {
  for (const command of flattenCommands(program)) {
    for (const [verb, alias] of ALIASES) {
      const child = command.commands.find((candidate) => candidate.name() === verb);
      if (child !== undefined && findSubcommand(command, alias) === undefined) child.alias(alias);
    }
    if (needsIgnoredYes(command)) command.addOption(new Option('--yes').hideHelp());
    if (PROJECT_LISTS.includes(commandPath(command).slice(1).join(' ')))
      command.option('-A, --all-projects', 'ignore the selected project, and include all projects that you can see');
    addShortFlags(command);
  }
};

const needsIgnoredYes = (command: Command): boolean =>
  isLeaf(command) &&
  getImpact(command) !== 'read-only' &&
  NOUNS_THAT_ACCEPT_YES.includes(commandPath(command)[1] ?? '') &&
  !command.options.some(({ long }) => long === '--yes');

const addShortFlags = ({ options }: Command): void => {
  for (const [long, short] of SHORT_FLAGS) {
    const option = options.find((candidate) => candidate.long === long);
    if (option === undefined || options.some((other) => other.short === short)) continue;
    option.short = short;
    option.flags = `${short}, ${option.flags}`;
  }
};
