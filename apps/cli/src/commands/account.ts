import {
  BeginSecondFactorOutputSchema,
  RecoveryCodesOutputSchema,
  RevokedSessionsSchema,
} from '@quorate/core/api/access';
import { ListPasskeysOutputSchema, type Passkey, PasskeyOutputSchema } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import { formatTime } from '@quorate/core/text/format';
import { z } from 'zod';
import { type PersonOptions, readPerson, withPerson } from '../context/person';
import { signInTo } from '../context/sign-in';
import { recoveryCodesView } from '../view/access';
import { table } from '../view/table';
import { count } from '../view/words';
import { type AddCommand, askNewPassword, confirm, noun, show, verb } from './command';
import { showSecret } from './show-secret';

const accountPasswordCommand: AddCommand = (run) =>
  withPerson(
    verb(
      'password',
      'Change your password, including a temporary one. Also revokes your other sessions and removes your passkeys.',
    ),
  )
    .addHelpText(
      'after',
      `
With --password-stdin, the first line is the current password and the second line is the new password.

Examples:
  quorate account password --user ada
  printf '%s\\n%s\\n' "$OLD" "$NEW" | quorate account password --user ada --password-stdin`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { person, lines } = await readPerson(session, options, ['new password']);
        const next = lines[0] ?? (await askNewPassword(session));
        const changed = await signInTo(session, person, ({ client }) =>
          client.ask(RevokedSessionsSchema, (api, at) =>
            api.account.changePassword.mutate({ current: person.password, next }, at),
          ),
        );
        show(
          session,
          changed,
          () => `changed the password of ${person.userName} and revoked ${count(changed.revoked, 'other session')}\n`,
        );
      }),
    );

type SignInArguments = Parameters<typeof signInTo<z.output<typeof RecoveryCodesOutputSchema>>>;

/** Signs in, lets `create` generate recovery codes, and prints them. */
const showRecoveryCodes = (...[session, person, create]: SignInArguments): Promise<void> =>
  showSecret(session, {
    create: () => signInTo(session, person, create),
    view: ({ recoveryCodes }) => recoveryCodesView(recoveryCodes),
    recover: () =>
      `Your authenticator app works, but you have no usable recovery codes. Run "quorate account 2fa recovery-codes --user ${person.userName}".`,
  });

const accountSecondFactorCodesCommand: AddCommand = (run) =>
  withPerson(
    verb(
      'recovery-codes',
      'Generate new 2FA recovery codes and invalidate the previous codes. The new codes are shown only once.',
    ),
  )
    .addHelpText(
      'after',
      `
Examples:
  quorate account 2fa recovery-codes --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { person } = await readPerson(session, options);
        await showRecoveryCodes(session, person, ({ client }) =>
          client.ask(RecoveryCodesOutputSchema, (api, at) =>
            api.account.newRecoveryCodes.mutate({ password: person.password }, at),
          ),
        );
      }),
    );

const accountSecondFactorDisableCommand: AddCommand = (run) =>
  withPerson(verb('disable', 'Disable two-factor authentication (2FA) for your account.'))
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
Examples:
  quorate account 2fa disable --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }) => {
        const { person } = await readPerson(session, options);
        const { userName, password } = person;
        const act = 'disable two-factor authentication';
        if (!options.yes)
          await confirm(session, {
            word: userName,
            doing: 'disabling two-factor authentication',
            act,
            done: 'changed',
          });
        await signInTo(session, person, ({ client }) =>
          client.ask(z.unknown(), (api, at) => api.account.disableTwoFactor.mutate({ password }, at)),
        );
        show(session, { removed: true }, () => `disabled two-factor authentication for ${userName}\n`);
      }),
    );

const accountSecondFactorEnableCommand: AddCommand = (run) =>
  withPerson(
    verb('enable', 'Enable two-factor authentication (2FA) for your account with an authenticator app (TOTP).'),
  )
    .addHelpText(
      'after',
      `
Requires an interactive terminal. Add the displayed secret to your authenticator app, then enter the code that the app shows.

Examples:
  quorate account 2fa enable --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { terminal, signal } = session;
        if (!terminal.canAsk)
          throw new AppError('INVALID_INPUT', {
            message: 'enabling 2FA requires an interactive terminal',
            hint: 'Run the command in a terminal, or enable 2FA in the dashboard.',
          });
        const { person } = await readPerson(session, options);
        await showRecoveryCodes(session, person, async ({ client }) => {
          const begun = await client.ask(BeginSecondFactorOutputSchema, (api, at) =>
            api.account.enableTwoFactor.mutate({ password: person.password }, at),
          );
          terminal.err(`Add this secret to your authenticator app:\n\n  ${begun.secret}\n  ${begun.uri}\n\n`);
          const code = (await terminal.ask('Authenticator code: ', signal)).trim();
          return client.ask(RecoveryCodesOutputSchema, (api, at) => api.account.confirmTwoFactor.mutate({ code }, at));
        });
      }),
    );

