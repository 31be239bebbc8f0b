/** The layout of `--help`. */
import type { Command, HelpConfiguration } from 'commander';
import { namesOf, pathOf } from './tree';

/** Lists show each subcommand with its aliases and the first sentence of its description. */
export const HELP_LAYOUT: HelpConfiguration = {
  commandUsage: (command) => `${pathOf(command).join(' ')} ${command.usage()}`,
  subcommandTerm: (command) => namesOf(command).join(', '),
  subcommandDescription: (command) => command.description().split(/(?<=\.) (?=[A-Z"])/)[0] ?? '',
};

/** The text that ends the help of every subcommand. */
export const helpFooter = (command: Command): string => {
  const aliases = command.aliases().length === 0 ? '' : `\nAliases: ${command.aliases().join(', ')}\n`;
  return `${aliases}\n${GLOBAL_OPTIONS_NOTE}`;
};

export const GLOBAL_OPTIONS_NOTE = 'Run "quorate --help" for global options such as --output, --endpoint and --context.';
