import { ROLES, type Role } from '@quorate/core/access/role';
import { CreateUserOutputSchema, ListUsersOutputSchema, type User, UserOutputSchema } from '@quorate/core/api/access';
import { AppError } from '@quorate/core/errors/app-error';
import { Option } from 'commander';
import type { z } from 'zod';
import type { QuorateClient } from '../client';
import { givenPasswordView, usersView, userView } from '../view/access';
import { olderLine } from '../view/table';
import { type AddCommand, confirm, noun, readSecretLines, show, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';
import { showSecret } from './show-secret';

const PAGE = 200;

/** The user with this id or this user name. Throws NOT_FOUND. */
const findUser = async (client: QuorateClient, wanted: string): Promise<User> => {
  for (let cursor: string | undefined; ; ) {
    const page: z.output<typeof ListUsersOutputSchema> = await client.ask(ListUsersOutputSchema, (api, at) =>
      api.access.users.list.query({ limit: PAGE, cursor }, at),
    );
    const found = page.users.find(({ id, userName }) => id === wanted || userName === wanted);
    if (found !== undefined) return found;
    if (page.nextCursor === null) break;
    cursor = page.nextCursor;
  }
  throw new AppError('NOT_FOUND', { message: `no user has the id or name ${JSON.stringify(wanted)}`, hint: 'See "quorate user list".', data: { wanted } });
};

type CreateOptions = { readonly role: Role; readonly displayName?: string; readonly passwordStdin?: boolean };

const userCreateCommand: AddCommand = (run) =>
  verb('create', 'Create a user. A password is made and shown once, unless one is given; it must be changed at the first sign-in.', [
    'quorate user create grace --role operator',
    'quorate user create grace --role viewer --display-name "Grace Hopper" --json | jq -r .password',
  ])
    .argument('<user>', 'its name: lower-case letters, digits, ".", "_", "-", "@"')
    .addOption(new Option('--role <role>', 'what the user may do').choices([...ROLES]).makeOptionMandatory())
    .option('--display-name <name>', 'what people call that person')
    .option('--password-stdin', 'read the first password from standard input')
    .action(
      run(async (session, { role, displayName, passwordStdin }: CreateOptions, [userName = '']) => {
        const [password] = passwordStdin === true ? await readSecretLines(session, ['password']) : [];
        const input = { userName, role, displayName, password };
        const client = await session.connect();
        await showSecret(session, {
          create: () => client.ask(CreateUserOutputSchema, (api, at) => api.access.users.create.mutate(input, at)),
          view: (created) => givenPasswordView(`created ${created.user.userName} (${created.user.role})`, created.password),
          recover: () => `The user was created. To get a new password, run "quorate user reset-password ${userName}".`,
        });
      }),
    );

const userListCommand: AddCommand = (run) =>
  withSearch('name, role or id', verb('list', 'List users: role, state, second factor, last sign-in. Needs the role admin.'))
    .addHelpText(
      'after',
      `
Examples:
  quorate user list
  quorate user list --all --json | jq -r '.users[] | select(.state == "locked").userName'`,
    )
    .action(
      run(async (session, options: ListOptions) => {
        const client = await session.connect();
        return showPages(session, options, {
          read: (page) => client.ask(ListUsersOutputSchema, (api, at) => api.access.users.list.query(page, at)),
          join: (before, next) => ({ ...next, users: [...before.users, ...next.users] }),
          view: ({ users, nextCursor }) => usersView(users, session.terminal.now()) + olderLine('user list', nextCursor),
        });
      }),
    );

const userRemoveCommand: AddCommand = (run) =>
  verb('delete', 'Remove a user, with all its sessions and API tokens. Asks for the name first.', [
    'quorate user remove grace',
    'quorate user remove grace --yes --json',
  ])
    .argument('<user>', 'name or id, as "quorate user list" shows them')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [wanted = '']) => {
        const client = await session.connect();
        const { id, etag, userName } = await findUser(client, wanted);
        const act = 'remove the user; its sessions and API tokens end';
        if (!options.yes) await confirm(session, { word: userName, doing: `removing ${userName}`, act, done: 'removed' });
        const removed = await client.ask(UserOutputSchema, (api, at) => api.access.users.remove.mutate({ id, ifMatch: etag }, at));
        show(session, removed, () => `removed ${removed.user.userName}\n`);
      }),
    );

type ResetOptions = { readonly disable2fa?: boolean; readonly yes?: boolean };

