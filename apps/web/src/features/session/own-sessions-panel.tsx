import type { Session } from '@quorate/core/api/access';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { useSession } from '../../lib/session/session-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const methodLabels = {
  password: 'password',
  'password+two-factor': 'password and 2FA',
  passkey: 'passkey',
  oidc: 'single sign-on',
  setup: 'setup secret',
} as const satisfies Record<Session['method'], string>;

/** Lists the current user's sessions on the Account page. The user can revoke one session or sign out everywhere. */
export const OwnSessionsPanel = ({ disabledReason }: { readonly disabledReason: string | null }) => {
  const session = useSession();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const query = useQuery(trpc.access.sessions.list.queryOptions({ all: false }));
  const [revokingId, setRevokingId] = useState<string | null>(null);
  const revoke = useApiMutation({
    run: session.api.access.sessions.revoke.mutate,
    onSettled: () => queryClient.invalidateQueries(trpc.access.sessions.pathFilter()),
  });
  const signOutEverywhere = useApiMutation({ run: () => session.end(true) });
  return (
    <Panel
      title="Your sessions"
      note={query.data ? query.data.sessions.length : undefined}
      actions={
        <Button
          size="small"
          variant="quiet-danger"
          disabledReason={disabledReason}
          busy={signOutEverywhere.isPending}
          onClick={() => signOutEverywhere.mutate()}
        >
          Sign out everywhere
        </Button>
      }
      flush
    >
      <ListState query={query} subject="Your sessions" isEmpty={query.data === undefined}>
        {revoke.failure && (
          <div className="p-4">
            <FailureNotice failure={revoke.failure} errorTitle="Failed to revoke the session" />
          </div>
        )}
        <ul aria-label="Your sessions" className="divide-y divide-line">
          {query.data?.sessions.map((userSession) => (
            <li key={userSession.id} className="flex flex-wrap items-center gap-x-4 gap-y-1 px-4 py-2.5">
              <div className="flex min-w-0 grow flex-col">
                <span className="font-medium wrap-anywhere">
                  {userSession.agent} <span className="font-normal text-soft">from {userSession.from}</span>
                </span>
                <span className="flex flex-wrap gap-x-3 text-xs text-soft">
                  <span className="inline-flex gap-1">
                    Signed in <RelativeTime at={userSession.createdAt} />
                  </span>
                  <span className="inline-flex gap-1">
                    Last active <RelativeTime at={userSession.lastUsedAt} />
                  </span>
                  <span>Method: {methodLabels[userSession.method]}</span>
                </span>
              </div>
              {userSession.isCurrent ? (
                <span className="text-xs font-medium text-accent">Current session</span>
              ) : (
                <Button
                  size="small"
                  variant="quiet-danger"
                  disabledReason={disabledReason}
                  busy={revoke.isPending && revokingId === userSession.id}
                  onClick={() => {
                    setRevokingId(userSession.id);
                    revoke.mutate({ id: userSession.id });
                  }}
                >
                  Revoke
                </Button>
              )}
            </li>
          ))}
        </ul>
      </ListState>
    </Panel>
  );
};
