import { BeginSecondFactorOutputSchema, RecoveryCodesOutputSchema, RevokedSessionsSchema } from '@quorate/core/api/access';
import { ListPasskeysOutputSchema, type Passkey, PasskeyOutputSchema } from '@quorate/core/api/passkeys';
import { AppError } from '@quorate/core/errors/app-error';
import { z } from 'zod';
import { type PersonOptions, readPerson, withPerson } from '../context/person';
import { signInTo } from '../context/sign-in';
import { recoveryCodesView } from '../view/access';
import { table } from '../view/table';
import { type AddCommand, askNewPassword, confirm, noun, show, verb } from './command';
import { showSecret } from './show-secret';

const accountPasswordCommand: AddCommand = (run) =>
  withPerson(verb('password', 'Change your password, also one that was reset. Ends all your other sessions, and removes your passkeys.'))
    .addHelpText(
      'after',
      `
With --password-stdin the present password is the first line, the new one the second.

Examples:
  quorate account password --user ada
  printf '%s\\n%s\\n' "$OLD" "$NEW" | quorate account password --user ada --password-stdin`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { person, lines } = await readPerson(session, options, ['new password']);
        const next = lines[0] ?? (await askNewPassword(session));
        const changed = await signInTo(session, person, ({ client }) =>
          client.ask(RevokedSessionsSchema, (api, at) => api.account.changePassword.mutate({ current: person.password, next }, at)),
        );
        show(session, changed, () => `the password of ${person.userName} is changed; ${changed.revoked} other sessions ended\n`);
      }),
    );

type SignInArguments = Parameters<typeof signInTo<z.output<typeof RecoveryCodesOutputSchema>>>;

/** Signs in, lets `create` generate recovery codes, and prints them. */
const showRecoveryCodes = (...[session, person, create]: SignInArguments): Promise<void> =>
  showSecret(session, {
    create: () => signInTo(session, person, create),
    view: ({ recoveryCodes }) => recoveryCodesView(recoveryCodes),
    recover: () =>
      `Your authenticator app works, but you have no usable recovery codes. Run "quorate account second-factor recovery-codes --user ${person.userName}".`,
  });

const accountSecondFactorCodesCommand: AddCommand = (run) =>
  withPerson(verb('recovery-codes', 'Replace all your recovery codes; the former ones are no good any more. Shown only this once.'))
    .addHelpText(
      'after',
      `
Examples:
  quorate account second-factor recovery-codes --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { person } = await readPerson(session, options);
        await showRecoveryCodes(session, person, ({ client }) =>
          client.ask(RecoveryCodesOutputSchema, (api, at) => api.account.newRecoveryCodes.mutate({ password: person.password }, at)),
        );
      }),
    );

const accountSecondFactorDisableCommand: AddCommand = (run) =>
  withPerson(verb('disable', 'Remove the second factor of your account. Asks for your name first.'))
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
Examples:
  quorate account second-factor disable --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }) => {
        const { person } = await readPerson(session, options);
        const { userName, password } = person;
        const act = 'sign in with the password alone from now on';
        if (!options.yes) await confirm(session, { word: userName, doing: 'removing the second factor', act, done: 'removed' });
        await signInTo(session, person, ({ client }) => client.ask(z.unknown(), (api, at) => api.account.disableTwoFactor.mutate({ password }, at)));
        show(session, { removed: true }, () => `${userName} signs in with the password alone\n`);
      }),
    );

const accountSecondFactorEnableCommand: AddCommand = (run) =>
  withPerson(verb('enable', 'Add a second factor to your account: a secret for the authenticator app, confirmed with its first code.'))
    .addHelpText(
      'after',
      `
Needs somebody at the terminal, to put the secret into the app and type what it shows.

Examples:
  quorate account second-factor enable --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions) => {
        const { terminal, signal } = session;
        if (!terminal.canAsk) throw new AppError('INVALID_INPUT', { message: 'there is nobody at the terminal', hint: 'Do it at a terminal, or on the page.' });
        const { person } = await readPerson(session, options);
        await showRecoveryCodes(session, person, async ({ client }) => {
          const begun = await client.ask(BeginSecondFactorOutputSchema, (api, at) => api.account.enableTwoFactor.mutate({ password: person.password }, at));
          terminal.err(`Put this secret into the authenticator app:\n\n  ${begun.secret}\n  ${begun.uri}\n\n`);
          const code = (await terminal.ask('Code that it shows: ', signal)).trim();
          return client.ask(RecoveryCodesOutputSchema, (api, at) => api.account.confirmTwoFactor.mutate({ code }, at));
        });
      }),
    );

