// Implements `quorate session`, which lists and revokes users' dashboard sessions. The `session` parameter of the
// handlers is unrelated: it is the state of the current CLI invocation.

import { ListSessionsOutputSchema, RevokedSessionsSchema } from '@quorate/core/api/access';
import { formatSessions } from '../view/access';
import { formatNextPageHint } from '../view/table';
import { type CommandFactory, confirm, defineCommand, printResult } from './command';
import { type ListOptions, printPages, withPagingAndSearch } from './paging';

const sessionListCommand: CommandFactory = (run) =>
  withPagingAndSearch(
    'user, address, browser or ID',
    defineCommand(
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
        return printPages(session, options, {
          read: (page) =>
            client.request(ListSessionsOutputSchema, (api, callOptions) =>
              api.access.sessions.list.query({ ...page, all }, callOptions),
            ),
          merge: (previous, next) => ({ ...next, sessions: [...previous.sessions, ...next.sessions] }),
          view: ({ sessions, nextCursor }) =>
            formatSessions(sessions, session.terminal.now()) + formatNextPageHint('session list', nextCursor),
        });
      }),
    );

const sessionRevokeCommand: CommandFactory = (run) =>
  defineCommand('revoke', 'Revoke a session. Its user must sign in again.', [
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
            expected: id,
            operation: `revoking session ${id}`,
            action: 'revoke this session',
            pastParticiple: 'revoked',
          });
        const result = await client.request(RevokedSessionsSchema, (api, callOptions) =>
          api.access.sessions.revoke.mutate({ id }, callOptions),
        );
        printResult(session, result, () =>
          result.revoked === 0 ? `session ${id} has already expired or been revoked\n` : `revoked session ${id}\n`,
        );
      }),
    );

/** The `quorate session` command group. */
export const sessionCommand: CommandFactory = (run) =>
  defineCommand('session', 'List and revoke dashboard sessions.')
    .addCommand(sessionListCommand(run))
    .addCommand(sessionRevokeCommand(run));
