'use client';

import { IdentityLinkInputSchema } from '@quorate/core/api/access';
import { useId } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import type { SessionUser } from '../../lib/session/session';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { keepTicket } from './oidc-address';

export type IdentityAim = 'link' | 'unlink';
type IdentityDialogProps = {
  readonly aim: IdentityAim;
  readonly user: SessionUser;
  readonly provider: string;
  readonly onClose: () => void;
};

/** The password; then the way to the provider, or the end of the link. */
export const IdentityDialog = ({ aim, user, provider, onClose }: IdentityDialogProps) => {
  const session = useSession();
  const { account } = session.api;
  const formId = useId();
  const { form, control } = useApiForm({
    schema: IdentityLinkInputSchema,
    defaultValues: { password: '' },
    toInput: (values) => values,
  });
  const begin = useChange({
    run: (input: { password: string }, once) => account.beginIdentityLink.mutate(input, once),
    onSuccess: ({ url, ticket }) => {
      keepTicket(ticket);
      location.assign(url);
    },
  });
  const remove = useChange({
    run: async (input: { password: string }, once) => {
      await account.removeIdentityLink.mutate(input, once);
      // The change has succeeded even if this refresh fails. The next refresh then updates the session.
      await session.api.session.refresh.mutate().then(session.accept, () => undefined);
    },
    onSuccess: onClose,
  });
  const change = aim === 'link' ? begin : remove;
  // The page goes away once the link has begun.
  const isBusy = change.isPending || begin.isSuccess;
  return (
    <Dialog
      open
      alert={aim === 'unlink'}
      onClose={onClose}
      title={aim === 'link' ? `Link your account to ${provider}` : `Unlink ${provider}?`}
      description={
        aim === 'link'
          ? `You will be redirected to ${provider} to sign in, and then back to this page.`
          : 'You will no longer be able to use single sign-on for this account.'
      }
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look={aim === 'link' ? 'primary' : 'danger'} busy={isBusy}>
            {aim === 'link' ? 'Continue' : 'Unlink'}
          </Button>
        </>
      }
    >
      {change.failure && (
        <FailureNotice
          failure={change.failure}
          what={aim === 'link' ? 'Failed to link the account' : 'Failed to unlink the account'}
        />
      )}
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-4"
        isBlocked={isBusy}
        onSubmit={(input) => change.mutate(input)}
      >
        <input type="text" name="username" autoComplete="username" value={user.userName} readOnly hidden />
        <FormText
          control={control}
          name="password"
          label="Password"
          type="password"
          inputName="password"
          autoComplete="current-password"
          required
          autoFocus
        />
        {aim === 'link' && user.hasTwoFactor && (
          <p className="text-soft">
            Quorate's two-factor authentication applies only to password sign-in. Signing in through {provider} does not
            require the code.
          </p>
        )}
        <p className="text-xs text-faint">All of your other sessions will be revoked.</p>
      </Form>
    </Dialog>
  );
};