const accountUnlinkCommand: AddCommand = (run) =>
  withPerson(verb('unlink', 'Remove the link between your account and the identity provider. Ends all your other sessions.'))
    .option('--yes', 'do not ask')
    .addHelpText(
      'after',
      `
A link is made in a browser: on the page "Sign-in security" of the dashboard.

Examples:
  quorate account unlink --user ada`,
    )
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }) => {
        const { person } = await readPerson(session, options);
        const { userName, password } = person;
        const act = 'sign in with the password alone from now on';
        if (!options.yes) await confirm(session, { word: userName, doing: 'removing the link', act, done: 'removed' });
        const removed = await signInTo(session, person, ({ client }) =>
          client.ask(RevokedSessionsSchema, (api, at) => api.account.removeIdentityLink.mutate({ password }, at)),
        );
        show(session, removed, () => `${userName} signs in with the password alone; ${removed.revoked} other sessions ended\n`);
      }),
    );

const PASSKEY_ID = ['<id>', 'as "quorate account passkey list" shows it'] as const;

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
        { title: 'WORKS AT', cell: ({ rpId }: Passkey) => rpId },
        { title: 'LAST USED', cell: ({ lastUsedAt }: Passkey) => lastUsedAt ?? 'never' },
      ];
      show(session, all, () => (all.passkeys.length === 0 ? `${person.userName} has no passkeys\n` : table(columns, all.passkeys, session.terminal)));
    }),
  );

const passkeyRenameCommand: AddCommand = (run) =>
  withPerson(verb('rename', 'Give a passkey of yours another name.', ['quorate account passkey rename 5f1c09a2b7d4 "old laptop" --user ada']))
    .argument(...PASSKEY_ID)
    .argument('<name>', 'what you know it by')
    .action(
      run(async (session, options: PersonOptions, [id = '', name = '']) => {
        const { person } = await readPerson(session, options);
        const renamed = await signInTo(session, person, ({ client }) =>
          client.ask(PasskeyOutputSchema, (api, at) => api.account.passkeys.rename.mutate({ id, name }, at)),
        );
        show(session, renamed, () => `the passkey ${id} is called ${renamed.passkey.name}\n`);
      }),
    );

const passkeyRemoveCommand: AddCommand = (run) =>
  withPerson(verb('delete', 'Remove a passkey of yours. Asks for its id first.', ['quorate account passkey remove 5f1c09a2b7d4 --user ada']))
    .argument(...PASSKEY_ID)
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: PersonOptions & { readonly yes?: boolean }, [id = '']) => {
        const { person } = await readPerson(session, options);
        if (!options.yes) await confirm(session, { word: id, doing: 'removing a passkey', act: 'remove this passkey', done: 'removed' });
        await signInTo(session, person, ({ client }) =>
          client.ask(z.unknown(), (api, at) => api.account.passkeys.remove.mutate({ id, password: person.password }, at)),
        );
        show(session, { removed: true }, () => `the passkey ${id} opens nothing any more; sessions that began with it go on until they are ended\n`);
      }),
    );

const passkeyCommand = noun('passkey', 'Your passkeys. One is added in a browser, on the page "Sign-in security".', [
  passkeyListCommand,
  passkeyRenameCommand,
  passkeyRemoveCommand,
]);

/** `quorate account …`: each command signs in with the password for as long as it runs; an API token may not do these things. */
export const accountCommand: AddCommand = (run) => {
  const secondFactor = verb('2fa', 'The second factor of your account: codes of an authenticator app.');
  for (const add of [accountSecondFactorEnableCommand, accountSecondFactorDisableCommand, accountSecondFactorCodesCommand]) secondFactor.addCommand(add(run));
  return verb('account', 'Your own account: password, second factor, passkeys, link to the identity provider.')
    .addCommand(accountPasswordCommand(run))
    .addCommand(secondFactor)
    .addCommand(passkeyCommand(run))
    .addCommand(accountUnlinkCommand(run));
};
