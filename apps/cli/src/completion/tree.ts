/**
 * Converts the commander program into a flat, shell-independent description of its commands, options and values. The
 * bash, zsh and fish scripts are generated from this description.
 */

import { type KnownKind, RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { Argument, Command, Option } from 'commander';
import { listForms } from '../usage/forms';
import { getKindWord } from '../usage/tree';

/** What `quorate __complete` can list besides resources, which it lists by their plural. See `candidates.ts`. */
export const OTHER_CANDIDATE_KINDS = [
  'members',
  'users',
  'sessions',
  'tokens',
  'join-tokens',
  'contexts',
  'jobs',
  'queues',
  'schedules',
  'snapshots',
] as const;
export type OtherCandidateKind = (typeof OTHER_CANDIDATE_KINDS)[number];
type CandidateKind = OtherCandidateKind | KnownKind['plural'];

/**
 * How to complete an option value or an argument. `listed` values come from `quorate __complete`, and `free` values are
 * not completed.
 */
export type ValueCompletion =
  | { readonly kind: 'choices'; readonly choices: readonly string[] }
  | { readonly kind: 'files' }
  | { readonly kind: 'listed'; readonly list: CandidateKind }
  | { readonly kind: 'free' };
/** An option of a command. `values` is null if the option takes no value. */
export type TreeOption = {
  readonly flag: string;
  readonly short?: string | undefined;
  readonly description: string;
  readonly values: ValueCompletion | null;
};
/** One command, as the completion scripts need it. */
export type TreeCommand = {
  /** The words after `quorate`, such as "cluster member list". The path of the root command is empty. */
  readonly path: string;
  readonly description: string;
  /** The names of the direct subcommands. */
  readonly subcommands: readonly string[];
  /** Maps the aliases of those subcommands to their names. Aliases are understood, but not offered. */
  readonly aliases: Readonly<Record<string, string>>;
  /** The command's own options. The options of the root command apply to all commands. */
  readonly options: readonly TreeOption[];
  /** How to complete the first argument, or null if the command has no arguments. */
  readonly argument: ValueCompletion | null;
};

/** Describes every command of the program, starting with the root command. */
export const describeTree = (program: Command): readonly TreeCommand[] => describeCommand(program, '');

const describeCommand = (command: Command, path: string): readonly TreeCommand[] => {
  const [argument] = [command, ...listForms(command)].flatMap(({ registeredArguments }) => registeredArguments);
  return [
    {
      path,
      description: command.description(),
      subcommands: command.commands.map((child) => child.name()),
      aliases: Object.fromEntries(
        command.commands.flatMap((child) => child.aliases().map((alias) => [alias, child.name()])),
      ),
      options: [...describeOptions(command), { flag: '--help', description: 'show help', values: null }],
      argument: argument === undefined ? null : argumentValues(argument, command),
    },
    ...command.commands.flatMap((child) =>
      describeCommand(child, path === '' ? child.name() : `${path} ${child.name()}`),
    ),
  ];
};

/** Includes the flags and the options of the command's forms. */
const describeOptions = (command: Command): TreeOption[] => {
  const forms = listForms(command);
  const all = [
    ...[command, ...forms].flatMap(({ options }) => options.filter(({ hidden }) => !hidden).map(describeOption)),
    ...forms.map((form) => ({ flag: form.name(), description: form.description(), values: null })),
  ];
  return all.filter(({ flag }, index) => all.findIndex((other) => other.flag === flag) === index);
};

const describeOption = (option: Option): TreeOption => ({
  flag: option.long ?? option.flags,
  short: option.short,
  description: option.description,
  values: option.required || option.optional ? optionValues(option) : null,
});

const optionValues = (option: Option): ValueCompletion => {
  if (option.argChoices !== undefined) return { kind: 'choices', choices: option.argChoices };
  if (/<(?:file|path(?:\.{3})?)>$/.test(option.flags)) return { kind: 'files' };
  const list = BY_OPTION[option.long ?? ''];
  return list === undefined ? { kind: 'free' } : { kind: 'listed', list };
};

const BY_OPTION: Readonly<Record<string, CandidateKind>> = {
  '--context': 'contexts',
  '--project': 'projects',
  '--token-id': 'tokens',
  '--user': 'users',
  '--down': 'members',
  '--replica': 'members',
  '--queue': 'queues',
  '--after': 'jobs',
  '--node': 'nodes',
  '--pool': 'pools',
  '--image': 'images',
  '--iso': 'images',
  '--network': 'networks',
};

const BY_ARGUMENT: Readonly<Record<string, CandidateKind>> = {
  member: 'members',
  user: 'users',
  context: 'contexts',
  job: 'jobs',
  queue: 'queues',
  schedule: 'schedules',
  backup: 'snapshots',
  vms: 'vms',
  host: 'nodes',
  ...Object.fromEntries(Object.values(RESOURCE_KINDS).map((kind) => [getKindWord(kind), kind.plural])),
};
const BY_NOUN: Readonly<Record<string, CandidateKind>> = {
  'join-token': 'join-tokens',
  project: 'projects',
  token: 'tokens',
  session: 'sessions',
};

const argumentValues = (argument: Argument, command: Command): ValueCompletion => {
  if (argument.argChoices !== undefined) return { kind: 'choices', choices: argument.argChoices };
  // The argument of `create` names a new resource, so existing names are not offered.
  if (command.name() === 'create' && argument.name() !== 'vm') return { kind: 'free' };
  const list = BY_ARGUMENT[argument.name()] ?? BY_NOUN[command.parent?.name() ?? ''];
  return list === undefined ? { kind: 'free' } : { kind: 'listed', list };
};
