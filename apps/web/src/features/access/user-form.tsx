'use client';

import type { User } from '@quorate/core/api/access';
import { Save } from 'lucide-react';
import { useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useApi } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { TextField } from '../../ui/text-field';
import { useInvalidateAccess } from './access-queries';
import { RoleField } from './role-field';
import { StaleEdit } from './stale-edit';
import { changesOf, displayNameProblem, editOf, isEdited, type UserEdit } from './user-edit';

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
  const [edit, setEdit] = useState(editOf(user));
  const update = useChange({
    run: (input: Partial<UserEdit> & { id: string; ifMatch: string }, once) => access.users.update.mutate(input, once),
    onSettled: useInvalidateAccess(),
  });
  const isDirty = isEdited(base, edit);
  const rebase = (now: User): void => {
    setBase(now);
    setEdit(editOf(now));
  };
  const takeTheirs = (now: User): void => {
    rebase(now);
    update.reset();
  };
  // Nothing was typed yet: the form follows the list.
  if (!isDirty && !update.isPending && Number(user.etag) > Number(base.etag)) rebase(user);
  const save = (upon: User): void => {
    setBase(upon);
    update.mutate({ id: user.id, ifMatch: upon.etag, ...changesOf(upon, edit) }, { onSuccess: ({ user: saved }) => rebase(saved) });
  };
  const change = (part: Partial<UserEdit>): void => {
    setEdit({ ...edit, ...part });
    if (update.isError) update.reset();
  };

  const problem = displayNameProblem(edit.displayName);
  const demotion = edit.role === 'admin' ? null : lastAdmin;
  const reason = refusal ?? (isDirty ? demotion : 'There are no changes.') ?? problem;
  const isStale = update.failure?.code === 'STALE_EDIT';
  return (
    <form
      aria-label="Display name and role"
      noValidate
      className="flex flex-col gap-4"
      onSubmit={(event) => {
        event.preventDefault();
        if (reason === null && !update.isPending) save(base);
      }}
    >
      <TextField
        label="Display name"
        error={isDirty ? problem : null}
        autoComplete="off"
        maxLength={80}
        value={edit.displayName}
        onValue={(displayName) => change({ displayName })}
      />
      <RoleField value={edit.role} onValue={(role) => change({ role })} />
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
    </form>
  );
};