const userResetPasswordCommand: AddCommand = (run) =>
  verb(
    'reset-password',
    'Give a user a new password, shown once; ends all its sessions and a link to the identity provider, removes its passkeys, opens a locked account. Asks for the name first.',
    ['quorate user reset-password grace', 'quorate user reset-password grace --disable-2fa --yes --json | jq -r .password'],
  )
    .argument('<user>', 'name or id, as "quorate user list" shows them')
    .option('--disable-2fa', 'for somebody who lost the authenticator and the recovery codes')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: ResetOptions, [wanted = '']) => {
        const client = await session.connect();
        const { id, userName } = await findUser(client, wanted);
        const act = 'replace the password; its sessions end';
        if (!options.yes) await confirm(session, { word: userName, doing: `resetting the password of ${userName}`, act, done: 'reset' });
        const input = { id, removeSecondFactor: options.disable2fa === true };
        await showSecret(session, {
          create: () => client.ask(CreateUserOutputSchema, (api, at) => api.access.users.resetPassword.mutate(input, at)),
          view: (reset) => givenPasswordView(`reset the password of ${reset.user.userName}`, reset.password),
          recover: () => `The old password no longer works. To get a new password, run "quorate user reset-password ${userName}" again.`,
        });
      }),
    );

const userShowCommand: AddCommand = (run) =>
  verb('show', 'Show a user.', ['quorate user show ada', 'quorate user show ada --json | jq -r .user.etag'])
    .argument('<user>', 'name or id, as "quorate user list" shows them')
    .action(
      run(async (session, _options, [wanted = '']) => {
        const user = await findUser(await session.connect(), wanted);
        show(session, { user }, () => userView(user, session.terminal.now()));
      }),
    );

const userUnlockCommand: AddCommand = (run) =>
  verb('unlock', 'Let a user try again after too many wrong passwords.', ['quorate user unlock grace'])
    .argument('<user>', 'name or id, as "quorate user list" shows them')
    .action(
      run(async (session, _options, [wanted = '']) => {
        const client = await session.connect();
        const { id } = await findUser(client, wanted);
        const unlocked = await client.ask(UserOutputSchema, (api, at) => api.access.users.unlock.mutate({ id }, at));
        show(session, unlocked, () => `${unlocked.user.userName} is ${unlocked.user.state}\n`);
      }),
    );

type UpdateOptions = {
  readonly role?: Role;
  readonly displayName?: string;
  readonly disable?: boolean;
  readonly enable?: boolean;
  readonly ifMatch?: string;
};

const userUpdateCommand: AddCommand = (run) =>
  verb('set', 'Change role or display name of a user, or let nobody sign in as it. What somebody else changed meanwhile is not overwritten.', [
    'quorate user update grace --role admin',
    'quorate user update grace --disable',
  ])
    .argument('<user>', 'name or id, as "quorate user list" shows them')
    .addOption(new Option('--role <role>', 'what the user may do').choices([...ROLES]))
    .option('--display-name <name>', 'what people call that person')
    .addOption(new Option('--disable', 'end all its sessions and let nobody sign in as it').conflicts('enable'))
    .option('--enable', 'let it sign in again')
    .option('--if-match <etag>', 'only if the user is still as this "etag" of "quorate user show --json" says')
    .action(
      run(async (session, options: UpdateOptions, [wanted = '']) => {
        const { role, displayName, disable, enable } = options;
        if (role === undefined && displayName === undefined && disable === undefined && enable === undefined)
          throw new AppError('INVALID_INPUT', { message: 'there is nothing to change', hint: 'Give --role, --display-name, --disable or --enable.' });
        const client = await session.connect();
        const { id, etag } = await findUser(client, wanted);
        const isDisabled = disable === true ? true : enable === true ? false : undefined;
        const input = { id, role, displayName, isDisabled, ifMatch: options.ifMatch ?? etag };
        const updated = await client.ask(UserOutputSchema, (api, at) => api.access.users.update.mutate(input, at));
        show(session, updated, () => userView(updated.user, session.terminal.now()));
      }),
    );
/** `quorate user …`. */
export const userCommand = noun('user', 'Users: who may sign in, and what they may do.', [
  userListCommand,
  userCreateCommand,
  userShowCommand,
  userUpdateCommand,
  userRemoveCommand,
  userResetPasswordCommand,
  userUnlockCommand,
]);
