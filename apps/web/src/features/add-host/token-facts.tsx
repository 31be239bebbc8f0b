/** Small components that each show one property of a join token. */
import type { JoinToken } from '@quorate/core/api/join-tokens';
import { useNow } from '../../components/clock';
import { RelativeTime, TimeText } from '../../components/time-text';
import { Button } from '../../ui/button';
import { StatusLabel } from '../../ui/status-label';
import { getJoinTokenState, TOKEN_STATE_DISPLAY } from './token-state';

type FactProps = { readonly token: JoinToken };

/** Shows the token's description and ID. */
export const TokenIdentity = ({ token }: FactProps) => (
  <span className="flex flex-wrap items-baseline gap-x-2">
    <span className={token.name === null ? 'text-faint' : 'font-medium wrap-anywhere'}>
      {token.name ?? 'No description'}
    </span>
    <span className="font-mono text-xs text-faint">{token.id}</span>
  </span>
);

/** Shows the token's state, and updates when the token expires. */
export const TokenStateMark = ({ token }: FactProps) => {
  const display = TOKEN_STATE_DISPLAY[getJoinTokenState(token, useNow())];
  return (
    <StatusLabel tone={display.tone} icon={display.icon}>
      {display.label}
    </StatusLabel>
  );
};

/** Shows when and by whom the token was created. */
export const TokenCreation = ({ token }: FactProps) => (
  <span className="flex flex-wrap items-baseline gap-x-2">
    <RelativeTime at={token.createdAt} />
    <span className="text-xs text-faint">by {token.createdBy}</span>
  </span>
);

/** Shows the token's expiration time, relative to now. */
export const TokenExpiry = ({ token }: FactProps) => <RelativeTime at={token.expiresAt} isDeadline />;

/** Shows how many uses are consumed, with the replica name, source address and time of each use. */
export const TokenUses = ({ token }: FactProps) => (
  <div className="flex flex-col">
    <span className="tabular-nums">
      {token.uses.length} of {token.maxUses}
      {token.standby && ', as standby'}
      {token.kind === 'node' && ', VMs only'}
    </span>
    {token.uses.map((use) => (
      <span key={use.joinId} className="text-xs text-soft">
        <span className="font-medium">{use.memberName}</span> from {use.from}, <TimeText at={use.at} />
      </span>
    ))}
  </div>
);

type TokenActionProps = FactProps & {
  readonly disabledReason: string | null;
  readonly onRevoke: (token: JoinToken) => void;
};

/** Shows the Revoke button if the token is active. */
export const TokenAction = ({ token, disabledReason, onRevoke }: TokenActionProps) => {
  if (getJoinTokenState(token, useNow()) !== 'active') return null;
  return (
    <Button
      variant="quiet-danger"
      size="small"
      aria-label={`Revoke ${token.name ?? token.id}…`}
      disabledReason={disabledReason}
      onClick={() => onRevoke(token)}
    >
      Revoke…
    </Button>
  );
};
