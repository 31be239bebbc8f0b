import { AppError } from '@quorate/core/errors/app-error';
import { type Command, Option } from 'commander';
import { askSecret, readSecretLines } from '../commands/command';
import type { Session } from '../session';
import type { Person } from './sign-in';

export type PersonOptions = { readonly user?: string; readonly passwordStdin?: boolean; readonly code?: string };

/** Adds the options that say who comes. */
export const withPerson = (command: Command): Command =>
  command
    .option('--user <name>', 'username to sign in with (default: prompt for the name)')
    .option('--password-stdin', 'read the password from the first line of standard input')
    .addOption(
      new Option(
        '--code <code>',
        'six-digit code from your authenticator app, or a recovery code, for two-factor authentication',
      ),
    );

/** Who comes, asking for what the options do not say. `more`: what further lines of standard input hold, returned in that order. */
export const readPerson = async (
  session: Session,
  { user, passwordStdin, code }: PersonOptions,
  more: readonly string[] = [],
): Promise<{ readonly person: Person; readonly lines: readonly string[] }> => {
  const userName = user ?? (await askName(session));
  if (passwordStdin !== true) {
    const password = await askSecret(session, `Password for ${userName}: `, 'Use --user NAME and --password-stdin.');
    return { person: { userName, password, code }, lines: [] };
  }
  const [password = '', ...lines] = await readSecretLines(session, ['password', ...more]);
  return { person: { userName, password, code }, lines };
};

const askName = async ({ terminal, signal }: Session): Promise<string> => {
  const name = terminal.canAsk ? (await terminal.ask('User: ', signal)).trim() : '';
  if (name !== '') return name;
  throw new AppError('INVALID_INPUT', {
    message: 'a username is required',
    hint: 'Specify the user with --user NAME.',
  });
};
