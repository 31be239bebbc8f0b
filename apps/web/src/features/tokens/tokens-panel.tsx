'use client';

import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban, KeyRound } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { useSelection } from '../../components/bulk/selection';
import { useNow } from '../../components/clock';
import { countWords, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { useApi, useTRPC } from '../../lib/api-context';
import { usePreload } from '../../lib/lazy-part';
import { NARROW, useMediaQuery } from '../../lib/use-media-query';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { TokenCards } from './token-cards';
import { revokeTokenDialog } from './token-dialogs';
import { joinTokenPagesQuery, useInvalidateTokens } from './token-queries';
import { sortTokens, tokenStateAt } from './token-state';
import { TokenTable } from './token-table';

type TokensPanelProps = {
  /** Why no token can be revoked now; null when one can. */
  readonly disabledReason: string | null;
};

/** The join tokens and who used them. */
export const TokensPanel = ({ disabledReason }: TokensPanelProps) => {
  const now = useNow();
  const List = useMediaQuery(NARROW) ? TokenCards : TokenTable;
  const api = useApi();
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(joinTokenPagesQuery(trpc, search));
  const [isUnfolded, setIsUnfolded] = useState(false);
  const [revoking, setRevoking] = useState<JoinToken | null>(null);
  usePreload(revokeTokenDialog);
  const tokens = sortTokens(query.data?.pages.flatMap((page) => page.tokens) ?? [], now);
  const selection = useSelection(
    tokens.filter((token) => tokenStateAt(token, now) === 'active'),
    ({ id }) => id,
  );
  // What ends while somebody looks stays in sight.
  const [seenActive] = useState(() => new Set<string>());
  for (const token of tokens) if (tokenStateAt(token, now) === 'active') seenActive.add(token.id);
  const shown = isUnfolded || search !== '' ? tokens : tokens.filter(({ id }) => seenActive.has(id));
  return (
    <Panel title="Join tokens" note={countWords(query.data, { read: tokens.length, search })} flush>
      <ListSearch what="join tokens" placeholder="Token, status or replica name" />
      <BulkBar
        selection={selection}
        noun="token"
        nameOf={({ name, id }) => (name === null ? id : `${name} (${id})`)}
        actions={[
          {
            verb: 'Revoke',
            done: 'revoked',
            icon: Ban,
            word: null,
            consequence: 'The tokens can no longer be used. Replicas that have already joined are not affected.',
            run: ({ id }, once) => api.joinTokens.revoke.mutate({ id }, once),
          },
        ]}
        isNarrowed={search !== ''}
        refusal={disabledReason}
        onSettled={useInvalidateTokens()}
      />
      <ListState
        query={query}
        what="The join tokens"
        isEmpty={tokens.length === 0}
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={KeyRound} title="No join tokens">
              <p>
                A host needs a join token to join the cluster. Each token has a limited number of uses and expires
                automatically. Tokens and their usage history stay in this list for one week.
              </p>
            </Empty>
          )
        }
        more="Show older tokens"
      >
        {shown.length > 0 && (
          <List tokens={shown} selection={selection} disabledReason={disabledReason} onRevoke={setRevoking} />
        )}
        {shown.length < tokens.length && (
          <div className="border-t border-line px-2 py-2">
            <Button size="small" look="quiet" onClick={() => setIsUnfolded(true)}>
              Show {tokens.length - shown.length} inactive {tokens.length - shown.length === 1 ? 'token' : 'tokens'}
            </Button>
          </div>
        )}
      </ListState>
      {revoking && (
        <revokeTokenDialog.Part
          key={revoking.id}
          token={revoking}
          disabledReason={disabledReason}
          onClose={() => setRevoking(null)}
        />
      )}
    </Panel>
  );
};
