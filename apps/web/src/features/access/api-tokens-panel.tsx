import type { ApiToken } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban, KeyRound } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, useSelection } from '../../components/bulk/selection';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { formatListCount, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import type { PageContext } from '../../components/page-context';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useQueryFlag } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Notice } from '../../ui/notice';
import { Panel } from '../../ui/panel';
import { accessFilters, apiTokensQuery, useInvalidateAccess } from './access-queries';
import { ApiTokenRow } from './api-token-row';
import { CreateTokenDialog } from './create-token-dialog';

type ApiTokensPanelProps = Pick<PageContext, 'disabledReason' | 'currentUser'>;

type RevokeResult = { readonly unattributedSchedules?: readonly string[] | undefined };

/** Lists, creates and revokes API tokens. Administrators see all tokens, and other users see only their own. */
export const ApiTokensPanel = ({ disabledReason, currentUser }: ApiTokensPanelProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(apiTokensQuery(trpc, search));
  const invalidateAccess = useInvalidateAccess();
  const [isCreating, setIsCreating] = useQueryFlag('new');
  const [tokenToRevoke, setTokenToRevoke] = useState<ApiToken | null>(null);
  const [unattributed, setUnattributed] = useState<readonly string[]>([]);
  const showResult = ({ unattributedSchedules: names = [] }: RevokeResult): void => {
    if (names.length > 0) setUnattributed(names);
  };
  const tokens = query.data?.pages.flatMap((page) => page.tokens) ?? [];
  const selection = useSelection(
    tokens.filter(({ state }) => state === 'active'),
    ({ id }) => id,
  );
  return (
    <Panel
      title={currentUser.role === 'admin' ? 'API tokens' : 'Your API tokens'}
      note={formatListCount(query.data, { read: tokens.length, search })}
      actions={
        <Button
          size="small"
          variant="primary"
          icon={KeyRound}
          disabledReason={disabledReason}
          onClick={() => setIsCreating(true)}
        >
          Create API token
        </Button>
      }
      flush
    >
      {unattributed.length > 0 && <UnattributedSchedulesNotice names={unattributed} />}
      <ListSearch itemsName="API tokens" placeholder="Name, ID, creator, role or status" />
      <BulkBar
        selection={selection}
        noun="token"
        getName={({ name, id }) => `${name} (${id})`}
        actions={[
          {
            verb: 'Revoke',
            done: 'revoked',
            icon: Ban,
            word: 'revoke',
            consequence:
              'All hosts immediately reject these tokens and any tokens that were created with them. Their schedules are paused, except for backups.',
            run: ({ id }, idempotency) => api.access.tokens.revoke.mutate({ id }, idempotency).then(showResult),
          },
        ]}
        isFiltered={search !== ''}
        disabledReason={disabledReason}
        onSettled={invalidateAccess}
      />
      <ListState
        query={query}
        subject="The API tokens"
        isEmpty={tokens.length === 0}
        empty={
          search !== '' ? (
            <NothingFound search={search} />
          ) : (
            <Empty icon={KeyRound} title="No API tokens">
              <p>
                Scripts, monitoring and other API clients authenticate with an API token instead of a password. Create a
                separate token with minimal permissions for each client, so that you can revoke the tokens individually.
              </p>
            </Empty>
          )
        }
        loadMoreLabel="Show older tokens"
      >
        <ul aria-label="API tokens" className="divide-y divide-line">
          {tokens.map((token) => (
            <li key={token.id} aria-label={token.name}>
              <Selectable selection={selection} item={token.state === 'active' ? token : null} name={token.name}>
                <ApiTokenRow token={token} disabledReason={disabledReason} onRevoke={() => setTokenToRevoke(token)} />
              </Selectable>
            </li>
          ))}
        </ul>
      </ListState>
      {isCreating && (
        <CreateTokenDialog
          disabledReason={disabledReason}
          limit={currentUser.role}
          onClose={() => setIsCreating(false)}
        />
      )}
      {tokenToRevoke && (
        <RevokeApiTokenDialog
          key={tokenToRevoke.id}
          token={tokenToRevoke}
          disabledReason={disabledReason}
          onRevoked={showResult}
          onClose={() => setTokenToRevoke(null)}
        />
      )}
    </Panel>
  );
};

const UnattributedSchedulesNotice = ({ names }: { readonly names: readonly string[] }) => (
  <div className="p-4">
    <Notice tone="warning" role="status" title="Some schedules keep running">
      <p className="wrap-anywhere">
        The revoked token may have saved these schedules, whose author is unknown: {names.join(', ')}. Pause those that
        must not run.
      </p>
    </Notice>
  </div>
);

type RevokeApiTokenDialogProps = {
  readonly token: ApiToken;
  readonly disabledReason: string | null;
  readonly onRevoked: (result: RevokeResult) => void;
  readonly onClose: () => void;
};

const RevokeApiTokenDialog = ({ token, disabledReason, onRevoked, onClose }: RevokeApiTokenDialogProps) => {
  return (
    <ConfirmDialog
      title={`Revoke “${token.name}”?`}
      name={token.name}
      verb="Revoke token"
      icon={Ban}
      disabledReason={disabledReason}
      request={(api) => (input: { id: string }, options) =>
        api.access.tokens.revoke.mutate(input, options).then(onRevoked)
      }
      input={{ id: token.id }}
      refresh={accessFilters}
      awaitRefresh
      errorTitle="Failed to revoke the token"
      onClose={onClose}
    >
      <p>
        All hosts immediately reject requests that use this token. Its schedules are paused, except for backups.{' '}
        {token.lastUsedAt === null ? (
          'The token has never been used.'
        ) : (
          <>The token was last used {<RelativeTime at={token.lastUsedAt} />}.</>
        )}
      </p>
    </ConfirmDialog>
  );
};
