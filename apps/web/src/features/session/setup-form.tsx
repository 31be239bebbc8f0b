import { SetupInputSchema } from '@quorate/core/api/session';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { useApiForm } from '../../components/form/use-api-form';
import { useSession } from '../../lib/session/session-context';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { checkNewPassword, NewPasswordFields } from './new-password-fields';
import { checkSetupSecret, SetupSecretField, type SetupSecretProps } from './setup-secret-field';

/** Creates the first administrator of a new cluster, and signs that user in. */
export const SetupForm = (props: SetupSecretProps) => {
  const session = useSession();
  const { form, control } = useApiForm({
    schema: SetupInputSchema,
    defaultValues: { secret: props.secret, userName: 'admin', next: '', again: '' },
    toInput: ({ secret, userName, next }) => ({ secret: secret.trim(), userName, password: next }),
    fields: { password: 'next' },
    messages: { userName: 'Use lowercase letters, digits, ".", "_", "-" or "@", and start with a letter or digit.' },
    check: (values) => ({ secret: checkSetupSecret(values.secret), ...checkNewPassword(values, values.userName) }),
  });
  const request = useSubmit();
  return (
    <>
      {request.failure && <FailureNotice failure={request.failure} errorTitle="Failed to create the administrator" />}
      <GateForm
        form={form}
        onSubmit={(input) => request.submit(async () => session.accept(await session.api.session.setup.mutate(input)))}
      >
        <SetupSecretField {...props} />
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
    </>
  );
};
