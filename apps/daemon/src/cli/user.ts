import { CreateUserOutputSchema, ListUsersOutputSchema, type User, UserOutputSchema } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { deliverSecret, SECRET_STDOUT } from '@quorate/kit/terminal/secret-output';
import { Command } from 'commander';
import { type LocalApi, openLocalApi } from './local-api';
import { type ConfigOptions, withConfigOptions } from './options';
import { runCommand } from './print-error';

type UserOptions = ConfigOptions & { readonly json?: boolean; readonly disable2fa?: boolean };

/** Defines `quorated user`, with which root on a replica can help users who cannot sign in. */
export const userCommand = (): Command => {
  const command = new Command('user').description(
    'Manage users through the local admin socket, for example when no administrator can sign in.',
  );
  const subcommand = (name: string, description: string): Command =>
    withConfigOptions(new Command(name).description(description)).option('--json', 'print the result as JSON');
  command.addCommand(
    subcommand('list', 'List users.').action((options: UserOptions) => runCommand(() => list(options))),
  );
  command.addCommand(
    subcommand(
      'reset-password',
      "Reset a user's password and print the new one. Also unlocks the account, revokes its sessions, and removes its passkeys and single sign-on (SSO) link.",
    )
      .argument('<name>', 'username')
      .option(
        '--disable-2fa',
        'also disable two-factor authentication (2FA), for a user who has lost the authenticator app and recovery codes',
      )
      .action((name: string, options: UserOptions) => runCommand(() => resetPassword(name, options))),
  );
  command.addCommand(
    subcommand('unlock', 'Unlock an account that was locked after too many failed sign-in attempts.')
      .argument('<name>', 'username')
      .action((name: string, options: UserOptions) => runCommand(() => unlock(name, options))),
  );
  return command;
};

const list = async (options: UserOptions): Promise<void> => {
  const users = await listAllUsers(await openLocalApi(options));
  if (options.json) process.stdout.write(`${JSON.stringify({ users })}\n`);
  else process.stdout.write(formatUserTable(users));
};

const resetPassword = async (name: string, options: UserOptions): Promise<void> => {
  const callApi = await openLocalApi(options);
  const { id } = await findUser(callApi, name);
  const input = { id, disableTwoFactor: options.disable2fa === true };
  await deliverSecret(SECRET_STDOUT, {
    create: () =>
      callApi({ kind: 'mutation', procedure: 'access.users.resetPassword', input, schema: CreateUserOutputSchema }),
    format: (reset) =>
      options.json
        ? `${JSON.stringify(reset)}\n`
        : `user      ${reset.user.userName}\npassword  ${reset.password ?? ''}\n          This password is shown only once and must be changed at next sign-in.\n`,
    recover: () =>
      `The old password no longer works. To get a new password, run "quorated user reset-password ${name}" again.`,
  });
};

const unlock = async (name: string, options: UserOptions): Promise<void> => {
  const callApi = await openLocalApi(options);
  const { id } = await findUser(callApi, name);
  const unlocked = await callApi({
    kind: 'mutation',
    procedure: 'access.users.unlock',
    input: { id },
    schema: UserOutputSchema,
  });
  process.stdout.write(
    options.json ? `${JSON.stringify(unlocked)}\n` : `${unlocked.user.userName} is ${unlocked.user.state}\n`,
  );
};

const listAllUsers = async (callApi: LocalApi): Promise<User[]> => {
  const users: User[] = [];
  let cursor: string | null = null;
  do {
    const input: { limit: number; cursor?: string } = { limit: 200, ...(cursor === null ? {} : { cursor }) };
    const page = await callApi({ kind: 'query', procedure: 'access.users.list', input, schema: ListUsersOutputSchema });
    users.push(...page.users);
    cursor = page.nextCursor;
  } while (cursor !== null);
  return users;
};

/**
 * Returns the user with this name.
 * @throws AppError `NOT_FOUND`.
 */
const findUser = async (callApi: LocalApi, name: string): Promise<User> => {
  const user = (await listAllUsers(callApi)).find(({ userName }) => userName === name);
  if (user) return user;
  throw new AppError('NOT_FOUND', {
    message: `user ${name} does not exist`,
    hint: 'Run "quorated user list" to list the users.',
  });
};

const formatUserTable = (users: readonly User[]): string => {
  if (users.length === 0) return 'No users found. Create the first administrator with "quorated init".\n';
  const rows = [
    ['NAME', 'ROLE', 'STATE', '2FA', 'LAST SIGN-IN'],
    ...users.map((user) => [
      user.userName,
      user.role,
      user.state,
      user.hasTwoFactor ? 'yes' : 'no',
      user.lastSignInAt === null ? 'never' : formatTime(user.lastSignInAt),
    ]),
  ];
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? '').length)));
  return rows
    .map(
      (row) =>
        `${row
          .map((cell, column) => cell.padEnd(widths[column] ?? 0))
          .join('  ')
          .trimEnd()}\n`,
    )
    .join('');
};
