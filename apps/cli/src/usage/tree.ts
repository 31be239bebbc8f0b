/** Helpers for walking the command tree. */
import type { Command } from 'commander';

/** Returns a command and all of its descendants. */
export const flattenCommands = (command: Command): readonly Command[] => [
  command,
  ...command.commands.flatMap(flattenCommands),
];

export const isLeaf = (command: Command): boolean => command.commands.length === 0;

/** Returns the words that select a command, starting with the program's name: `['quorate', 'vm', 'list']`. */
export const commandPath = (command: Command): readonly string[] => [
  ...(command.parent === null ? [] : commandPath(command.parent)),
  command.name(),
];

/** Returns the name of the argument that names a resource of a kind, such as "pool". */
export const getKindWord = ({ plural }: { readonly plural: string }): string =>
  plural.replace(/^vm-backup-policies$/, 'policy').replace(/s$/, '');

/** Returns a command's name, followed by its aliases. */
export const commandNames = (command: Command): readonly string[] => [command.name(), ...command.aliases()];

/** Returns the subcommand that has this name or alias. */
export const findSubcommand = (command: Command, word: string | undefined): Command | undefined =>
  command.commands.find((child) => word !== undefined && commandNames(child).includes(word));

/** Follows `words` down the tree as far as they name commands. Returns that command and the remaining words. */
export const descend = (
  command: Command,
  words: readonly string[],
): { readonly command: Command; readonly rest: readonly string[] } => {
  const child = findSubcommand(command, words[0]);
  return child === undefined ? { command, rest: words } : descend(child, words.slice(1));
};

/** Returns true for a command such as `quorate delete`, which takes manifest files instead of names. */
export const takesManifests = (command: Command): boolean => command.options.some(({ long }) => long === '--filename');
