import { ListSessionsOutputSchema, RevokedSessionsSchema } from '@quorate/core/api/access';
import { sessionsView } from '../view/access';
import { olderLine } from '../view/table';
import { type AddCommand, confirm, show, verb } from './command';
import { type ListOptions, showPages, withSearch } from './paging';

const sessionListCommand: AddCommand = (run) =>
  withSearch('user, address, browser or id', verb('list', 'List the sessions of all users, newest first; without the role admin, with --own, the own ones.'))
    .option('--own', 'only those of the caller')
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
          read: (page) => client.ask(ListSessionsOutputSchema, (api, at) => api.access.sessions.list.query({ ...page, all }, at)),
          join: (before, next) => ({ ...next, sessions: [...before.sessions, ...next.sessions] }),
          view: ({ sessions, nextCursor }) => sessionsView(sessions, session.terminal.now()) + olderLine('session list', nextCursor),
        });
      }),
    );

const sessionRevokeCommand: AddCommand = (run) =>
  verb('revoke', 'End a session on every replica; whoever uses it has to sign in again. Asks for the id first.', [
    'quorate session revoke 4v0k8s1c2d',
    'quorate session revoke 4v0k8s1c2d --yes',
  ])
    .argument('<id>', 'id of the session, as "quorate session list" shows it')
    .option('--yes', 'do not ask')
    .action(
      run(async (session, options: { yes?: boolean }, [id = '']) => {
        const client = await session.connect();
        if (!options.yes) await confirm(session, { word: id, doing: `ending session ${id}`, act: 'end this session', done: 'ended' });
        const ended = await client.ask(RevokedSessionsSchema, (api, at) => api.access.sessions.revoke.mutate({ id }, at));
        show(session, ended, () => (ended.revoked === 0 ? `session ${id} had ended already\n` : `ended session ${id}\n`));
      }),
    );

/** `quorate session …`. */
export const sessionCommand: AddCommand = (run) =>
  verb('session', 'Sessions of people who signed in on the page.').addCommand(sessionListCommand(run)).addCommand(sessionRevokeCommand(run));
