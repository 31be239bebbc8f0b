import type { Session } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { LogOut, MonitorSmartphone } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, type Selection, useSelection } from '../../components/bulk/selection';
import { FailureNotice } from '../../components/failure-notice';
import { formatListCount, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import type { PageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { useQueryFlag } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { sessionsQuery, useInvalidateAccess } from './access-queries';
import { getIdsToRevoke, groupSessions, type SessionGroup } from './group-sessions';
import { useRevokeSessions } from './use-revoke-sessions';
import { RevokeSessionsDialog } from './user-dialogs';

const methodLabels = {
  password: 'password',
  'password+two-factor': 'password and 2FA',
  passkey: 'passkey',
  oidc: 'single sign-on',
  setup: 'setup secret',
} as const satisfies Record<Session['method'], string>;

const userFilters = [
  { value: 'all', label: 'All users' },
  { value: 'own', label: 'Only mine' },
] as const;

type SessionsPanelProps = Pick<PageContext, 'disabledReason' | 'currentUser'>;

/** Lists active sessions by user and lets the user revoke them. Only administrators see other users' sessions. */
export const SessionsPanel = ({ disabledReason, currentUser }: SessionsPanelProps) => {
  const isAdmin = currentUser.role === 'admin';
  const [isOwnOnly, setIsOwnOnly] = useQueryFlag('own');
  const userFilter = isOwnOnly ? 'own' : 'all';
  const search = useSearch();
  const query = useInfiniteQuery(sessionsQuery(useTRPC(), isAdmin && userFilter === 'all', search));
  const session = useSessionState();
  const selfId = session.phase === 'signed-in' ? (session.user?.id ?? null) : null;
  const [groupToRevoke, setGroupToRevoke] = useState<SessionGroup | null>(null);
  const sessions = query.data?.pages.flatMap((page) => page.sessions) ?? [];
  const selection = useSelection(
    sessions.filter(({ isCurrent }) => !isCurrent),
    ({ id }) => id,
  );
  return (
    <Panel
      title={isAdmin ? 'Sessions' : 'Your sessions'}
      note={formatListCount(query.data, { read: sessions.length, search })}
      actions={
        isAdmin ? (
          <Segmented
            label="Sessions to show"
            segments={userFilters}
            value={userFilter}
            onChange={(value) => setIsOwnOnly(value === 'own')}
          />
        ) : undefined
      }
      flush
    >
      <ListSearch itemsName="sessions" placeholder="User, IP address or browser" />
      <RevokeSessionsBar selection={selection} isFiltered={search !== ''} disabledReason={disabledReason} />
      <ListState
        query={query}
        subject="The sessions"
        isEmpty={sessions.length === 0}
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={MonitorSmartphone} title="No active sessions">
              <p>A session is created when a user signs in. API clients that use a token do not have sessions.</p>
            </Empty>
          )
        }
        loadMoreLabel="Show older sessions"
      >
        {groupSessions(sessions, selfId).map((group) => (
          <section
            key={group.userId}
            aria-label={`Sessions of ${group.userName}`}
            className="border-b border-line last:border-b-0"
          >
            <div className="flex flex-wrap items-center justify-between gap-2 bg-raised/60 px-4 py-1.5">
              <h3 className="font-semibold wrap-anywhere">
                {group.userName}
                {group.userId === selfId && <span className="ml-2 text-xs font-medium text-accent">you</span>}
              </h3>
              <Button
                size="small"
                variant="quiet-danger"
                aria-label={`Revoke all sessions of ${group.userName}…`}
                disabledReason={disabledReason}
                onClick={() => setGroupToRevoke(group)}
              >
                Revoke all…
              </Button>
            </div>
            <ul aria-label={`Sessions of ${group.userName}`} className="divide-y divide-line">
              {group.sessions.map((userSession) => (
                <li key={userSession.id}>
                  <Selectable
                    selection={selection}
                    item={userSession.isCurrent ? null : userSession}
                    name={formatSessionName(userSession)}
                  >
                    <SessionRow session={userSession} disabledReason={disabledReason} />
                  </Selectable>
                </li>
              ))}
            </ul>
          </section>
        ))}
      </ListState>
      {groupToRevoke && (
        <RevokeSessionsDialog
          userName={groupToRevoke.userName}
          sessionIds={getIdsToRevoke(groupToRevoke.sessions)}
          disabledReason={disabledReason}
          isSelf={groupToRevoke.userId === selfId}
          onClose={() => setGroupToRevoke(null)}
        />
      )}
    </Panel>
  );
};

const formatSessionName = ({ userName, agent, from }: Session): string => `${userName}: ${agent} from ${from}`;

/** The bulk action bar that revokes the selected sessions. */
const RevokeSessionsBar = (props: {
  readonly selection: Selection<Session>;
  readonly isFiltered: boolean;
  readonly disabledReason: string | null;
}) => {
  const { access } = useApi();
  const consequence = 'The users of these sessions must sign in again. Your current session is not affected.';
  return (
    <BulkBar
      {...props}
      noun="session"
      getName={formatSessionName}
      actions={[
        {
          verb: 'Revoke',
          done: 'revoked',
          icon: LogOut,
          word: null,
          consequence,
          run: ({ id }, idempotency) => access.sessions.revoke.mutate({ id }, idempotency),
        },
      ]}
      onSettled={useInvalidateAccess()}
    />
  );
};

const SessionRow = ({
  session,
  disabledReason,
}: {
  readonly session: Session;
  readonly disabledReason: string | null;
}) => {
  const revocation = useRevokeSessions();
  return (
    <div className="flex flex-col gap-2 px-4 py-2.5">
      <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
        <div className="flex min-w-0 grow flex-col">
          <span className="font-medium wrap-anywhere">
            {session.agent} <span className="font-normal text-soft">from {session.from}</span>
          </span>
          <span className="flex flex-wrap gap-x-3 gap-y-2.5 text-xs text-soft">
            <span className="inline-flex gap-1">
              Signed in <RelativeTime at={session.createdAt} /> with {methodLabels[session.method]}
            </span>
            <span className="inline-flex gap-1">
              Last active <RelativeTime at={session.lastUsedAt} />
            </span>
            <span className="inline-flex gap-1">
              Times out <RelativeTime at={session.idleExpiresAt} isDeadline />
            </span>
          </span>
        </div>
        {session.isCurrent ? (
          <span className="text-xs font-medium text-accent">Current session</span>
        ) : (
          <Button
            size="small"
            variant="quiet-danger"
            aria-label={`Revoke the session of ${session.userName} from ${session.from}`}
            disabledReason={disabledReason}
            busy={revocation.isPending}
            onClick={() => revocation.mutate([session.id])}
          >
            Revoke
          </Button>
        )}
      </div>
      {revocation.failure && <FailureNotice failure={revocation.failure} errorTitle="Failed to revoke the session" />}
    </div>
  );
};
