'use client';

import type { User } from '@quorate/core/api/access';
import { UpdateUserInputSchema } from '@quorate/core/api/access';
import { Save } from 'lucide-react';
import { useEffect, useEffectEvent, useState } from 'react';
import { Controller } from 'react-hook-form';
import { FailureNotice } from '../../components/failure-notice';
import { FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { useInvalidateAccess } from './access-queries';
import { RoleField } from './role-field';
import { StaleEdit } from './stale-edit';
import { changesOf, editOf, isEdited, type UserEdit } from './user-edit';

type UserFormProps = {
  /** As the list has it. */
  readonly user: User;
  readonly refusal: string | null;
  /** Why the role has to stay administrator; null when it need not. */
  readonly lastAdmin: string | null;
};

/** Name and role of a user. What is saved is refused when somebody else was faster, and then shown beside theirs. */
export const UserForm = ({ user, refusal, lastAdmin }: UserFormProps) => {
  const { access } = useApi();
  const [base, setBase] = useState(user);
  const update = useChange({
    run: (input: Partial<UserEdit> & { id: string; ifMatch: string }, once) => access.users.update.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  const {
    form,
    control,
    values: edit,
  } = useApiForm({
    schema: UpdateUserInputSchema,
    defaultValues: editOf(user),
    toInput: (values) => ({ id: user.id, ...changesOf(base, values) }),
    mode: 'onChange',
    onChange: () => update.isError && update.reset(),
  });
  const isDirty = isEdited(base, edit);
  const rebase = (now: User): void => {
    setBase(now);
    form.reset(editOf(now));
  };
  const takeTheirs = (now: User): void => {
    rebase(now);
    update.reset();
  };
  // As long as the user has changed nothing, the form shows the latest version of the record.
  const isOutdated = !isDirty && !update.isPending && Number(user.etag) > Number(base.etag);
  const followRecord = useEffectEvent(() => rebase(user));
  useEffect(() => {
    if (isOutdated) followRecord();
  }, [isOutdated]);
  const save = (upon: User): void => {
    setBase(upon);
    update.mutate(
      { id: user.id, ifMatch: upon.etag, ...changesOf(upon, edit) },
      { onSuccess: ({ user: saved }) => rebase(saved) },
    );
  };

  const problem = form.formState.errors.displayName?.message ?? null;
  const demotion = edit.role === 'admin' ? null : lastAdmin;
  const reason = refusal ?? (isDirty ? demotion : 'There are no changes.') ?? problem;
  const isStale = update.failure?.code === 'STALE_EDIT';
  return (
    <Form
      form={form}
      aria-label="Display name and role"
      className="flex flex-col gap-4"
      isBlocked={reason !== null || update.isPending}
      onSubmit={() => save(base)}
    >
      <FormText control={control} name="displayName" label="Display name" autoComplete="off" maxLength={80} />
      <Controller
        control={control}
        name="role"
        render={({ field }) => <RoleField value={field.value} onValue={field.onChange} />}
      />
      {demotion !== null && <p className="text-sm font-medium text-warning">{demotion}</p>}
      {isStale && <StaleEdit was={base} mine={edit} onTake={takeTheirs} onOverwrite={save} />}
      {update.failure && !isStale && <FailureNotice failure={update.failure} what="Failed to update the user" />}
      {!isStale && (
        <div className="flex items-center gap-3">
          <Button type="submit" look="primary" icon={Save} disabledReason={reason} busy={update.isPending}>
            Save
          </Button>
          <span role="status" className="text-sm text-ok">
            {update.isSuccess && !isDirty ? 'Saved' : ''}
          </span>
        </div>
      )}
    </Form>
  );
};
