// Shared building blocks for all CLI commands: defining commands with commander, printing results, validating input,
// and prompting for confirmations and secrets.

import { decideRetry } from '@quorate/client/retry';
import { createTooDeepError, isTooDeep } from '@quorate/core/api/depth';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { checkTypedText } from '@quorate/core/text/user-text';
import { describeIssue } from '@quorate/core/text/validation';
import { Command } from 'commander';
import * as z from 'zod';
import type { Session } from '../session';
import type { CommandFactory, CommandLoader } from '../usage/command-factory';

/** Thrown to exit with a status without printing an error, for example with the status of another program. */
export class ExitStatus extends Error {
  readonly status: number;
  constructor(status: number) {
    super(`exit status ${status}`);
    this.status = status;
  }
}

/** Creates a command with a description and optional example command lines, which are appended to its help. */
export const defineCommand = (name: string, description: string, examples: readonly string[] = []): Command => {
  const command = new Command(name).description(description);
  return examples.length === 0
    ? command
    : command.addHelpText('after', ['\nExamples:', ...examples.map((line) => `  ${line}`)].join('\n'));
};

/** Defines a command that only groups subcommands, such as `quorate vm`. */
export const defineCommandGroup =
  (name: string, description: string, subcommands: readonly CommandFactory[]): CommandFactory =>
  (run) => {
    const command = new Command(name).description(description);
    for (const createSubcommand of subcommands) command.addCommand(createSubcommand(run));
    return command;
  };

/**
 * Defines a group whose subcommands are in many files, and imports only the one that a command line runs.
 *
 * @param loaders - By the name of the subcommand, in the order of the help.
 */
export const defineLazyGroup =
  (name: string, description: string, loaders: Readonly<Record<string, CommandLoader>>): CommandLoader =>
  async (subcommand) => {
    const all = Object.entries(loaders);
    const selected = all.filter(([key]) => key === subcommand);
    const subcommands = await Promise.all((selected.length > 0 ? selected : all).map(([, load]) => load()));
    return defineCommandGroup(name, description, subcommands);
  };

/** Prints a result to standard output: serialized if JSON or YAML output was requested, otherwise as `formatText()`. */
export const printResult = (session: Session, result: unknown, formatText: () => string): void => {
  session.terminal.out(session.isJson ? session.serialize(result) : formatText());
};

/** Returns true if a query that failed with this error may succeed later, so that polling should continue. */
export const isRetryableQueryError = (error: AppError): boolean =>
  decideRetry({ kind: 'query', hasKey: false, code: error.code }).next !== 'give-up';

/**
 * Validates a request before it is sent to a replica, and returns the request unchanged.
 *
 * @param location - A prefix for the error message, such as "line 3". With a prefix, the message names the invalid
 *   field by its path. Without one, it names the field as a command-line option.
 * @throws AppError `INVALID_INPUT` if the request does not match the schema.
 */
export const validateInput = <S extends z.ZodType>(schema: S, input: z.input<S>, location = ''): z.input<S> => {
  if (isTooDeep(input)) throw createTooDeepError();
  const parsed = schema.safeParse(input);
  if (parsed.success) return input;
  const [issue] = parsed.error.issues;
  const names = issue?.path.filter((part) => typeof part === 'string') ?? [];
  const name = String(names.at(-1) ?? '');
  // A command line has no `metadata` and `spec`, so the message omits them.
  const path = names.join('.').replace(/^(metadata|spec)\./, '');
  const option = location !== '' ? path : name === '' ? '' : `--${toKebabCase(name)}`;
  const message = [location, describeIssue(option, issue?.message)].filter((part) => part !== '').join(': ');
  const validKeys =
    issue?.code === 'unrecognized_keys' && schema instanceof z.ZodObject ? Object.keys(schema.shape) : [];
  throw new AppError('INVALID_INPUT', {
    message,
    ...(validKeys.length === 0 ? {} : { hint: `Valid keys: ${validKeys.join(', ')}.` }),
  });
};

/**
 * Finds a member by ID or name.
 * @throws AppError `MEMBER_NOT_FOUND` if no member matches, or `INVALID_INPUT` if several members match.
 */
