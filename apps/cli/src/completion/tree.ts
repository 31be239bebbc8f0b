/** The tree of commands as completion needs it: what may follow which words. Pure. */
import type { Argument, Command, Option } from 'commander';

/** What a hidden call of the program can list: see `candidates.ts`. */
export const CANDIDATE_KINDS = [
  'vms',
  'nodes',
  'pools',
  'images',
  'networks',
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
export type CandidateKind = (typeof CANDIDATE_KINDS)[number];

/** What may stand for a value. */
export type Values =
  | { readonly kind: 'choices'; readonly choices: readonly string[] }
  | { readonly kind: 'files' }
  | { readonly kind: 'listed'; readonly list: CandidateKind }
  | { readonly kind: 'free' };
/** `values` null: it takes none. */
export type TreeOption = {
  readonly flag: string;
  readonly short?: string | undefined;
  readonly description: string;
  readonly values: Values | null;
};
export type TreeCommand = {
  /** Words after the name of the program: "cluster member list"; empty for the program itself. */
  readonly path: string;
  readonly description: string;
  /** Words that may come next. */
  readonly subcommands: readonly string[];
  /** Maps the aliases of those subcommands to their names. Aliases are understood, but not offered. */
  readonly aliases: Readonly<Record<string, string>>;
  /** Its own; those of the program hold everywhere. */
  readonly options: readonly TreeOption[];
  readonly argument: Values | null;
};

/** Every command, the program first. */
export const describeTree = (program: Command): readonly TreeCommand[] => describe(program, '');

const describe = (command: Command, path: string): readonly TreeCommand[] => {
  const [argument] = command.registeredArguments;
  return [
    {
      path,
      description: command.description(),
      subcommands: command.commands.map((one) => one.name()),
      aliases: Object.fromEntries(command.commands.flatMap((one) => one.aliases().map((alias) => [alias, one.name()]))),
      options: [
        ...command.options.filter(({ hidden }) => !hidden).map(optionOf),
        { flag: '--help', description: 'show help', values: null },
      ],
      argument: argument === undefined ? null : argumentValues(argument, command),
    },
    ...command.commands.flatMap((one) => describe(one, path === '' ? one.name() : `${path} ${one.name()}`)),
  ];
};

const optionOf = (option: Option): TreeOption => ({
  flag: option.long ?? option.flags,
  short: option.short,
  description: option.description,
  values: option.required || option.optional ? optionValues(option) : null,
});

const optionValues = (option: Option): Values => {
  if (option.argChoices !== undefined) return { kind: 'choices', choices: option.argChoices };
  if (/<(?:file|path)>$/.test(option.flags)) return { kind: 'files' };
  const list = BY_OPTION[option.long ?? ''];
  return list === undefined ? { kind: 'free' } : { kind: 'listed', list };
};

const BY_OPTION: Readonly<Record<string, CandidateKind>> = {
  '--context': 'contexts',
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
  vm: 'vms',
  node: 'nodes',
  pool: 'pools',
  image: 'images',
  network: 'networks',
};
const BY_NOUN: Readonly<Record<string, CandidateKind>> = {
  'join-token': 'join-tokens',
  token: 'tokens',
  session: 'sessions',
};

const argumentValues = (argument: Argument, command: Command): Values => {
  if (argument.argChoices !== undefined) return { kind: 'choices', choices: argument.argChoices };
  // What is made now is in no list yet.
  if (command.name() === 'create' && argument.name() !== 'vm') return { kind: 'free' };
  const list = BY_ARGUMENT[argument.name()] ?? BY_NOUN[command.parent?.name() ?? ''];
  return list === undefined ? { kind: 'free' } : { kind: 'listed', list };
};
