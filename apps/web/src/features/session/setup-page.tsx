import { SetupInputSchema } from '@quorate/core/api/session';
import { SetupJoinInputSchema } from '@quorate/core/api/setup';
import { useCallback, useEffect, useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { FailureNotice } from '../../components/failure-notice';
import { AdvancedOptions } from '../../components/form/advanced-options';
import { FormText, FormTextArea } from '../../components/form/fields';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import type { ApiFailure } from '../../lib/api-failure';
import { useSession } from '../../lib/session/session-context';
import { takeFragment } from '../../lib/session/url-fragment';
import { useSubmit } from '../../lib/use-submit';
import { Button } from '../../ui/button';
import { type Segment, Segmented } from '../../ui/segmented';
import { GateForm } from './gate-form';
import { GateScreen } from './gate-screen';
import { checkNewPassword, NewPasswordFields } from './new-password-fields';
import { type SetupOperation, type SetupOperationProps, SetupProgress, useStartOperation } from './setup-progress';
import { SetupRecoverForm } from './setup-recover-form';
import { checkSetupSecret, SetupSecretField, type SetupSecretProps } from './setup-secret-field';

const CHOICES = [
  { value: 'create', label: 'Create a cluster' },
  { value: 'join', label: 'Join a cluster' },
  { value: 'recover', label: 'Recover a site' },
] as const satisfies readonly Segment<string>[];
type Choice = (typeof CHOICES)[number]['value'];

const DESCRIPTIONS: Readonly<Record<Choice, string>> = {
  create: 'Create the first administrator account for this cluster.',
  join: 'Add this host to an existing cluster.',
  recover: 'Restore a lost cluster from its bucket and recovery kit.',
};

/** The first screen of a new host. It offers to create a cluster, to join one, or to recover a site. */
export const SetupPage = () => {
  const [choice, setChoice] = useState<Choice>('create');
  const [secret, setSecret] = useState('');
  const [operation, setOperation] = useState<SetupOperation | null>(null);
  const [failure, setFailure] = useState<ApiFailure | null>(null);
  // A setup link has the secret in the URL fragment, which the browser never sends to a server.
  useEffect(() => {
    const linked = takeFragment('setup');
    if (linked) setSecret(linked);
  }, []);
  const handleFailure = useCallback((next: ApiFailure | null): void => {
    setOperation(null);
    setFailure(next);
  }, []);
  const choose = (next: Choice): void => {
    setChoice(next);
    setFailure(null);
  };
  const secretProps = { secret, onSecret: setSecret };
  const formProps = { ...secretProps, onStarted: setOperation, onFailure: handleFailure };
  return (
    <GateScreen title="Set up Quorate" description={DESCRIPTIONS[choice]} footnote={operation === null && <Footnote />}>
      {operation !== null && <SetupProgress operation={operation} secret={secret.trim()} onFailure={handleFailure} />}
      {/* The form stays mounted, so that it still has its values after a failure. */}
      <div className={operation === null ? 'flex flex-col gap-4' : 'hidden'}>
        <div>
          <Segmented label="Setup task" segments={CHOICES} value={choice} onChange={choose} />
        </div>
        {failure && (
          <FailureNotice
            failure={failure}
            errorTitle={choice === 'join' ? 'Failed to join the cluster' : 'Failed to recover the site'}
          />
        )}
        {choice === 'create' && <SetupForm {...secretProps} />}
        {choice === 'join' && <SetupJoinForm {...formProps} />}
        {choice === 'recover' && <SetupRecoverForm {...formProps} />}
      </div>
    </GateScreen>
  );
};

const Footnote = () => (
  <p>
    A host that was installed from the image shows the setup secret on its console. On every host, root can read it in
    the file <code className="font-mono break-all">/var/lib/quorate/setup-secret</code>.{' '}
    <DocumentLink to="getting-started/install#first-boot">Learn more</DocumentLink>
  </p>
);

/** Creates the first administrator of a new cluster, and signs that user in. */
const SetupForm = (props: SetupSecretProps) => {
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

/** Joins this new host to a cluster. The invitation determines whether the host becomes a replica or a node. */
const SetupJoinForm = (props: SetupSecretProps & SetupOperationProps) => {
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
