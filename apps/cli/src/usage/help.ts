/** The layout of `--help`. */

import type { Command, HelpConfiguration } from 'commander';
import { listForms } from './forms';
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
  return `${formatForms(command)}${aliases}\n${GLOBAL_OPTIONS_NOTE}`;
};

const formatForms = (command: Command): string => {
  const lines = listForms(command).map(
    (form) => `  ${commandNames(form).join(', ')} ${form.usage()}\n      ${firstSentence(form.description())}\n`,
  );
  return lines.length === 0 ? '' : `\nForms (add --help for their options):\n${lines.join('')}`;
};

/** The last line of each subcommand's help. The generated CLI reference omits it. */
export const GLOBAL_OPTIONS_NOTE = 'Run "quorate --help" for global options such as --output, --project and --context.';
