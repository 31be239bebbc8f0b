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
  /** The reason why the token cannot be revoked now, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

export const RevokeTokenDialog = ({ token, disabledReason, onClose }: RevokeTokenDialogProps) => {
  const revocation = useRevokeJoinToken();
  const remainingUses = token.maxUses - token.uses.length;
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
            variant="danger"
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
        The token has {formatPlural(remainingUses, 'remaining use')} and will be revoked immediately. Replicas that have
        already joined and joins that are in progress are not affected.
      </p>
      <p className="font-mono text-xs text-faint">{token.id}</p>
      {revocation.failure && <FailureNotice failure={revocation.failure} errorTitle="Failed to revoke the token" />}
    </Dialog>
  );
};