const accountUnlinkCommand: AddCommand = (run) =>
  withPerson(
    verb(
      'unlink',
      'Unlink your account from the single sign-on (SSO) identity provider. Also revokes your other sessions.',
    ),
  )
    .option('--yes', 'skip the confirmation prompt')
    .addHelpText(
      'after',
      `
To link an account, use the Account page of the dashboard.

Examples:
  quorate account unlink --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }) => {
        const { person } = await readPerson(session, options);
        const { userName, password } = person;
        const act = 'unlink the identity provider';
        if (!options.yes)
          await confirm(session, { word: userName, doing: 'unlinking the identity provider', act, done: 'changed' });
        const removed = await signInTo(session, person, ({ client }) =>
          client.ask(RevokedSessionsSchema, (api, at) => api.account.removeIdentityLink.mutate({ password }, at)),
        );
        show(
          session,
          removed,
          () =>
            `unlinked ${userName} from the identity provider and revoked ${count(removed.revoked, 'other session')}\n`,
        );
      }),
    );

const PASSKEY_ID = ['<id>', 'passkey ID, as shown by "quorate account passkey list"'] as const;

const passkeyListCommand: AddCommand = (run) =>
  withPerson(verb('list', 'List your passkeys.', ['quorate account passkey list --user ada'])).action(
    run(async (session, options: PersonOptions) => {
      const { person } = await readPerson(session, options);
      const all = await signInTo(session, person, ({ client }) =>
        client.ask(ListPasskeysOutputSchema, (api, at) => api.account.passkeys.list.query(undefined, at)),
      );
      const columns = [
        { title: 'ID', cell: ({ id }: Passkey) => id },
        { title: 'NAME', cell: ({ name }: Passkey) => name },
        { title: 'DOMAIN', cell: ({ rpId }: Passkey) => rpId },
        {
          title: 'LAST USED',
          cell: ({ lastUsedAt }: Passkey) => (lastUsedAt === null ? 'never' : formatTime(lastUsedAt)),
        },
      ];
      show(session, all, () =>
        all.passkeys.length === 0
          ? `${person.userName} has no passkeys\n`
          : table(columns, all.passkeys, session.terminal),
      );
    }),
  );

const passkeyRenameCommand: AddCommand = (run) =>
  withPerson(
    verb('rename', 'Rename one of your passkeys.', [
      'quorate account passkey rename 5f1c09a2b7d4 "old laptop" --user ada',
    ]),
  )
    .argument(...PASSKEY_ID)
    .argument('<name>', 'new name of the passkey')
    .action(
      run(async (session, options: PersonOptions, [id = '', name = '']) => {
        const { person } = await readPerson(session, options);
        const renamed = await signInTo(session, person, ({ client }) =>
          client.ask(PasskeyOutputSchema, (api, at) => api.account.passkeys.rename.mutate({ id, name }, at)),
        );
        show(session, renamed, () => `renamed passkey ${id} to ${renamed.passkey.name}\n`);
      }),
    );

const passkeyRemoveCommand: AddCommand = (run) =>
  withPerson(verb('delete', 'Delete one of your passkeys.', ['quorate account passkey delete 5f1c09a2b7d4 --user ada']))
    .argument(...PASSKEY_ID)
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }, [id = '']) => {
        const { person } = await readPerson(session, options);
        if (!options.yes)
          await confirm(session, {
            word: id,
            doing: 'deleting a passkey',
            act: 'delete this passkey',
            done: 'changed',
          });
        await signInTo(session, person, ({ client }) =>
          client.ask(z.unknown(), (api, at) =>
            api.account.passkeys.remove.mutate({ id, password: person.password }, at),
          ),
        );
        show(
          session,
          { removed: true },
          () => `deleted passkey ${id}; existing sessions remain valid until they expire or are revoked\n`,
        );
      }),
    );

const passkeyCommand = noun(
  'passkey',
  'Manage your passkeys. To add a passkey, use the Account page of the dashboard.',
  [passkeyListCommand, passkeyRenameCommand, passkeyRemoveCommand],
);

/** `quorate account …`: each command signs in with the password for as long as it runs; an API token may not do these things. */
export const accountCommand: AddCommand = (run) => {
  const secondFactor = verb('2fa', 'Manage two-factor authentication (2FA) for your account.');
  for (const add of [
    accountSecondFactorEnableCommand,
    accountSecondFactorDisableCommand,
    accountSecondFactorCodesCommand,
  ])
    secondFactor.addCommand(add(run));
  return verb(
    'account',
    'Manage your own password, two-factor authentication (2FA), passkeys and single sign-on (SSO) link.',
  )
    .addCommand(accountPasswordCommand(run))
    .addCommand(secondFactor)
    .addCommand(passkeyCommand(run))
    .addCommand(accountUnlinkCommand(run));
};
