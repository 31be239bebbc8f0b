'use client';

import { BeginSecondFactorInputSchema, ConfirmSecondFactorInputSchema } from '@quorate/core/api/access';
import { useId } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { QrCode } from '../../components/qr-code';
import { useSession } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { toSignInCode } from './sign-in-code';

export type SecondFactorAim = 'begin' | 'codes' | 'remove';

const words = {
  begin: {
    title: 'Enable two-factor authentication',
    what: 'Failed to enable two-factor authentication',
    button: 'Continue',
  },
  codes: { title: 'Regenerate recovery codes', what: 'Failed to regenerate the recovery codes', button: 'Regenerate' },
  remove: {
    title: 'Disable two-factor authentication?',
    what: 'Failed to disable two-factor authentication',
    button: 'Disable',
  },
} as const satisfies Record<SecondFactorAim, object>;

type SecondFactorDialogProps = {
  readonly aim: SecondFactorAim;
  readonly userName: string;
  readonly onClose: () => void;
};

/** Password, then for a new second factor the QR code and a first code, then recovery codes, shown once. */
export const SecondFactorDialog = ({ aim, userName, onClose }: SecondFactorDialogProps) => {
  const { account, session: sessions } = useSession().api;
  const session = useSession();
  const formId = useId();
  /** What the session says about the user is as old as the last renewal. */
  const refresh = async (): Promise<void> => session.accept(await sessions.refresh.mutate());
  const begin = useChange({ run: (input: { password: string }, once) => account.enableTwoFactor.mutate(input, once) });
  const confirm = useChange({ run: (input: { code: string }, once) => account.confirmTwoFactor.mutate(input, once) });
  const renew = useChange({ run: (input: { password: string }, once) => account.newRecoveryCodes.mutate(input, once) });
  const remove = useChange({
    run: (input: { password: string }, once) => account.disableTwoFactor.mutate(input, once),
  });
  const changes = { begin, codes: renew } as const;
  const codes = confirm.data?.recoveryCodes ?? renew.data?.recoveryCodes ?? null;
  const close = (): void => {
    onClose();
    // Only the mark "on" or "off" hangs on it; the next renewal brings it otherwise.
    if (confirm.isSuccess || remove.isSuccess) void refresh().catch(() => undefined);
  };

  const { form, control } = useApiForm({
    schema: begin.data ? ConfirmSecondFactorInputSchema : BeginSecondFactorInputSchema,
    defaultValues: { password: '', code: '' },
    toInput: ({ password, code }) => ({ password, code: toSignInCode(code) }),
  });
  const submit = ({ password, code }: { password: string; code: string }): void => {
    if (begin.data) confirm.mutate({ code });
    else if (aim === 'remove') remove.mutate({ password }, { onSuccess: () => void refresh().then(onClose, onClose) });
    else changes[aim].mutate({ password });
  };
  const isBusy = begin.isPending || confirm.isPending || renew.isPending || remove.isPending;
  const failure = confirm.failure ?? begin.failure ?? renew.failure ?? remove.failure;

  if (codes !== null) {
    return (
      <Dialog
        open
        sticky
        onClose={close}
        title="Recovery codes"
        description="If you lose your authenticator app, you can use each of these codes once to sign in. The codes are shown only now. Store them in a safe place, separate from your phone."
        footer={
          <Button look="primary" onClick={close}>
            Done
          </Button>
        }
      >
        <CopyBlock label="Recovery codes" text={codes.join('\n')} />
      </Dialog>
    );
  }
  return (
    <Dialog
      open
      alert={aim === 'remove'}
      onClose={onClose}
      title={words[aim].title}
      description={aim === 'remove' ? 'You will be able to sign in with your password alone.' : undefined}
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look={aim === 'remove' ? 'danger' : 'primary'} busy={isBusy}>
            {begin.data ? 'Confirm' : words[aim].button}
          </Button>
        </>
      }
    >
      {failure && <FailureNotice failure={failure} what={words[aim].what} />}
      <Form form={form} id={formId} className="flex flex-col gap-4" isBlocked={isBusy} onSubmit={submit}>
        {begin.data ? (
          <>
            <p>Scan the QR code with an authenticator app, then enter the six-digit code that the app shows.</p>
            <QrCode text={begin.data.uri} label={`TOTP secret for ${userName}`} />
            <CopyBlock
              label="Secret"
              text={begin.data.secret}
              hint="enter it manually if you cannot scan the QR code"
            />
            <FormText
              control={control}
              name="code"
              label="Code"
              inputName="code"
              inputMode="numeric"
              autoComplete="one-time-code"
              required
              mono
            />
          </>
        ) : (
          <FormText
            control={control}
            name="password"
            label="Password"
            type="password"
            inputName="password"
            autoComplete="current-password"
            required
          />
        )}
      </Form>
    </Dialog>
  );
};
