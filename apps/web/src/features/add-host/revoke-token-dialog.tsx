import type { JoinToken } from '@quorate/core/api/join-tokens';
import { Ban } from 'lucide-react';
import { ConfirmDialog } from '../../components/confirm-dialog';
import { formatPlural } from '../../lib/format';
import { tokenFilters } from './token-queries';

type RevokeTokenDialogProps = {
  readonly token: JoinToken;
  /** The reason why the token cannot be revoked now, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

export const RevokeTokenDialog = ({ token, disabledReason, onClose }: RevokeTokenDialogProps) => {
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
