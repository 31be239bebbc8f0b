'use client';

import type { ClusterStatus } from '@quorate/core/api/cluster';
import type { CreateJoinTokenOutput } from '@quorate/core/api/join-tokens';
import { KeyRound, LoaderCircle } from 'lucide-react';
import { FormDialog } from '../../components/form/form-dialog';
import { PageLink } from '../../components/page-link';
import { RelativeTime } from '../../components/time-text';
import { formatList, formatPlural } from '../../lib/format';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { JoinAttemptView } from './join-attempt-view';
import { TokenFields, useTokenForm } from './token-form';
import { useCreateJoinToken } from './token-queries';
import { useJoinAttempts } from './use-join-attempts';

type AddReplicaDialogProps = {
  readonly status: Pick<ClusterStatus, 'joins' | 'members'>;
  readonly defaultUses: number;
  /** The reason why no token can be created now, or null. */
  readonly disabledReason: string | null;
  readonly onClose: () => void;
};

/**
 * Creates a join token, shows it once, and then lists the hosts that use it. Mount the dialog only while it is open, so
 * that the secret is discarded when it closes.
 */
export const AddReplicaDialog = ({ status, defaultUses, disabledReason, onClose }: AddReplicaDialogProps) => {
  const creation = useCreateJoinToken();
  const { form, control } = useTokenForm(defaultUses);
  const issued = creation.data;
  if (issued) {
    return (
      <Dialog
        open
        sticky
        onClose={onClose}
        title="Add replica"
        footer={
          <Button variant="primary" onClick={onClose}>
            Done
          </Button>
        }
      >
        <IssuedToken issued={issued} status={status} />
      </Dialog>
    );
  }
  return (
    <FormDialog
      form={form}
      title="Add replica"
      description="A join token allows a new host to join this cluster. The token is shown once, together with the command to run on the host."
      sticky={false}
      verb="Create token"
      icon={KeyRound}
      rule={null}
      disabledReason={disabledReason}
      mutation={creation}
      errorTitle="Failed to create the join token"
      onSubmit={(input) => creation.mutate(input)}
      onClose={onClose}
    >
      <TokenFields control={control} />
      <p className="text-xs text-soft">
        To use cloud-init or a QR code, or to adopt a host that already runs Quorate,{' '}
        <PageLink href="/join" onClick={onClose} className="font-medium text-accent underline-offset-4 hover:underline">
          view all join methods
        </PageLink>
        .
      </p>
    </FormDialog>
  );
};

type JoinStatus = Pick<ClusterStatus, 'joins' | 'members'>;
type IssuedTokenProps = { readonly issued: CreateJoinTokenOutput; readonly status: JoinStatus };

/** Shows a new token with its join commands. This is the only time that the secret is shown. */
const IssuedToken = ({ issued, status }: IssuedTokenProps) => (
  <>
    <Notice tone="warning" role="status" title="Shown only once">
      <p>
        Copy the command or the token now, because the token cannot be displayed again. If you lose the token, revoke it
        and create a new one.
      </p>
    </Notice>
    <CopyBlock label="Invitation" hint="for the installer or the setup page" text={issued.invitation} />
    <CopyBlock label="Join command" hint="run on the new host" text={issued.joinCommand} />
    {issued.installCommand !== null && (
      <CopyBlock
        label="Install and join command"
        hint="for a host where Quorate is not installed"
        text={issued.installCommand}
      />
    )}
    <CopyBlock label="Token" hint="the secret only" text={issued.plaintext} />
    <CopyBlock label="CA fingerprint" text={issued.caFingerprint} />
    <p className="text-xs text-soft">
      Token <span className="font-mono">{issued.token.id}</span> can add {formatPlural(issued.token.maxUses, 'replica')}
      . It expires <RelativeTime at={issued.token.expiresAt} isDeadline />.
    </p>
    <TokenJoinAttempts tokenId={issued.token.id} status={status} />
  </>
);

/** A live list of the hosts that have used the token. */
const TokenJoinAttempts = ({ tokenId, status }: { readonly tokenId: string; readonly status: JoinStatus }) => {
  const { attempts } = useJoinAttempts(tokenId, status);
  return (
    <section aria-label="Replicas that used this token" className="flex flex-col gap-3 border-t border-line pt-4">
      {/* Screen readers announce each host once. The progress below changes too often to be announced. */}
      <p role="status" className="sr-only">
        {attempts.length > 0 && `Used by ${formatList(attempts.map(({ name }) => name))}.`}
      </p>
      {attempts.length === 0 && (
        <p className="flex items-center gap-2 text-soft">
          <LoaderCircle aria-hidden className="size-4 shrink-0 text-faint motion-safe:animate-spin" />
          Waiting for a host to use the token. You can close this dialog. The dashboard also shows the join progress.
        </p>
      )}
      <ul aria-label="Joining hosts" className="flex flex-col gap-3 empty:hidden">
        {attempts.map((attempt) => (
          <JoinAttemptView key={attempt.joinId} attempt={attempt} />
        ))}
      </ul>
    </section>
  );
};
