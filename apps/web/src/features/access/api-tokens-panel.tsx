'use client';

import type { ApiToken } from '@quorate/core/api/access';
import { useInfiniteQuery } from '@tanstack/react-query';
import { Ban, KeyRound } from 'lucide-react';
import { useState } from 'react';
import { BulkBar } from '../../components/bulk/bulk-bar';
import { Selectable, useSelection } from '../../components/bulk/selection';
import { ConfirmDialog } from '../../components/confirm-dialog';
import type { Frame } from '../../components/frame';
import { countWords, ListSearch, NothingFound, useSearch } from '../../components/list-search';
import { ListState } from '../../components/list-state';
import { RelativeTime } from '../../components/time-text';
import { useApi, useTRPC } from '../../lib/api-context';
import { useAddressFlag } from '../../lib/use-address-query';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Empty } from '../../ui/empty';
import { Panel } from '../../ui/panel';
import { apiTokensQuery, useInvalidateAccess } from './access-queries';
import { ApiTokenRow } from './api-token-row';
import { CreateTokenDialog } from './create-token-dialog';

type ApiTokensPanelProps = Pick<Frame, 'refusal' | 'reader'>;

/** API tokens: everybody's for administrators, else the reader's own. */
export const ApiTokensPanel = ({ refusal, reader }: ApiTokensPanelProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const search = useSearch();
  const query = useInfiniteQuery(apiTokensQuery(trpc, search));
  const readAgain = useInvalidateAccess();
  const [isCreating, setIsCreating] = useAddressFlag('new');
  const [revoking, setRevoking] = useState<ApiToken | null>(null);
  const tokens = query.data?.pages.flatMap((page) => page.tokens) ?? [];
  const selection = useSelection(
    tokens.filter(({ state }) => state === 'active'),
    ({ id }) => id,
  );
  return (
    <Panel
      title={reader.role === 'admin' ? 'API tokens' : 'Your API tokens'}
      note={countWords(query.data, { read: tokens.length, search })}
      actions={
        <Button
          size="small"
          look="primary"
          icon={KeyRound}
          disabledReason={refusal}
          onClick={() => setIsCreating(true)}
        >
          Create API token
        </Button>
      }
      flush
    >
      <ListSearch what="API tokens" placeholder="Name, ID, creator, role or status" />
      <BulkBar
        selection={selection}
        noun="token"
        nameOf={({ name, id }) => `${name} (${id})`}
        actions={[
          {
            verb: 'Revoke',
            done: 'revoked',
            icon: Ban,
            word: 'revoke',
            consequence: 'All replicas immediately reject these tokens and any tokens that were created with them.',
            run: ({ id }, once) => api.access.tokens.revoke.mutate({ id }, once),
          },
        ]}
        isNarrowed={search !== ''}
        refusal={refusal}
        onSettled={readAgain}
      />
      <ListState
        query={query}
        what="The API tokens"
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
        more="Show older tokens"
      >
        <ul aria-label="API tokens" className="divide-y divide-line">
          {tokens.map((token) => (
            <li key={token.id} aria-label={token.name}>
              <Selectable selection={selection} item={token.state === 'active' ? token : null} name={token.name}>
                <ApiTokenRow token={token} refusal={refusal} onRevoke={() => setRevoking(token)} />
              </Selectable>
            </li>
          ))}
        </ul>
      </ListState>
      {isCreating && <CreateTokenDialog refusal={refusal} limit={reader.role} onClose={() => setIsCreating(false)} />}
      {revoking && (
        <RevokeApiTokenDialog key={revoking.id} token={revoking} refusal={refusal} onClose={() => setRevoking(null)} />
      )}
    </Panel>
  );
};

type RevokeApiTokenDialogProps = {
  readonly token: ApiToken;
  readonly refusal: string | null;
  readonly onClose: () => void;
};

/** Before an API token ends. */
const RevokeApiTokenDialog = ({ token, refusal, onClose }: RevokeApiTokenDialogProps) => {
  const { access } = useApi();
  const revocation = useChange({
    run: (input: { id: string }, once) => access.tokens.revoke.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  return (
    <ConfirmDialog
      title={`Revoke “${token.name}”?`}
      name={token.name}
      verb="Revoke token"
      icon={Ban}
      refusal={refusal}
      busy={revocation.isPending}
      failure={revocation.failure}
      what="Failed to revoke the token"
      onConfirm={() => revocation.mutate({ id: token.id }, { onSuccess: onClose })}
      onClose={onClose}
    >
      <p>
        All replicas immediately reject requests that use this token.{' '}
        {token.lastUsedAt === null ? (
          'The token has never been used.'
        ) : (
          <>The token was last used {<RelativeTime at={token.lastUsedAt} />}.</>
        )}
      </p>
    </ConfirmDialog>
  );
};
