import { decideRetry } from '@quorate/client/retry';
import { isTooDeep, tooDeep } from '@quorate/core/api/depth';
import type { Member } from '@quorate/core/cluster/member';
import { AppError } from '@quorate/core/errors/app-error';
import { describeIssue } from '@quorate/core/text/validation';
import { Command } from 'commander';
import { z } from 'zod';
import type { Session } from '../session';

/**
 * Turns what a command does into an action of commander: it gets the session of this run, its own options, and its arguments.
 */
export type Run = <O extends object>(
  act: (session: Session, options: O, args: readonly string[]) => Promise<void>,
) => (...given: unknown[]) => Promise<void>;

/** A command, given what runs it. */
export type AddCommand = (run: Run) => Command;

/** A command: its name, what it does, and examples, each as it is typed. */
export const verb = (name: string, about: string, examples: readonly string[] = []): Command => {
  const command = new Command(name).description(about);
  return examples.length === 0
    ? command
    : command.addHelpText('after', ['\nExamples:', ...examples.map((line) => `  ${line}`)].join('\n'));
};

/** `quorate NAME …`: nothing by itself, its verbs below it. */
export const noun =
  (name: string, about: string, verbs: readonly AddCommand[]): AddCommand =>
  (run) => {
    const command = new Command(name).description(about);
    for (const add of verbs) command.addCommand(add(run));
    return command;
  };

/** Prints an answer: as JSON on one line, or in words. */
export const show = (session: Session, answer: unknown, text: () => string): void => {
  session.terminal.out(session.isJson ? session.serialize(answer) : text());
};

/** True when the same question may have another answer in a moment: whoever follows something goes on after it. */
export const isRetryableQueryError = (error: AppError): boolean =>
  decideRetry({ kind: 'query', hasKey: false, code: error.code }).next !== 'give-up';

/** Checks what goes to a replica before it goes, and names the option that is wrong. `where` stands before that name. Throws INVALID_INPUT. */
export const checkInput = <S extends z.ZodType>(schema: S, given: z.input<S>, where = ''): z.input<S> => {
  if (isTooDeep(given)) throw tooDeep();
  const parsed = schema.safeParse(given);
  if (parsed.success) return given;
  const [issue] = parsed.error.issues;
  const names = issue?.path.filter((part) => typeof part === 'string') ?? [];
  const name = String(names.at(-1) ?? '');
  const option = where !== '' ? names.join('.') : name === '' ? '' : `--${kebab(name)}`;
  const message = [where, describeIssue(option, issue?.message)].filter((part) => part !== '').join(': ');
  const known = issue?.code === 'unrecognized_keys' && schema instanceof z.ZodObject ? Object.keys(schema.shape) : [];
  throw new AppError('INVALID_INPUT', {
    message,
    ...(known.length === 0 ? {} : { hint: `Valid keys: ${known.join(', ')}.` }),
  });
};

/** The member with this id, or else with this name. Throws MEMBER_NOT_FOUND, and INVALID_INPUT when the word fits several. */
export const findMember = (members: readonly Member[], wanted: string): Member => {
  const fitting = members.filter((member) => member.id === wanted || (member.name === wanted && wanted !== ''));
  const [first, ...others] = fitting;
  if (first === undefined)
    throw new AppError('MEMBER_NOT_FOUND', {
      message: `no member has the ID or name ${JSON.stringify(wanted)}`,
      data: { wanted },
    });
  if (others.length === 0) return first;
  throw new AppError('INVALID_INPUT', {
    message: `${JSON.stringify(wanted)} matches more than one member: ${fitting.map((member) => `${member.name} (${member.id})`).join(', ')}`,
    hint: 'Specify the member by a name or ID that matches only one member.',
  });
};

/** A whole number, or null for "none" where that is allowed. Throws INVALID_INPUT. */
export const wholeNumber = (option: string, text: string): number => {
  if (/^(0|[1-9]\d{0,8})$/.test(text)) return Number(text);
  throw new AppError('INVALID_INPUT', { message: `${option} must be a whole number, but is ${JSON.stringify(text)}` });
};

const kebab = (name: string): string =>
  name.replaceAll('_', '-').replaceAll(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);

/** What is about to be done: "removing n2", "remove it", "removed". */
type Deed = { readonly word: string; readonly doing: string; readonly act: string; readonly done: string };

/** Asks for the word. Throws CONFIRMATION_REQUIRED when it does not come, or when there is nobody to ask. */
export const confirm = async ({ terminal, signal }: Session, { word, doing, act, done }: Deed): Promise<void> => {
  if (!terminal.canAsk)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `${doing} requires confirmation, but the terminal is not interactive`,
      hint: 'To confirm without a prompt, run the command again with --yes.',
    });
  const answer = await terminal.ask(`\nType ${JSON.stringify(word)} to ${act}: `, signal);
  if (answer.trim() !== word)
    throw new AppError('CONFIRMATION_REQUIRED', {
      message: `the confirmation did not match ${JSON.stringify(word)}, so nothing was ${done}`,
      hint: 'Run the command again and type the confirmation exactly as shown, without the quotes.',
    });
};

/** The lines of standard input that hold secrets, in order; blank ones at the end do not count. Throws INVALID_INPUT for fewer than `names` asks for. */
export const readSecretLines = async ({ terminal }: Session, names: readonly string[]): Promise<readonly string[]> => {
  const lines = (await terminal.readInput()).split(/\r?\n/);
  const missing = names.find((_, at) => (lines[at] ?? '') === '');
  if (missing === undefined) return lines.slice(0, names.length);
  throw new AppError('INVALID_INPUT', {
    message: `the ${missing} is missing from standard input`,
    hint: `Provide one value per line, in this order: ${names.join(', ')}.`,
  });
};

/** Asks for a secret, unseen. Throws INVALID_INPUT when there is nobody to ask (`instead` says what to do then) or nothing comes. */
export const askSecret = async ({ terminal, signal }: Session, question: string, instead: string): Promise<string> => {
  if (!terminal.canAsk)
    throw new AppError('INVALID_INPUT', {
      message: 'cannot prompt for a password or secret because the terminal is not interactive',
      hint: instead,
    });
  const secret = await terminal.askSecret(question, signal);
  if (secret !== '') return secret;
  throw new AppError('INVALID_INPUT', { message: 'the input was empty, so nothing was changed' });
};

/** A new password, asked for twice. Throws INVALID_INPUT as above, and when the two differ. */
export const askNewPassword = async (session: Session): Promise<string> => {
  const instead = 'Use --password-stdin to read the password from standard input.';
  const first = await askSecret(session, 'New password: ', instead);
  if ((await askSecret(session, 'Retype password: ', instead)) === first) return first;
  throw new AppError('INVALID_INPUT', { message: 'the passwords do not match, so nothing was changed' });
};
