import { SetupJoinInputSchema } from '@quorate/core/api/setup';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormText, FormTextArea } from '../../components/form/fields';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useSession } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { GateForm } from './gate-form';
import { type SetupOperationProps, useStartOperation } from './setup-progress';
import { checkSetupSecret, SetupSecretField, type SetupSecretProps } from './setup-secret-field';

/** Joins this new host to a cluster. The invitation determines whether the host becomes a replica or a node. */
export const SetupJoinForm = (props: SetupSecretProps & SetupOperationProps) => {
  const { api } = useSession();
  const { form, control } = useApiForm({
    schema: SetupJoinInputSchema,
    defaultValues: { secret: props.secret, invitation: '', name: '' },
    toInput: ({ secret, invitation, name }) => ({ secret: secret.trim(), invitation, name: toOptional(name) }),
    check: ({ secret }) => ({ secret: checkSetupSecret(secret) }),
  });
  const { isBusy, start } = useStartOperation(props);
  return (
    <GateForm
      form={form}
      onSubmit={(input) => start(async () => ({ kind: 'join', ...(await api.setup.join.mutate(input)) }))}
    >
      <SetupSecretField {...props} />
      <FormTextArea
        control={control}
        name="invitation"
        label="Invitation"
        hint="In the cluster's dashboard, select Add host, and copy the invitation."
        rows={5}
        required
        placeholder="qri_…"
      />
      <AdvancedOptions>
        <FormText
          control={control}
          name="name"
          label="Name in the cluster"
          hint="Optional. By default, the host keeps its name, or gets the name of the host that it replaces."
          mono
          autoCapitalize="none"
          spellCheck={false}
        />
      </AdvancedOptions>
      <Button type="submit" variant="primary" busy={isBusy}>
        Join cluster
      </Button>
    </GateForm>
  );
};
