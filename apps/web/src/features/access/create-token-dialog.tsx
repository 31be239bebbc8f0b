'use client';

import type { Role, Scope } from '@quorate/core/access/role';
import { KeyRound } from 'lucide-react';
import { useId, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useApi } from '../../lib/api-context';
import { useSessionState } from '../../lib/session/session-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { Segmented } from '../../ui/segmented';
import { TextField } from '../../ui/text-field';
import { useInvalidateAccess } from './access-queries';
import { type Lifetime, lifetimes, scopeWords, toCreateInput, widenings } from './api-token-form';
import { RoleField } from './role-field';
import { displayNameProblem } from './user-edit';

type CreateTokenDialogProps = {
  readonly refusal: string | null;
  /** The highest role that the token may have. */
  readonly limit: Role;
  readonly onClose: () => void;
};

const ranges = [
  { value: 'all', label: 'All scopes' },
  { value: 'some', label: 'Selected scopes' },
] as const;

/** Makes an API token and shows it once. */
export const CreateTokenDialog = ({ refusal, limit, onClose }: CreateTokenDialogProps) => {
  const { access } = useApi();
  const formId = useId();
  const [name, setName] = useState('');
  const [role, setRole] = useState<Role>('viewer');
  const [range, setRange] = useState<'all' | 'some'>('all');
  const [scopes, setScopes] = useState<readonly Scope[]>([]);
  const [lifetime, setLifetime] = useState<Lifetime>('90d');
  const [password, setPassword] = useState('');
  const [isTried, setIsTried] = useState(false);
  const session = useSessionState();
  const creation = useChange({
    run: (input: ReturnType<typeof toCreateInput>, once) => access.tokens.create.mutate(input, once),
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  if (creation.data) return <MadeToken plaintext={creation.data.plaintext} name={creation.data.token.name} onClose={onClose} />;

  const nameProblem = displayNameProblem(name);
  const scopeProblem = range === 'some' && scopes.length === 0 ? 'Select at least one scope.' : null;
  const submit = (): void => {
    setIsTried(true);
    if (refusal !== null || creation.isPending || nameProblem !== null || scopeProblem !== null) return;
    creation.mutate(toCreateInput({ name, role, scopes: range === 'all' ? null : scopes, lifetime, password }));
  };
  return (
    <Dialog
      open
      onClose={onClose}
      title="Create API token"
      description="The token is valid on every replica until it expires or is revoked. It stops working if the user who created it is disabled or deleted."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look="primary" icon={KeyRound} disabledReason={refusal} busy={creation.isPending}>
            Create
          </Button>
        </>
      }
    >
      <form
        id={formId}
        noValidate
        className="flex flex-col gap-4"
        onSubmit={(event) => {
          event.preventDefault();
          submit();
        }}
      >
        <TextField
          label="Name"
          hint="Describe what the token is used for."
          error={isTried ? nameProblem : null}
          autoComplete="off"
          required
          maxLength={80}
          placeholder="monitoring"
          value={name}
          onValue={setName}
        />
        <RoleField value={role} onValue={setRole} limit={limit} />
        <div className="flex flex-col items-start gap-2">
          <span aria-hidden className="text-sm font-medium">
            Access
          </span>
          <Segmented label="Access" segments={ranges} value={range} onChange={setRange} />
          {range === 'some' && (
            <fieldset className="grid w-full grid-cols-1 gap-1.5 sm:grid-cols-2">
              <legend className="sr-only">Scopes</legend>
              {(Object.keys(scopeWords) as Scope[]).map((scope) => (
                <Checkbox
                  key={scope}
                  checked={scopes.includes(scope)}
                  onChange={(isChosen) => setScopes(isChosen ? [...scopes, scope] : scopes.filter((one) => one !== scope))}
                >
                  {scopeWords[scope]}
                </Checkbox>
              ))}
            </fieldset>
          )}
          {range === 'some' && widenings(role, scopes).length > 0 && (
            <p className="text-xs text-warning">These scopes are equivalent to full administrator access. {widenings(role, scopes).join(' ')}</p>
          )}
          {isTried && scopeProblem !== null && (
            <p role="alert" className="text-xs text-critical">
              {scopeProblem}
            </p>
          )}
        </div>
        <div className="flex flex-col items-start gap-2">
          <span aria-hidden className="text-sm font-medium">
            Expires after
          </span>
          <Segmented label="Expires after" segments={lifetimes} value={lifetime} onChange={setLifetime} />
          {lifetime === 'never' && (
            <p className="text-xs text-warning">
              The token stays valid until it is revoked. It is safer to set an expiration date and rotate the token regularly.
            </p>
          )}
        </div>
        {lifetime === 'never' && session.phase === 'signed-in' && session.user?.hasPassword === true && (
          <TextField
            label="Current password"
            type="password"
            name="password"
            autoComplete="current-password"
            required
            hint="Confirm your password to create a token that never expires."
            value={password}
            onValue={setPassword}
          />
        )}
      </form>
      {creation.failure && <FailureNotice failure={creation.failure} what="Failed to create the API token" />}
    </Dialog>
  );
};

const MadeToken = ({ plaintext, name, onClose }: { readonly plaintext: string; readonly name: string; readonly onClose: () => void }) => (
  <Dialog
    open
    sticky
    onClose={onClose}
    title={`API token “${name}”`}
    footer={
      <Button look="primary" onClick={onClose}>
        Done
      </Button>
    }
  >
    <Notice tone="warning" role="status" title="Shown only once">
      <p>Copy the token now. It cannot be displayed again. Store it in a secret manager or in a file with mode 0600.</p>
    </Notice>
    <CopyBlock label="API token" text={plaintext} />
    <CopyBlock label="Example command" hint="FILE contains the token" text="quorate --token-file FILE status" />
  </Dialog>
);
