/** The layout of `--help`. */
import type { Command, HelpConfiguration } from 'commander';
import { commandNames, commandPath } from './tree';

/** A sentence ends with a period that is followed by a space and then a capital letter or a quotation mark. */
const firstSentence = (text: string): string => text.split(/(?<=\.) (?=[A-Z"])/)[0] ?? '';

/** Lists show each subcommand with its aliases and the first sentence of its description. */
export const HELP_LAYOUT: HelpConfiguration = {
  commandUsage: (command) => `${commandPath(command).join(' ')} ${command.usage()}`,
  subcommandTerm: (command) => commandNames(command).join(', '),
  subcommandDescription: (command) => firstSentence(command.description()),
};

/** The text that ends the help of every subcommand. */
export const helpFooter = (command: Command): string => {
  const aliases = command.aliases().length === 0 ? '' : `\nAliases: ${command.aliases().join(', ')}\n`;
  return `${aliases}\n${GLOBAL_OPTIONS_NOTE}`;
};

/** The last line of each subcommand's help. The generated CLI reference omits it. */
export const GLOBAL_OPTIONS_NOTE =
  'Run "quorate --help" for global options such as --output, --endpoint and --context.';
