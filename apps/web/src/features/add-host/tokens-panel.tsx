import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { useSelection } from '../../components/bulk/selection';
import { useNow } from '../../components/clock';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { formatListCount, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { useApi, useTRPC } from '../../lib/api-context';
import { formatPlural } from '../../lib/format';
import { useQueryFlag } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { joinTokenPagesQuery, tokenFilters, useInvalidateTokens } from './token-queries';
import { getJoinTokenState, sortTokens } from './token-state';
import { TokenTable } from './token-table';

type RevokeTokenDialogProps = {
  readonly token: JoinToken;
  /** The reason why the token cannot be revoked now, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

type TokensPanelProps = {
  /** The reason why no token can be revoked now, or null. */
  readonly disabledReason: string | null;
};

/** Lists the join tokens and their uses. Inactive tokens are hidden until the user expands the list or searches. */
export const TokensPanel = ({ disabledReason }: TokensPanelProps) => {
  const now = useNow();
  const api = useApi();
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(joinTokenPagesQuery(trpc, search));
  const [showInactive, setShowInactive] = useQueryFlag('inactive');
  const [tokenToRevoke, setTokenToRevoke] = useState<JoinToken | null>(null);
  const tokens = sortTokens(query.data?.pages.flatMap((page) => page.tokens) ?? [], now);
  const selection = useSelection(
    tokens.filter((token) => getJoinTokenState(token, now) === 'active'),
    ({ id }) => id,
  );
  // A token that becomes inactive while the page is open stays visible.
  const [seenActive] = useState(() => new Set<string>());
  for (const token of tokens) if (getJoinTokenState(token, now) === 'active') seenActive.add(token.id);
  const visibleTokens = showInactive || search !== '' ? tokens : tokens.filter(({ id }) => seenActive.has(id));
  return (
    <Panel title="Join tokens" note={formatListCount(query.data, { read: tokens.length, search })} flush>
      <ListSearch itemsName="join tokens" placeholder="Token, status or host name" />
      <BulkBar
        selection={selection}
        noun="token"
        getName={({ name, id }) => (name === null ? id : `${name} (${id})`)}
        actions={[
          {
            verb: 'Revoke',
            done: 'revoked',
            icon: Ban,
            word: null,
            consequence: 'The tokens can no longer be used. Hosts that have already joined are not affected.',
            run: ({ id }, idempotency) => api.joinTokens.revoke.mutate({ id }, idempotency),
          },
        ]}
        isFiltered={search !== ''}
        disabledReason={disabledReason}
        onSettled={useInvalidateTokens()}
      />
      <ListState
        query={query}
        subject="The join tokens"
        isEmpty={tokens.length === 0}
        empty={search !== '' ? <NothingFound search={search} /> : <p className="px-4 py-3 text-soft">No join tokens</p>}
        loadMoreLabel="Show older tokens"
      >
        {visibleTokens.length > 0 && (
          <TokenTable
            tokens={visibleTokens}
            isPartial={query.hasNextPage}
            selection={selection}
            disabledReason={disabledReason}
            onRevoke={setTokenToRevoke}
          />
        )}
        {visibleTokens.length < tokens.length && (
          <div className="border-t border-line px-2 py-2">
            <Button size="small" variant="quiet" onClick={() => setShowInactive(true)}>
              Show {tokens.length - visibleTokens.length} inactive{' '}
              {tokens.length - visibleTokens.length === 1 ? 'token' : 'tokens'}
            </Button>
          </div>
        )}
      </ListState>
      {tokenToRevoke && (
        <RevokeTokenDialog
          key={tokenToRevoke.id}
          token={tokenToRevoke}
          disabledReason={disabledReason}
          onClose={() => setTokenToRevoke(null)}
        />
      )}
    </Panel>
  );
};

const RevokeTokenDialog = ({ token, disabledReason, onClose }: RevokeTokenDialogProps) => {
  const remainingUses = token.maxUses - token.uses.length;
  return (
    <ConfirmDialog
      title={token.name === null ? 'Revoke this token?' : `Revoke the token “${token.name}”?`}
      verb="Revoke token"
      icon={Ban}
      disabledReason={disabledReason}
      request={(api) => api.joinTokens.revoke.mutate}
      input={{ id: token.id }}
      refresh={tokenFilters}
      awaitRefresh
      errorTitle="Failed to revoke the token"
      onClose={onClose}
    >
      <p>
        The token has {formatPlural(remainingUses, 'remaining use')} and will be revoked immediately. Hosts that have
        already joined and joins that are in progress are not affected.
      </p>
      <p className="font-mono text-xs text-faint">{token.id}</p>
    </ConfirmDialog>
  );
};
