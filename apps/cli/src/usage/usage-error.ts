/** Turns commander's parse errors into errors that show the correct command. */

import { AppError } from '@quorate/core/errors/app-error';
import { findClosestMatch } from '@quorate/kit/closest-match';
import type { Command, CommanderError } from 'commander';
import { findForm, listForms } from './forms';
import { type Suggestion, suggest } from './suggest';
import { commandPath, descend, takesManifests } from './tree';

/** Options of qm, virt-install, incus and Otherix, and the options that they correspond to. */
const OPTION_SYNONYMS: Readonly<Record<string, readonly string[]>> = {
  '--cpus': ['--cpu', '--cores', '--vcpus', '--sockets', '-c'],
  '--memory': ['--ram', '--mem', '-m'],
  '--disk': ['--size', '--disk-size'],
  '--network': ['--net', '--net0', '--nic'],
  '--node': ['--target', '--host'],
  '--pool': ['--storage'],
  '--iso': ['--cdrom'],
  '--count': ['--max-uses'],
  '--yes': ['--force', '-f'],
};

/** Advice for options that belong to a different command, by command and option. */
const OPTION_ADVICE: readonly (readonly [command: string, options: readonly string[], advice: string])[] = [
  ['apply', ['--dry-run'], 'To preview the changes, run "quorate apply --diff -f FILE".'],
  ['backup create', ['--replica'], 'To back up the cluster instead of a VM, run "quorate cluster backup create".'],
  [
    'backup policy set',
    ['--enabled', '--interval', '--retention', '--dir', '--s3-endpoint'],
    'To change the backups of the cluster instead of VMs, run "quorate cluster backup policy set".',
  ],
  ['cluster shutdown', ['--show'], 'To follow a shutdown, run "quorate task list".'],
  ['cluster shutdown', ['--cancel'], 'To cancel a shutdown, run "quorate task cancel TASK".'],
  ['host add', ['--voter'], 'A new host votes, unless you pass --standby or --vms-only.'],
  ['vm create', ['--name'], 'Pass the name as the first argument: "quorate vm create NAME".'],
  ['vm create', ['--start'], 'A new VM starts automatically, unless you pass --no-start.'],
  ['vm migrate', ['--live', '--online'], 'Omit this option. A running VM is live-migrated whenever possible.'],
  [
    'vm resize',
    ['--cpus', '--memory'],
    'To change the vCPUs or the memory, run "quorate vm set NAME --cpus N --memory SIZE".',
  ],
  ['vm resize', ['--size'], 'Pass the size as an argument: "quorate vm resize NAME +10G".'],
  ['vm set', ['--disk'], 'To enlarge a disk, run "quorate vm resize NAME SIZE".'],
  ['vm console', ['--log', '--show-log'], 'To print the console log, run "quorate vm logs NAME".'],
  ['vm snapshot create', ['--name'], 'Pass the name as an argument: "quorate vm snapshot create VM SNAPSHOT".'],
  [
    'vm list',
    ['--all-namespaces', '-A', '-a'],
    'Omit this option. The list includes running and stopped VMs on all nodes.',
  ],
];

/** Returns an `INVALID_INPUT` error for a command line that failed to parse. `parser` is what has parsed it. */
export const usageError = (error: CommanderError, program: Command, parser: Command): AppError => {
  const words = parser.args;
  const { command, rest } = descend(parser.parent === null ? program : parser, words);
  const path = commandPath(command).join(' ');
  const seeHelp = `Run "${path} --help" for details.`;
  const invalid = (message: string, hint: string): AppError => new AppError('INVALID_INPUT', { message, hint });
  // Commander puts its own suggestion on a second line.
  const [message = '', similar = ''] = error.message.replace(/^error: /, '').split('\n');
  if (error.code === 'commander.missingMandatoryOptionValue' && takesManifests(command)) {
    const hasNames = command.name() === 'delete' && /^[^-/][^/]*(?<!\.ya?ml)$/.test(rest[0] ?? '');
    return invalid(`"${path}" requires -f`, hasNames ? commandHint(program, words) : `Run "${path} -f FILE".`);
  }
  switch (error.code) {
    case 'commander.help':
      return invalid(`"${path}" requires a subcommand`, seeHelp);
    case 'commander.unknownCommand':
      return invalid(`unknown command "${rest[0]}" for "${path}"`, commandHint(command, rest));
    case 'commander.unknownOption': {
      const flag = /'([^'=]*)/.exec(message)?.[1] ?? '';
      return invalid(
        `unknown option "${flag}" for "${path}"`,
        optionHint(command, flag) ?? `${similar.slice(1, -1)} ${seeHelp}`.trim(),
      );
    }
    case 'commander.excessArguments':
      return invalid(`too many arguments for "${path}"`, `Usage: ${path} ${command.usage()}. ${seeHelp}`);
    default:
      return invalid(message, `Usage: ${path} ${command.usage()}. ${seeHelp}`);
  }
};

const commandHint = (parent: Command, words: readonly string[]): string => {
  // Options are left out, because their values can be secrets and the suggested command may not have them.
  const firstOption = words.findIndex((word) => word.startsWith('-'));
  const suggestions = suggest(parent, firstOption < 0 ? words : words.slice(0, firstOption));
  if (suggestions.length > 0) return `Did you mean ${suggestions.map(quote).join(' or ')}?`;
  return `Run "${commandPath(parent).join(' ')} --help" to list the available commands.`;
};

const quote = ({ command, args }: Suggestion): string => `"${[...commandPath(command), ...args].join(' ')}"`;

const optionHint = (command: Command, flag: string): string | undefined => {
  const path = commandPath(command).slice(1).join(' ');
  const advice = OPTION_ADVICE.find(([name, flags]) => name === path && flags.includes(flag));
  if (advice !== undefined) return advice[2];
  if (command.parent !== null && findForm(command.parent, flag) !== undefined)
    return `${flag} cannot be combined with ${command.name()}.`;
  const owners = listForms(command).filter(({ options }) => options.some(({ long }) => long === flag));
  if (owners.length > 0) return `${flag} requires ${owners.map((form) => form.name()).join(' or ')}.`;
  if (flag === '--namespace') return 'Did you mean --project?';
  const synonym = command.options.find(({ long = '', hidden }) => !hidden && OPTION_SYNONYMS[long]?.includes(flag));
  const formFlags = listForms(command).map((form) => form.name());
  const meant = synonym?.long ?? findClosestMatch(flag, formFlags);
  return meant ? `Did you mean ${meant}?` : undefined;
};
