'use client';

import type { Role } from '@quorate/core/access/role';
import { CreateUserInputSchema } from '@quorate/core/api/access';
import { UserPlus } from 'lucide-react';
import { useId } from 'react';
import { Controller } from 'react-hook-form';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { toOptional } from '../../components/form/form-rules';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { useInvalidateAccess } from './access-queries';
import { MadePassword } from './made-password';
import { RoleField } from './role-field';

type CreateUserDialogProps = { readonly refusal: string | null; readonly onClose: () => void };

/** Makes a user with a password that is shown once. */
export const CreateUserDialog = ({ refusal, onClose }: CreateUserDialogProps) => {
  const { access } = useApi();
  const formId = useId();
  const creation = useChange({
    run: (input: { userName: string; displayName?: string; role: Role }, once) =>
      access.users.create.mutate(input, once),
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  const { form, control } = useApiForm({
    schema: CreateUserInputSchema,
    defaultValues: { userName: '', displayName: '', role: 'viewer' as Role },
    toInput: ({ userName, displayName, role }) => ({
      userName: userName.trim(),
      displayName: toOptional(displayName),
      role,
    }),
    messages: { userName: 'Use lowercase letters, digits, ".", "_", "-" or "@", and start with a letter or digit.' },
    onChange: () => creation.isError && creation.reset(),
  });
  const made = creation.data;
  if (made)
    return (
      <MadePassword
        title={`User ${made.user.userName} created`}
        userName={made.user.userName}
        password={made.password}
        onClose={onClose}
      />
    );

  const isTaken = creation.failure?.code === 'USER_NAME_TAKEN';
  return (
    <Dialog
      open
      onClose={onClose}
      title="Create user"
      description="Quorate generates a temporary password and shows it once. The user must change it at the first sign-in."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            form={formId}
            look="primary"
            icon={UserPlus}
            disabledReason={refusal}
            busy={creation.isPending}
          >
            Create
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-4"
        isBlocked={refusal !== null || creation.isPending}
        onSubmit={(input) => creation.mutate(input)}
      >
        <FormText
          control={control}
          name="userName"
          label="Username"
          hint="The name used to sign in. It cannot be changed later."
          autoComplete="off"
          autoCapitalize="none"
          spellCheck={false}
          required
          maxLength={64}
          externalError={isTaken ? creation.failure?.message : null}
        />
        <FormText
          control={control}
          name="displayName"
          label="Display name"
          hint="Optional. Defaults to the username."
          autoComplete="off"
          maxLength={80}
        />
        <Controller
          control={control}
          name="role"
          render={({ field }) => <RoleField value={field.value} onValue={field.onChange} />}
        />
      </Form>
      {creation.failure && !isTaken && <FailureNotice failure={creation.failure} what="Failed to create the user" />}
    </Dialog>
  );
};
