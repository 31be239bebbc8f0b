import type { ProjectRoles, Role } from '@quorate/core/access/role';
import { CreateUserInputSchema } from '@quorate/core/api/access';
import { UserPlus } from 'lucide-react';
import { Controller } from 'react-hook-form';
import { FormText } from '../../components/form/fields';
import { FormDialog } from '../../components/form/form-dialog';
import { toOptional } from '../../components/form/form-rules';
import { NameField } from '../../components/form/name-field';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { useInvalidateAccess } from './access-queries';
import { ProjectRolesField } from './project-roles-field';
import { RoleField } from './role-field';
import { TemporaryPasswordDialog } from './temporary-password-dialog';

type CreateUserDialogProps = { readonly disabledReason: string | null; readonly onClose: () => void };

/** A dialog that creates a user and then shows the generated temporary password once. */
export const CreateUserDialog = ({ disabledReason, onClose }: CreateUserDialogProps) => {
  const { access } = useApi();
  const creation = useApiMutation({
    run: access.users.create.mutate,
    onSettled: useInvalidateAccess(),
    gcTime: 0,
  });
  const { form, control } = useApiForm({
    schema: CreateUserInputSchema,
    defaultValues: { userName: '', displayName: '', role: 'viewer' as Role, projectRoles: {} as ProjectRoles },
    toInput: ({ userName, displayName, role, projectRoles }) => ({
      userName: userName.trim(),
      displayName: toOptional(displayName),
      role,
      ...(Object.keys(projectRoles).length > 0 && { projectRoles }),
    }),
    messages: { userName: 'Use lowercase letters, digits, ".", "_", "-" or "@", and start with a letter or digit.' },
    onChange: () => creation.isError && creation.reset(),
  });
  const created = creation.data;
  if (created)
    return (
      <TemporaryPasswordDialog
        title={`User ${created.user.userName} created`}
        userName={created.user.userName}
        password={created.password}
        onClose={onClose}
      />
    );

  return (
    <FormDialog
      form={form}
      title="Create user"
      description="Quorate generates a temporary password and shows it once. The user must change it at the first sign-in."
      verb="Create"
      icon={UserPlus}
      rule={null}
      disabledReason={disabledReason}
      mutation={creation}
      errorTitle="Failed to create the user"
      onSubmit={(input) => creation.mutate(input)}
      onClose={onClose}
    >
      <NameField
        control={control}
        name="userName"
        label="Username"
        hint="The name used to sign in. It cannot be changed later."
        maxLength={64}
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
      <ProjectRolesField isNew />
    </FormDialog>
  );
};
