/**
 * A command can have further forms, each selected by a flag, as `git branch --delete` is a form of `git branch`. A form
 * is defined like a command whose name is that flag. It has its own arguments, options and help, so an option of
 * another form is rejected instead of ignored.
 */
import { AppError } from '@quorate/core/errors/app-error';
import { Command } from 'commander';
import type { CommandFactory } from './command-factory';
import { commandNames, commandPath, descend, flattenCommands } from './tree';

const FORMS = new WeakMap<Command, readonly Command[]>();

export const listForms = (command: Command): readonly Command[] => FORMS.get(command) ?? [];

/** Returns a command, its descendants and all of their forms. */
export const flattenWithForms = (command: Command): readonly Command[] =>
  flattenCommands(command).flatMap((found) => [found, ...listForms(found)]);

/** Adds forms to a command. If a command line has the flags of several forms, the first of `forms` is selected. */
export const withForms =
  (createCommand: CommandFactory, forms: readonly CommandFactory[]): CommandFactory =>
  (run) => {
    const command = createCommand(run);
    const created = forms.map((createForm) => Object.assign(createForm(run), { parent: command }));
    FORMS.set(command, [...listForms(command), ...created]);
    return command;
  };

/** Defines a command that does nothing without the flag of one of its forms. */
export const defineChoiceCommand = (
  name: string,
  description: string,
  forms: readonly CommandFactory[],
): CommandFactory =>
  withForms((run) => {
    const command: Command = new Command(name).description(description).allowExcessArguments();
    return command.action(
      run(async () => {
        const path = commandPath(command).join(' ');
        const flags = listForms(command).map((form) => form.name());
        throw new AppError('INVALID_INPUT', {
          message: `"${path}" requires one of these options: ${flags.join(', ')}`,
          hint: `Run "${path} --help" for details.`,
        });
      }),
    );
  }, forms);

/** Returns the form of a command that has this flag, which may be followed by `=VALUE`. */
export const findForm = (command: Command, word: string): Command | undefined =>
  listForms(command).find((form) => commandNames(form).includes(word.replace(/=.*/s, '')));

/**
 * Decides which command parses a command line: a form, or else the program. Global options are stored in `program`.
 *
 * @returns The command, and the arguments to pass to its `parseAsync`.
 * @throws CommanderError if a global option is invalid, and for `--version`.
 */
export const selectForm = (
  program: Command,
  args: readonly string[],
): { readonly parser: Command; readonly args: readonly string[] } => {
  const { operands, unknown } = program.parseOptions([...args]);
  const { command, rest } = descend(program, operands);
  const flags = unknown.includes('--') ? unknown.slice(0, unknown.indexOf('--')) : unknown;
  const form = listForms(command).find((candidate) => flags.some((word) => findForm(command, word) === candidate));
  if (form === undefined) return { parser: program, args };
  // Commander would also require the mandatory options of the form's parent.
  for (const option of command.options) option.makeOptionMandatory(false);
  // A flag that the form declares as an option is left for the form to parse.
  const isDeclared = form.options.some(({ long }) => long === form.name());
  const others = unknown.flatMap((word) =>
    isDeclared || findForm(command, word) !== form ? [word] : word.split(/=(.*)/s).slice(1, 2),
  );
  return { parser: form, args: [...rest, ...others] };
};