export const findMember = (members: readonly Member[], idOrName: string): Member => {
  const matches = members.filter((member) => member.id === idOrName || (member.name === idOrName && idOrName !== ''));
  const [first, ...others] = matches;
  if (first === undefined)
    throw new AppError('MEMBER_NOT_FOUND', {
      message: `no member has the ID or name ${JSON.stringify(idOrName)}`,
      data: { desired: idOrName },
    });
  if (others.length === 0) return first;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(idOrName)} matches more than one member: ${matches.map((member) => `${member.name} (${member.id})`).join(', ')}`,
    hint: 'Specify the member by a name or ID that matches only one member.',
  });
};

/**
 * Parses the value of an option as a non-negative integer of up to nine digits.
 * @throws AppError `INVALID_INPUT` if the value has another format.
 */
export const parseWholeNumber = (option: string, text: string): number => {
  if (/^(0|[1-9]\d{0,8})$/.test(text)) return Number(text);
  throw new AppError('INVALID_INPUT', { message: `${option} must be a whole number, but is ${JSON.stringify(text)}` });
};

/** Converts the name of a field to the name of its option, without the dashes in front. */
export const toKebabCase = (name: string): string =>
  name.replaceAll('_', '-').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/** The phrases from which `confirm` builds its prompt and its error messages. */
type Confirmation = {
  /** The text that the user must type, such as "n2". */
  readonly expected: string;
  /** The operation as a gerund phrase, such as "removing n2". */
  readonly operation: string;
  /** The verb phrase that completes 'Type "n2" to …', such as "remove this member". */
  readonly action: string;
  /** The past participle that completes "nothing was …", such as "removed". */
  readonly pastParticiple: string;
  /** The option that replaces the prompt. Default: `--yes`. */
  readonly flag?: string;
};

/**
 * Prompts the user to type `expected` before a destructive operation.
 * @throws AppError `CONFIRMATION_REQUIRED` if the user types something else or the terminal is not interactive.
 */
export const confirm = async (
  { terminal, signal }: Session,
  { expected, operation, action, pastParticiple, flag = '--yes' }: Confirmation,
): Promise<void> => {
  if (!terminal.isInteractive)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `${operation} requires confirmation, but the terminal is not interactive`,
      hint: `To confirm without a prompt, run the command again with ${flag}.`,
    });
  const answer = (await terminal.prompt(`\nType ${JSON.stringify(expected)} to ${action}: `, signal)).trim();
  if (answer === expected) return;
  const isDeclined = /^(no?)?$/i.test(answer);
  throw new AppError('CONFIRMATION_REQUIRED', {
    message: `${isDeclined ? 'you declined' : `the confirmation did not match ${JSON.stringify(expected)}`}, so nothing was ${pastParticiple}`,
    hint: `To ${action}, run the command again and type ${JSON.stringify(expected)}, without the quotes.`,
  });
};

/**
 * Reads one secret per line from standard input, in the order of `names`. Additional lines are ignored.
 * @throws AppError `INVALID_INPUT` if a required line is missing or empty.
 */
export const readSecretLines = async ({ terminal }: Session, names: readonly string[]): Promise<readonly string[]> =>
  splitSecretLines(await terminal.readInput(), names);

/** Like `readSecretLines`, for standard input that has already been read. */
export const splitSecretLines = (text: string, names: readonly string[]): readonly string[] => {
  const lines = text.split('\n');
  const missing = names.find((_, index) => (lines[index] ?? '') === '');
  if (missing === undefined) return lines.slice(0, names.length);
  throw new AppError('INVALID_INPUT', {
    message: `the ${missing} is missing from standard input`,
    hint: `Provide one value per line, in this order: ${names.join(', ')}.`,
  });
};

/**
 * Prompts for a secret that will be stored, without echoing it.
 * @throws AppError `INVALID_INPUT` if the input is not UTF-8, and as `promptForExistingSecret` does.
 */
export const promptForSecret = async (
  session: Session,
  question: string,
  nonInteractiveHint: string,
): Promise<string> => checkTypedText(await promptForExistingSecret(session, question, nonInteractiveHint));

/**
 * Prompts for a secret that is only compared with a stored one, without echoing it.
 * @param nonInteractiveHint - The advice to show if the terminal is not interactive.
 * @throws AppError `INVALID_INPUT` if the terminal is not interactive or the input is empty.
 */
export const promptForExistingSecret = async (
  { terminal, signal }: Session,
  question: string,
  nonInteractiveHint: string,
): Promise<string> => {
  if (!terminal.isInteractive)
    throw new AppError('INVALID_INPUT', {
      message: 'cannot prompt for a password or secret because the terminal is not interactive',
      hint: nonInteractiveHint,
    });
  const secret = await terminal.promptSecret(question, signal);
  if (secret !== '') return secret;
  throw new AppError('INVALID_INPUT', { message: 'the input was empty, so nothing was changed' });
};

/**
 * Prompts for a new password twice.
 * @throws AppError `INVALID_INPUT` if the terminal is not interactive, or if the inputs are empty or differ.
 */
export const promptForNewPassword = async (session: Session): Promise<string> => {
  const nonInteractiveHint = 'Use --password-stdin to read the password from standard input.';
  const first = await promptForSecret(session, 'New password: ', nonInteractiveHint);
  if ((await promptForSecret(session, 'Retype password: ', nonInteractiveHint)) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the passwords do not match, so nothing was changed' });
};
