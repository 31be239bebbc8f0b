'use client';

import { parseSetupSecret } from '@quorate/core/access/secret';
import { SetupInputSchema } from '@quorate/core/api/session';
import { useEffect } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { useSession } from '../../lib/session/session-context';
import { takeFragment } from '../../lib/session/url-fragment';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { checkNewPassword, NewPasswordFields } from './new-password-fields';

/**
 * The first screen of a new cluster. It takes the setup secret, creates the first administrator and signs that user in.
 */
export const SetupForm = () => {
  const session = useSession();
  const { form, control } = useApiForm({
    schema: SetupInputSchema,
    defaultValues: { secret: '', userName: 'admin', next: '', again: '' },
    toInput: ({ secret, userName, next }) => ({ secret: secret.trim(), userName, password: next }),
    fields: { password: 'next' },
    messages: { userName: 'Use lowercase letters, digits, ".", "_", "-" or "@", and start with a letter or digit.' },
    check: (values) => ({
      secret:
        parseSetupSecret(values.secret) === null
          ? 'The setup secret is invalid. Copy the complete secret, which starts with qrt_setup_.'
          : null,
      ...checkNewPassword(values, values.userName),
    }),
  });
  const { setValue } = form;
  const request = useSubmit();
  // The setup link that the daemon prints has the secret in the URL fragment, which the browser never sends to a
  // server.
  useEffect(() => {
    const secret = takeFragment('setup');
    if (secret) setValue('secret', secret);
  }, [setValue]);

  return (
    <GateScreen
      title="Set up Quorate"
      description="Create the first administrator account for this cluster."
      footnote={
        <p>
          The setup secret is in the file <code className="font-mono">setup-secret</code> in the data directory of the
          first replica (by default, <code className="font-mono break-all">/var/lib/quorate/setup-secret</code>). Only
          root can read the file. Alternatively, run <code className="font-mono">quorated init</code> on that host to
          create the administrator without the secret.{' '}
          <DocumentLink to="guides/authentication#create-the-first-administrator">Learn more</DocumentLink>
        </p>
      }
    >
      {request.failure && <FailureNotice failure={request.failure} errorTitle="Failed to create the administrator" />}
      <GateForm
        form={form}
        onSubmit={(input) => request.submit(async () => session.accept(await session.api.session.setup.mutate(input)))}
      >
        <FormText
          control={control}
          name="secret"
          label="Setup secret"
          hint="The secret confirms that you have root access to the first replica."
          mono
          type="password"
          inputName="setup-secret"
          autoComplete="off"
          spellCheck={false}
          required
          placeholder="qrt_setup_…"
        />
        <FormText
          control={control}
          name="userName"
          label="Username"
          inputName="username"
          autoComplete="username"
          autoCapitalize="none"
          spellCheck={false}
          required
        />
        <NewPasswordFields />
        <Button type="submit" variant="primary" busy={request.isBusy}>
          Create administrator
        </Button>
      </GateForm>
    </GateScreen>
  );
};
