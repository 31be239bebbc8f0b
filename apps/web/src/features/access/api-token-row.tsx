import type { ApiToken } from '@quorate/core/api/access';
import { Ban, CircleCheck, Clock } from 'lucide-react';
import { RelativeTime } from '../../components/time-text';
import { capitalise } from '../../lib/format';
import { Button } from '../../ui/button';
import { ToneMark } from '../../ui/tone-mark';
import { describeScopes } from './api-token-form';

const stateLooks = {
  active: { tone: 'ok', icon: CircleCheck, words: 'Active' },
  expired: { tone: 'neutral', icon: Clock, words: 'Expired' },
  revoked: { tone: 'neutral', icon: Ban, words: 'Revoked' },
} as const;

type ApiTokenRowProps = { readonly token: ApiToken; readonly refusal: string | null; readonly onRevoke: () => void };

/** One API token: what it is for, what it may, when it was used. */
export const ApiTokenRow = ({ token, refusal, onRevoke }: ApiTokenRowProps) => {
  const look = stateLooks[token.state];
  return (
    <div className="grid grid-cols-1 items-start gap-x-6 gap-y-2 px-4 py-3 sm:grid-cols-2 lg:grid-cols-[minmax(0,3fr)_minmax(0,3fr)_minmax(0,3fr)_7rem_6rem]">
      <div className="flex min-w-0 flex-col">
        <span className="font-medium wrap-anywhere">{token.name}</span>
        <span className="text-xs wrap-anywhere text-faint">
          <span className="font-mono">{token.id}</span>, created by {token.createdBy}
          {token.parentId !== null && (
            <>
              , parent token <span className="font-mono">{token.parentId}</span>
            </>
          )}
          , <RelativeTime at={token.createdAt} />
        </span>
      </div>
      <div className="flex min-w-0 flex-col">
        <span>{capitalise(token.role)}</span>
        <span className="text-xs text-soft">{describeScopes(token.scopes)}</span>
      </div>
      <div className="flex min-w-0 flex-col">
        <span>
          {token.lastUsedAt === null ? 'Never used' : <>Last used {<RelativeTime at={token.lastUsedAt} />}</>}
        </span>
        <span className="text-xs text-soft">
          {token.lastUsedFrom !== null && <>from {token.lastUsedFrom}, </>}
          {token.expiresAt === null ? 'never expires' : <>expires {<RelativeTime at={token.expiresAt} />}</>}
        </span>
      </div>
      <ToneMark tone={look.tone} icon={look.icon}>
        {look.words}
      </ToneMark>
      <div className="-my-1 lg:text-right">
        {token.state === 'active' && (
          <Button
            look="quiet-danger"
            size="small"
            aria-label={`Revoke ${token.name}…`}
            disabledReason={refusal}
            onClick={onRevoke}
          >
            Revoke…
          </Button>
        )}
      </div>
    </div>
  );
};
