'use client';

import type { JoinToken } from '@quorate/core/api/join-tokens';
import { Ban } from 'lucide-react';
import { FailureNotice } from '../../components/failure-notice';
import { formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { useRevokeJoinToken } from './token-queries';

type RevokeTokenDialogProps = {
  readonly token: JoinToken;
  /** Why it cannot be revoked now; null when it can. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

/** Asks before a token ends. */
export const RevokeTokenDialog = ({ token, disabledReason, onClose }: RevokeTokenDialogProps) => {
  const revocation = useRevokeJoinToken();
  const left = token.maxUses - token.uses.length;
  return (
    <Dialog
      open
      alert
      onClose={onClose}
      title={token.name === null ? 'Revoke this token?' : `Revoke the token “${token.name}”?`}
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            look="danger"
            icon={Ban}
            disabledReason={disabledReason}
            busy={revocation.isPending}
            onClick={() => revocation.mutate(token.id, { onSuccess: onClose })}
          >
            Revoke token
          </Button>
        </>
      }
    >
      <p>
        The token has {formatPlural(left, 'remaining use')} and will be revoked immediately. Replicas that have already
        joined and joins that are in progress are not affected.
      </p>
      <p className="font-mono text-xs text-faint">{token.id}</p>
      {revocation.failure && <FailureNotice failure={revocation.failure} what="Failed to revoke the token" />}
    </Dialog>
  );
};
