import { ChangePasswordInputSchema } from '@quorate/core/api/access';
import { useApiForm } from '../../components/form/use-api-form';
import { checkNewPassword } from './new-password-fields';

/** Creates the form in which a user changes their own password. */
export const usePasswordForm = (userName: string) =>
  useApiForm({
    schema: ChangePasswordInputSchema,
    defaultValues: { current: '', next: '', again: '' },
    toInput: ({ current, next }) => ({ current, next }),
    check: (values) => checkNewPassword(values, userName),
  });
