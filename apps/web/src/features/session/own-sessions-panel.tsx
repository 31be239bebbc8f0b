'use client';

import type { Session } from '@quorate/core/api/access';
import { useQuery, useQueryClient } from '@tanstack/react-query';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useTRPC } from '../../lib/api-context';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';

const methodWords = {
  password: 'password',
  'password+second-factor': 'password and 2FA',
  passkey: 'passkey',
  oidc: 'single sign-on',
  setup: 'setup secret',
} as const satisfies Record<Session['method'], string>;

/** Where the reader is signed in; each can be ended from here. */
export const OwnSessionsPanel = ({ refusal }: { readonly refusal: string | null }) => {
  const session = useSession();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const query = useQuery(trpc.access.sessions.list.queryOptions({ all: false }));
  const [ending, setEnding] = useState<string | null>(null);
  const revoke = useChange({
    run: (input: { id: string }, once) => session.api.access.sessions.revoke.mutate(input, once),
    onSettled: () => queryClient.invalidateQueries(trpc.access.sessions.pathFilter()),
  });
  const endAll = useChange({ run: () => session.end(true) });
  return (
    <Panel
      title="Your sessions"
      note={query.data ? query.data.sessions.length : undefined}
      actions={
        <Button
          size="small"
          look="quiet-danger"
          disabledReason={refusal}
          busy={endAll.isPending}
          onClick={() => endAll.mutate()}
        >
          Sign out everywhere
        </Button>
      }
      flush
    >
      <ListState query={query} what="Your sessions" isEmpty={query.data === undefined}>
        {revoke.failure && (
          <div className="p-4">
            <FailureNotice failure={revoke.failure} what="Failed to revoke the session" />
          </div>
        )}
        <ul aria-label="Your sessions" className="divide-y divide-line">
          {query.data?.sessions.map((one) => (
            <li key={one.id} className="flex flex-wrap items-center gap-x-4 gap-y-1 px-4 py-2.5">
              <div className="flex min-w-0 grow flex-col">
                <span className="font-medium wrap-anywhere">
                  {one.agent} <span className="font-normal text-soft">from {one.from}</span>
                </span>
                <span className="flex flex-wrap gap-x-3 text-xs text-soft">
                  <span className="inline-flex gap-1">
                    Signed in <RelativeTime at={one.createdAt} />
                  </span>
                  <span className="inline-flex gap-1">
                    Last active <RelativeTime at={one.lastUsedAt} />
                  </span>
                  <span>Method: {methodWords[one.method]}</span>
                </span>
              </div>
              {one.isCurrent ? (
                <span className="text-xs font-medium text-accent">Current session</span>
              ) : (
                <Button
                  size="small"
                  look="quiet-danger"
                  disabledReason={refusal}
                  busy={revoke.isPending && ending === one.id}
                  onClick={() => {
                    setEnding(one.id);
                    revoke.mutate({ id: one.id });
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
