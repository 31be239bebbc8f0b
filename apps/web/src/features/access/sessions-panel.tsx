'use client';

import type { Session } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { LogOut, MonitorSmartphone } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, type Selection, useSelection } from '../../components/bulk/selection';
import { FailureNotice } from '../../components/failure-notice';
import type { Frame } from '../../components/frame';
import { countWords, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { Segmented } from '../../ui/segmented';
import { sessionsQuery, useInvalidateAccess } from './access-queries';
import { groupSessions, idsToEnd, type SessionGroup } from './group-sessions';
import { useEndSessions } from './use-end-sessions';
import { EndSessionsDialog } from './user-dialogs';

const methodWords = {
  password: 'password',
  'password+second-factor': 'password and 2FA',
  passkey: 'passkey',
  oidc: 'single sign-on',
  setup: 'setup secret',
} as const satisfies Record<Session['method'], string>;

const ranges = [
  { value: 'all', label: 'All users' },
  { value: 'own', label: 'Only mine' },
] as const;

type SessionsPanelProps = Pick<Frame, 'refusal' | 'reader'>;

/** Who is signed in, where. Administrators see everybody. */
export const SessionsPanel = ({ refusal, reader }: SessionsPanelProps) => {
  const isAdmin = reader.role === 'admin';
  const [range, setRange] = useState<'all' | 'own'>('all');
  const search = useSearch();
  const query = useInfiniteQuery(sessionsQuery(useTRPC(), isAdmin && range === 'all', search));
  const session = useSessionState();
  const selfId = session.phase === 'signed-in' ? (session.user?.id ?? null) : null;
  const [ending, setEnding] = useState<SessionGroup | null>(null);
  const sessions = query.data?.pages.flatMap((page) => page.sessions) ?? [];
  const selection = useSelection(
    sessions.filter(({ isCurrent }) => !isCurrent),
    ({ id }) => id,
  );
  return (
    <Panel
      title={isAdmin ? 'Sessions' : 'Your sessions'}
      note={countWords(query.data, { read: sessions.length, search })}
      actions={
        isAdmin ? <Segmented label="Sessions to show" segments={ranges} value={range} onChange={setRange} /> : undefined
      }
      flush
    >
      <ListSearch what="sessions" placeholder="User, IP address or browser" />
      <EndMany selection={selection} isNarrowed={search !== ''} refusal={refusal} />
      <ListState
        query={query}
        what="The sessions"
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
        more="Show older sessions"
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
                look="quiet-danger"
                aria-label={`Revoke all sessions of ${group.userName}…`}
                disabledReason={refusal}
                onClick={() => setEnding(group)}
              >
                Revoke all…
              </Button>
            </div>
            <ul aria-label={`Sessions of ${group.userName}`} className="divide-y divide-line">
              {group.sessions.map((one) => (
                <li key={one.id}>
                  <Selectable selection={selection} item={one.isCurrent ? null : one} name={nameOf(one)}>
                    <SessionRow session={one} refusal={refusal} />
                  </Selectable>
                </li>
              ))}
            </ul>
          </section>
        ))}
      </ListState>
      {ending && (
        <EndSessionsDialog
          userName={ending.userName}
          sessionIds={idsToEnd(ending.sessions)}
          refusal={refusal}
          isSelf={ending.userId === selfId}
          onClose={() => setEnding(null)}
        />
      )}
    </Panel>
  );
};

const nameOf = ({ userName, agent, from }: Session): string => `${userName}: ${agent} from ${from}`;

const EndMany = (bar: {
  readonly selection: Selection<Session>;
  readonly isNarrowed: boolean;
  readonly refusal: string | null;
}) => {
  const { access } = useApi();
  const consequence = 'The users of these sessions must sign in again. Your current session is not affected.';
  return (
    <BulkBar
      {...bar}
      noun="session"
      nameOf={nameOf}
      actions={[
        {
          verb: 'Revoke',
          done: 'revoked',
          icon: LogOut,
          word: null,
          consequence,
          run: ({ id }, once) => access.sessions.revoke.mutate({ id }, once),
        },
      ]}
      onSettled={useInvalidateAccess()}
    />
  );
};

const SessionRow = ({ session, refusal }: { readonly session: Session; readonly refusal: string | null }) => {
  const ending = useEndSessions();
  return (
    <div className="flex flex-col gap-2 px-4 py-2.5">
      <div className="flex flex-wrap items-center gap-x-4 gap-y-1">
        <div className="flex min-w-0 grow flex-col">
          <span className="font-medium wrap-anywhere">
            {session.agent} <span className="font-normal text-soft">from {session.from}</span>
          </span>
          <span className="flex flex-wrap gap-x-3 gap-y-2.5 text-xs text-soft">
            <span className="inline-flex gap-1">
              Signed in <RelativeTime at={session.createdAt} /> with {methodWords[session.method]}
            </span>
            <span className="inline-flex gap-1">
              Last active <RelativeTime at={session.lastUsedAt} />
            </span>
            <span className="inline-flex gap-1">
              Times out <RelativeTime at={session.idleExpiresAt} />
            </span>
          </span>
        </div>
        {session.isCurrent ? (
          <span className="text-xs font-medium text-accent">Current session</span>
        ) : (
          <Button
            size="small"
            look="quiet-danger"
            aria-label={`Revoke the session of ${session.userName} from ${session.from}`}
            disabledReason={refusal}
            busy={ending.isPending}
            onClick={() => ending.mutate([session.id])}
          >
            Revoke
          </Button>
        )}
      </div>
      {ending.failure && <FailureNotice failure={ending.failure} what="Failed to revoke the session" />}
    </div>
  );
};
