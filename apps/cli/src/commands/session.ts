import { ListSessionsOutputSchema, RevokedSessionsSchema } from '@quorate/core/api/access';
import { sessionsView } from '../view/access';
import { olderLine } from '../view/table';
import { type AddCommand, confirm, show, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';

const sessionListCommand: AddCommand = (run) =>
  withSearch(
    'user, address, browser or ID',
    verb(
      'list',
      'List the sessions of all users, newest first. Without the admin role, use --own to list your own sessions.',
    ),
  )
    .option('--own', 'list only your own sessions')
    .addHelpText(
      'after',
      `
Examples:
  quorate session list
  quorate session list --all --json | jq -r '.sessions[] | select(.userName == "grace").id'`,
    )
    .action(
      run(async (session, options: ListOptions & { readonly own?: boolean }) => {
        const client = await session.connect();
        const all = options.own !== true;
        return showPages(session, options, {
          read: (page) =>
            client.ask(ListSessionsOutputSchema, (api, at) => api.access.sessions.list.query({ ...page, all }, at)),
          join: (before, next) => ({ ...next, sessions: [...before.sessions, ...next.sessions] }),
          view: ({ sessions, nextCursor }) =>
            sessionsView(sessions, session.terminal.now()) + olderLine('session list', nextCursor),
        });
      }),
    );

const sessionRevokeCommand: AddCommand = (run) =>
  verb('revoke', 'Revoke a session. Its user must sign in again.', [
    'quorate session revoke 4v0k8s1c2d',
    'quorate session revoke 4v0k8s1c2d --yes',
  ])
    .argument('<id>', 'session ID, as shown by "quorate session list"')
    .option('--yes', 'skip the confirmation prompt')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes)
          await confirm(session, {
            word: id,
            doing: `revoking session ${id}`,
            act: 'revoke this session',
            done: 'revoked',
          });
        const ended = await client.ask(RevokedSessionsSchema, (api, at) =>
          api.access.sessions.revoke.mutate({ id }, at),
        );
        show(session, ended, () =>
          ended.revoked === 0 ? `session ${id} has already expired or been revoked\n` : `revoked session ${id}\n`,
        );
      }),
    );

/** `quorate session …`. */
export const sessionCommand: AddCommand = (run) =>
  verb('session', 'List and revoke dashboard sessions.')
    .addCommand(sessionListCommand(run))
    .addCommand(sessionRevokeCommand(run));
