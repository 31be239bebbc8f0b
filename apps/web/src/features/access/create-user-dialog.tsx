'use client';

import type { Role } from '@quorate/core/access/role';
import { UserPlus } from 'lucide-react';
import { useId, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { TextField } from '../../ui/text-field';
import { useInvalidateAccess } from './access-queries';
import { MadePassword } from './made-password';
import { RoleField } from './role-field';
import { displayNameProblem, userNameProblem } from './user-edit';

type CreateUserDialogProps = { readonly refusal: string | null; readonly onClose: () => void };

/** Makes a user with a password that is shown once. */
export const CreateUserDialog = ({ refusal, onClose }: CreateUserDialogProps) => {
  const { access } = useApi();
  const formId = useId();
  const [userName, setUserName] = useState('');
  const [displayName, setDisplayName] = useState('');
  const [role, setRole] = useState<Role>('viewer');
  const [isTried, setIsTried] = useState(false);
  const creation = useChange({
    run: (input: { userName: string; displayName?: string; role: Role }, once) => access.users.create.mutate(input, once),
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  const made = creation.data;
  if (made) return <MadePassword title={`User ${made.user.userName} created`} userName={made.user.userName} password={made.password} onClose={onClose} />;

  const nameProblem = userNameProblem(userName.trim());
  const shownProblem = displayName.trim() === '' ? null : displayNameProblem(displayName);
  const isTaken = creation.failure?.code === 'USER_NAME_TAKEN';
  const submit = (): void => {
    setIsTried(true);
    if (refusal !== null || creation.isPending || nameProblem !== null || shownProblem !== null) return;
    creation.mutate({ userName: userName.trim(), role, ...(displayName.trim() === '' ? {} : { displayName: displayName.trim() }) });
  };
  return (
    <Dialog
      open
      onClose={onClose}
      title="Create user"
      description="Quorate generates a temporary password and shows it once. The user must change it at the first sign-in."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look="primary" icon={UserPlus} disabledReason={refusal} busy={creation.isPending}>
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
          label="Username"
          hint="The name used to sign in. It cannot be changed later."
          error={isTried && nameProblem !== null ? nameProblem : isTaken ? creation.failure?.message : null}
          autoComplete="off"
          autoCapitalize="none"
          spellCheck={false}
          required
          maxLength={64}
          value={userName}
          onValue={(value) => {
            setUserName(value);
            if (creation.isError) creation.reset();
          }}
        />
        <TextField
          label="Display name"
          hint="Optional. Defaults to the username."
          error={isTried ? shownProblem : null}
          autoComplete="off"
          maxLength={80}
          value={displayName}
          onValue={setDisplayName}
        />
        <RoleField value={role} onValue={setRole} />
      </form>
      {creation.failure && !isTaken && <FailureNotice failure={creation.failure} what="Failed to create the user" />}
    </Dialog>
  );
};
